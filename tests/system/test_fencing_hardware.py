"""The search for a watchdog, in directories that imitate sysfs."""

import os
import shutil
from pathlib import Path

import pytest

from pcsx.common.fencing_hardware import WatchdogSearch
from pcsx.readiness.watchdogs import check_watchdog
from pcsx.shell.commands.cluster.setup_fencing import list_choices
from pcsx.system.fencing_hardware import (
    TEST_WATCHDOG_VARIABLE,
    WatchdogFinder,
    hardware_root,
    inspect_hardware,
)
from pcsx.system.watchdog import INITIAL_PID_NAMESPACE

SOFTDOG = "Software Watchdog"
ESB = "i6300ESB timer"
TCO = "iTCO_wdt"


def put(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"{text}\n")


def names_found(finder: WatchdogFinder, search: str = "HARDWARE") -> list[str]:
    return [Path(path).name for path in finder.find(WatchdogSearch[search])]


def add_modprobe(root: Path) -> Path:
    """Install a modprobe that only logs its arguments, and return the log."""
    log = root / "modprobe.log"
    put(root / "sbin/modprobe", f'#!/bin/sh\necho "$@" >>{log}')
    (root / "sbin/modprobe").chmod(0o755)
    log.touch()
    return log


def machine(root: Path, *drivers: str, flags: str = "") -> Path:
    put(root / "proc/cpuinfo", f"flags\t: fpu {flags}")
    for number, driver in enumerate(drivers):
        put(root / f"sys/class/watchdog/watchdog{number}/identity", driver)
    return root


@pytest.mark.parametrize(
    ("drivers", "flags", "search", "device"),
    [
        ((ESB,), "", "NONE", ""),
        ((SOFTDOG,), "", "HARDWARE", ""),
        (("",), "", "HARDWARE", ""),
        ((SOFTDOG,), "", "SOFTDOG", "watchdog0"),
        ((SOFTDOG, ESB), "", "SOFTDOG", "watchdog1"),
        ((TCO,), "", "HARDWARE", "watchdog0"),
        ((TCO,), "hypervisor", "HARDWARE", ""),
        ((TCO, ESB), "hypervisor", "HARDWARE", "watchdog1"),
    ],
)
def test_search_finds_only_a_watchdog_that_was_asked_for(tmp_path, drivers, flags, search, device):
    finder = WatchdogFinder(machine(tmp_path, *drivers, flags=flags))
    assert next(finder.find(WatchdogSearch[search]), "") == (device and f"{tmp_path}/dev/{device}")


def test_softdog_is_loaded_only_on_request_and_only_if_needed(tmp_path):
    log = add_modprobe(tmp_path)
    finder = WatchdogFinder(machine(tmp_path, ESB))
    names_found(finder)
    next(finder.find(WatchdogSearch.SOFTDOG))
    assert not log.read_text()

    names_found(finder, "SOFTDOG")
    assert "softdog soft_noboot=0" in log.read_text()


def test_free_watchdog_is_preferred_to_a_busy_one(tmp_path):
    put(machine(tmp_path, TCO, ESB) / "sys/class/watchdog/watchdog0/state", "active")
    hardware = inspect_hardware(tmp_path, "")
    assert not hardware["is_busy"] and hardware["driver"] == ESB
    assert names_found(WatchdogFinder(tmp_path)) == ["watchdog1", "watchdog0"]


@pytest.mark.parametrize("driver", [ESB, SOFTDOG])
def test_watchdog_that_a_crashed_daemon_left_running_comes_first(tmp_path, driver):
    put(machine(tmp_path, TCO, driver) / "sys/class/watchdog/watchdog1/state", "active")
    WatchdogFinder(tmp_path, run_dir=str(tmp_path)).record_armed(f"{tmp_path}/dev/watchdog1")

    finder = WatchdogFinder(tmp_path, run_dir=str(tmp_path))
    assert names_found(finder, "SOFTDOG")[0] == "watchdog1"
    assert not inspect_hardware(tmp_path, "", str(tmp_path))["is_busy"]

    finder.record_disarmed()
    assert names_found(finder, "SOFTDOG")[0] == "watchdog0"


@pytest.mark.parametrize(("driver", "options"), [("iamt_wdt", ""), ("other", "0x8580")])
def test_watchdog_that_only_raises_an_alarm_is_skipped(tmp_path, driver, options):
    put(machine(tmp_path, driver) / "sys/class/watchdog/watchdog0/options", options)
    (finding,) = check_watchdog("n1", inspect_hardware(tmp_path, ""), WatchdogSearch.HARDWARE)
    assert f"no watchdog except {driver}" in finding.text

    assert names_found(WatchdogFinder(machine(tmp_path, driver, TCO))) == ["watchdog1"]


@pytest.mark.parametrize(
    ("module", "driver"), [("ipmi_watchdog", "IPMI"), ("ib700wdt", "ib700wdt")]
)
def test_legacy_driver_is_found_beside_softdog(tmp_path, module, driver):
    put(tmp_path / "sys/class/watchdog/watchdog1/identity", SOFTDOG)
    put(tmp_path / "dev/watchdog", "")
    for name in (module, "softdog", "watchdog"):
        put(tmp_path / f"lib/modules/{os.uname().release}/kernel/drivers/watchdog/{name}.ko.xz", "")
        (tmp_path / "sys/module" / name).mkdir(parents=True)

    assert inspect_hardware(tmp_path, "")["driver"] == driver
    assert names_found(WatchdogFinder(tmp_path), "SOFTDOG") == ["watchdog", "watchdog1"]


def test_holder_of_a_busy_watchdog_is_named_and_softdog_can_stand_in(tmp_path):
    put(machine(tmp_path, TCO, SOFTDOG) / "sys/class/watchdog/watchdog0/state", "active")
    put(tmp_path / "dev/watchdog", "")
    with (tmp_path / "dev/watchdog").open():
        hardware = inspect_hardware(tmp_path, "")

    (finding,) = check_watchdog("n1", hardware, WatchdogSearch.HARDWARE)
    assert finding.text.startswith(Path("/proc/self/comm").read_text().strip())
    assert "--softdog" in finding.hint
    assert not any(check_watchdog("n1", hardware, WatchdogSearch.SOFTDOG))


@pytest.mark.parametrize(("holder", "hint"), [("systemd", "Runtime"), ("watchdog-mux", "Proxmox")])
def test_hint_fits_the_holder_of_softdog(holder, hint):
    hardware = {"watchdog": "", "has_softdog": True, "is_busy": True, "holder": holder}
    (finding,) = check_watchdog("n1", hardware, WatchdogSearch.SOFTDOG)
    assert hint in finding.hint and "--softdog" not in finding.hint


@pytest.mark.parametrize("has_link", [False, True])
@pytest.mark.parametrize("is_configured", [False, True])
def test_driver_is_loaded_again_after_a_reboot(tmp_path, is_configured, has_link):
    log = add_modprobe(machine(tmp_path, ESB))
    put(tmp_path / "dev/watchdog0", "")
    (tmp_path / "sys/module/i6300esb").mkdir(parents=True)
    if has_link:
        driver = tmp_path / "sys/class/watchdog/watchdog0/device/driver"
        driver.mkdir(parents=True)
        (driver / "module").symlink_to(tmp_path / "sys/module/i6300esb")
    else:
        put(tmp_path / f"lib/modules/{os.uname().release}/kernel/drivers/watchdog/i6300esb.ko", "")

    configured = f"{tmp_path}/dev/watchdog0" if is_configured else ""
    names_found(WatchdogFinder(tmp_path, configured, state_dir=str(tmp_path)))
    assert not log.read_text()

    shutil.rmtree(tmp_path / "sys")
    shutil.rmtree(tmp_path / "dev")
    names_found(WatchdogFinder(tmp_path, configured, state_dir=str(tmp_path)))
    assert log.read_text() == "--quiet -- i6300esb\n"


@pytest.mark.parametrize(
    ("run_dir", "pid", "net", "root"),
    [
        ("/run/pcsx", INITIAL_PID_NAMESPACE, "net:[1]", Path("/")),
        ("/tmp/demo", INITIAL_PID_NAMESPACE, "net:[1]", None),
        ("/run/pcsx", "pid:[2]", "net:[1]", None),
        ("/run/pcsx", INITIAL_PID_NAMESPACE, "net:[2]", None),
    ],
)
def test_demo_and_container_do_not_search_their_host(monkeypatch, run_dir, pid, net, root):
    links = {"/proc/self/ns/pid": pid, "/proc/self/ns/net": net, "/proc/1/ns/net": "net:[1]"}
    with monkeypatch.context() as patch:
        patch.delenv(TEST_WATCHDOG_VARIABLE, raising=False)
        patch.setattr(os, "readlink", links.get)
        assert hardware_root(run_dir) == root


@pytest.mark.parametrize(
    ("third", "commands"),
    [
        ({"watchdog": "/dev/sim"}, ["pcsx stonith watchdog enable"]),
        ({"has_softdog": True}, ["pcsx stonith watchdog enable --softdog"]),
        ({}, []),
    ],
)
def test_setup_offers_watchdogs_only_if_every_node_has_one(third, commands):
    choices = dict(list_choices([{"watchdog": "/dev/sim"}] * 2 + [third]))
    assert [command for command in choices if "watchdog" in command] == commands
