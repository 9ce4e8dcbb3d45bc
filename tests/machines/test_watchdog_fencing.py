"""One's own program on three machines without Python, fenced by their kernels' watchdogs.

The tests share one cluster. Each machine's journal is the file `consoleN` in pytest's directory.
"""

import contextlib
import os
import shutil
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import groupby
from pathlib import Path

import pytest

from tests.machines.cluster import ROOT
from tests.machines.emulated import PROGRAMS
from tests.machines.emulated_cluster import NET, NUMBERS, SHARED_PORT, EmulatedCluster
from tests.machines.images import image
from tests.machines.rig import sh, until

pytestmark = [
    pytest.mark.live,
    pytest.mark.skipif(not all(map(shutil.which, PROGRAMS)), reason=f"needs {PROGRAMS}"),
]

PATIENCE_S = 300
WATCHDOG_TIMEOUT_S = 12
EXPIRY_S = 2 * WATCHDOG_TIMEOUT_S
ADDRESS = f"{NET}.9"
PROGRAM = f"""#!/bin/bash
exec 3< <(exec /opt/busybox httpd -f -p 8080 -h /etc)
while printf %s "${{HOSTNAME#n}}"; do read -t 0.2 -u 3; done >{SHARED_PORT}
"""
"""Writes its node's number every 0.2 s. Two copies would alternate in the shared output."""
HANG_BRAIN = r"kill -STOP $(ss -xlpH src /run/pcsx/pcsx.sock | grep -oP 'pid=\K\d+')"
FREEZE_KERNEL = "sleep 1; echo 0 >/proc/sys/kernel/panic; echo c >/proc/sysrq-trigger"
"""After this panic, the kernel neither runs a timer nor reboots."""
SIGNAL_DAEMON = "systemctl kill pcsx --signal"
"""Reaches all processes of the daemon, but not the program, which has its own unit."""


def prepare_root(root: Path, binary: Path) -> None:
    """Create a Debian without Python and agents, with the binary, the program and a key."""
    sh("cp", "--archive", "--reflink=auto", image(), root)
    sh("chroot", root, "sh", "-ec", "rm -r /usr/bin/python3* /usr/lib/python3* /usr/lib/ocf")
    shutil.copy(binary, root / "root/pcsx")
    # Unpacking is slow in an emulator. The machines of test_standalone.py do it themselves.
    sh("env", f"PCSX_CACHE={root}/usr/local/lib/pcsx", binary, "--version")
    shutil.copy(shutil.which("busybox"), root / "opt")
    (root / "opt/serve").write_text(PROGRAM)
    (root / "opt/serve").chmod(0o755)
    (root / "etc/pcsx").mkdir()
    (root / "etc/pcsx/bootstrap.key").write_bytes(os.urandom(32))
    (root / "etc/pcsx/bootstrap.key").chmod(0o600)


@pytest.fixture(scope="module")
def cluster(binary: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[EmulatedCluster]:
    place = tmp_path_factory.mktemp("watchdogs")
    prepare_root(place / "root", binary)

    def install(number: int) -> None:
        cluster.power_on(number)
        cluster.machines[number].run("/root/pcsx install-unit --now")

    with contextlib.closing(EmulatedCluster(place / "root", place)) as cluster:
        shutil.rmtree(place / "root")
        with ThreadPoolExecutor() as pool:
            list(pool.map(install, NUMBERS))
        yield cluster


@pytest.fixture(scope="module", autouse=True)
def shop(cluster: EmulatedCluster) -> None:
    """The README's commands, with more time for emulated processors."""
    for line in (
        "pcsx cluster setup prod n1 n2 n3 --fencing watchdog --failure-timeout 10s",
        f"pcsx recipe app shop command=/opt/serve ip={ADDRESS} port=8080",
    ):
        print(cluster.machines[1].run(f"{line} --wait={PATIENCE_S}").out)
    await_green(cluster)


def holders(cluster: EmulatedCluster) -> list[int]:
    """Return the nodes that have run the program, in order."""
    return [int(digit) for digit, _ in groupby(cluster.shared_output.read_text())]


def is_armed(cluster: EmulatedCluster, number: int) -> bool:
    """Ask the kernel, not pcsx."""
    states = cluster.machines[number].run("cat /sys/class/watchdog/*/state", check=False)
    return "active" in states.out.split()


def await_green(cluster: EmulatedCluster) -> None:
    def is_green() -> bool:
        check = cluster.machines[1].run("pcsx status --check", check=False)
        print(check.out)
        return check.status == 0

    until(is_green, PATIENCE_S, "the status is green", 10)


def await_rejoin(cluster: EmulatedCluster, number: int) -> None:
    until(lambda: is_armed(cluster, number), PATIENCE_S, f"n{number} arms its watchdog", 5)
    await_green(cluster)


def await_answer(cluster: EmulatedCluster, client: int) -> None:
    def is_served() -> bool:
        fetch = f"timeout 10 /opt/busybox wget -qO- http://{ADDRESS}:8080/hostname"
        return cluster.machines[client].run(fetch, check=False).out == f"n{holders(cluster)[-1]}"

    until(is_served, PATIENCE_S, "the program answers at the virtual IP", 2)


@contextlib.contextmanager
def expect_failover(cluster: EmulatedCluster, *, is_reset: bool) -> Iterator[int]:
    """Yield the program's node. After the block, the program must move once, after any reset."""
    before = holders(cluster)
    victim = before[-1]
    yield victim
    began = time.monotonic()
    if is_reset:
        until(cluster.list_reset, PATIENCE_S, f"n{victim} is reset")
        print(f"n{victim} was reset after {time.monotonic() - began:.0f} s")
        assert holders(cluster) == before
        assert "sysrq: Resetting" not in cluster.read_console(victim), "it was not the watchdog"
    until(lambda: holders(cluster) != before, PATIENCE_S, "the program fails over")
    successor = holders(cluster)[len(before)]
    print(f"n{successor} took over after {time.monotonic() - began:.0f} s")
    (client,) = {*NUMBERS} - {victim, successor}
    await_answer(cluster, client)
    assert holders(cluster) == [*before, successor]
    assert cluster.list_reset() == ([victim] if is_reset else [])


def test_setup_arms_the_watchdogs_and_the_program_serves(cluster: EmulatedCluster):
    for number in NUMBERS:
        assert is_armed(cluster, number)
        await_answer(cluster, number)
    # An emulated start can time out, which moves the program. Two copies would alternate.
    assert len(holders(cluster)) == len(set(holders(cluster)))

    # The watchdogs' timeout follows the failure timeout, and the manual shows the default.
    status = cluster.machines[1].run("pcsx stonith watchdog status").out
    status = status.replace(f"timeout {WATCHDOG_TIMEOUT_S} s", "timeout 5 s")
    assert f"```text\n{status}\n```" in (ROOT / "docs/configure/fencing.md").read_text()


@pytest.mark.parametrize("fault", ["power cut", "hung daemon", "frozen kernel", "partition"])
def test_program_fails_over_and_never_runs_twice(cluster: EmulatedCluster, fault: str):
    with expect_failover(cluster, is_reset=fault in ("hung daemon", "frozen kernel")) as victim:
        if fault == "power cut":
            cluster.power_off(victim)
        elif fault == "hung daemon":
            cluster.machines[victim].run(HANG_BRAIN)
        elif fault == "frozen kernel":
            cluster.machines[victim].run(f"systemd-run sh -c '{FREEZE_KERNEL}'")
        else:
            cluster.isolated.add(victim)
    before_rejoin = holders(cluster)
    if fault == "partition":
        cluster.isolated.clear()
    else:
        cluster.power_on(victim)
    await_rejoin(cluster, victim)
    assert holders(cluster) == before_rejoin


def test_clean_stop_and_restart_cause_no_reset(cluster: EmulatedCluster):
    with expect_failover(cluster, is_reset=False) as number:
        cluster.machines[number].run("systemctl stop pcsx")
        time.sleep(EXPIRY_S)
        assert not is_armed(cluster, number)
    before_rejoin = holders(cluster)
    for verb in ("start", "restart"):
        cluster.machines[number].run(f"systemctl {verb} pcsx")
        await_rejoin(cluster, number)
    assert not cluster.list_reset()
    assert holders(cluster) == before_rejoin


def disable_watchdogs(cluster: EmulatedCluster) -> None:
    cluster.machines[1].run("pcsx stonith watchdog disable")
    until(lambda: not any(is_armed(cluster, n) for n in NUMBERS), 60, "all are disarmed", 2)


def test_disabled_watchdog_does_not_reset_a_hung_node(cluster: EmulatedCluster):
    before = holders(cluster)
    standby = cluster.machines[max({*NUMBERS} - {before[-1]})]
    disable_watchdogs(cluster)
    standby.run(f"{SIGNAL_DAEMON} STOP && sleep {EXPIRY_S} && {SIGNAL_DAEMON} CONT")
    enable = "pcsx stonith watchdog enable"
    until(lambda: not standby.run(enable, check=False).status, PATIENCE_S, "all are back", 10)
    assert all(is_armed(cluster, number) for number in NUMBERS)
    await_green(cluster)
    assert holders(cluster) == before


def test_softdog_is_loaded_on_request_and_after_a_reboot(cluster: EmulatedCluster):
    disable_watchdogs(cluster)
    with expect_failover(cluster, is_reset=True) as victim:
        machine = cluster.machines[victim]
        # Otherwise pcsx would load the driver again, and prefer it to softdog.
        machine.run("rmmod i6300esb && rm $(modinfo --filename i6300esb) && sync")
        refusal = machine.run("! pcsx stonith watchdog enable && test ! -e /sys/module/softdog")
        assert f"n{victim} has no watchdog" in refusal.out
        machine.run("pcsx stonith watchdog enable --softdog")
        machine.run(f"{SIGNAL_DAEMON} STOP")
    assert "softdog: Initiating system reboot" in cluster.read_console(victim)
    before_rejoin = holders(cluster)
    cluster.power_on(victim, has_watchdog=False)
    await_rejoin(cluster, victim)
    status = cluster.machines[1].run("pcsx stonith watchdog status").out
    assert f"n{victim} has armed softdog" in status and status.count("i6300ESB") == 2
    assert holders(cluster) == before_rejoin
