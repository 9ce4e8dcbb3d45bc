"""The search for a watchdog, in directories that imitate sysfs."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from pcsx.common.fencing_hardware import WatchdogSearch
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
    assert finder.find(WatchdogSearch[search]) == (device and f"{tmp_path}/dev/{device}")


def test_softdog_is_loaded_only_on_request(tmp_path, monkeypatch):
    programs = []
    monkeypatch.setattr(os, "posix_spawn", lambda program, *_: programs.append(program) or 0)
    finder = WatchdogFinder(machine(tmp_path))
    finder.find(WatchdogSearch.HARDWARE)
    assert not programs
    finder.find(WatchdogSearch.SOFTDOG)
    assert programs == [tmp_path / "sbin/modprobe"]


def test_open_watchdog_is_reported_as_busy_but_is_found_again_after_a_crash(tmp_path):
    put(machine(tmp_path, ESB, TCO) / "sys/class/watchdog/watchdog0/state", "active")
    hardware = inspect_hardware(tmp_path, "")
    assert hardware["is_busy"] and hardware["driver"] == ESB
    assert WatchdogFinder(tmp_path).find(WatchdogSearch.HARDWARE) == hardware["watchdog"]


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
