"""Machines that only their watchdogs can fence. A pipe with a timing reader is the watchdog.

`test_watchdog_drivers.py` has the kernel's own watchdogs.
"""

import contextlib
import json
import os
import select
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.live.cluster import SERVICE, Cluster
from tests.live.daemon_support import brain_of, daemons
from tests.live.lab import Lab, Machine, until

pytestmark = pytest.mark.live

TIMEOUT_S = 6
PIPE = "/etc/pcsx/watchdog"


class FakeWatchdog:
    """The watchdog of a machine: a pipe's reader that cuts the power when no byte comes in time.

    As in Linux, the last close without the magic character counts as a feed.
    """

    def __init__(self, machine: Machine, pipe: str = PIPE) -> None:
        self.machine = machine
        self.resets: list[float] = []
        self.fed_at: float | None = None
        """When it was last fed; None if it is not armed."""
        self._pipe = machine.place / f"root{pipe}"
        self._pipe.parent.mkdir(parents=True, exist_ok=True)
        os.mkfifo(self._pipe)
        self._over = threading.Event()
        self._thread = threading.Thread(target=self._watch, daemon=True)
        self._thread.start()

    def _watch(self) -> None:
        pipe = os.open(self._pipe, os.O_RDONLY | os.O_NONBLOCK)
        while not self._over.wait(0.02):
            received = None
            if select.select([pipe], [], [], 0)[0]:
                with contextlib.suppress(BlockingIOError):
                    received = os.read(pipe, 4096)

            if received:
                self.fed_at = None if received.endswith(b"V") else time.time()
            elif received == b"":
                # A pipe reports its last close for good, unless it is opened anew.
                closed_pipe = pipe
                pipe = os.open(self._pipe, os.O_RDONLY | os.O_NONBLOCK)
                os.close(closed_pipe)
                if self.fed_at is not None:
                    self.fed_at = time.time()

            if not self.machine.is_on:
                self.fed_at = None
            elif self.fed_at is not None and time.time() - self.fed_at > TIMEOUT_S:
                self.fed_at = None
                self.resets.append(self.machine.power_off())
        os.close(pipe)

    def stop(self) -> None:
        """Count no more."""
        self._over.set()
        self._thread.join()


@pytest.fixture
def guarded() -> Iterator[tuple[Cluster, dict[str, FakeWatchdog]]]:
    with Lab(3) as lab:
        lab.environment["PCSX_TEST_WATCHDOG"] = "1"
        cluster = Cluster(lab)
        for machine in lab.machines:
            text = (machine.place / "root/etc/pcsx/pcsx.toml").read_text()
            text += f'watchdog = "{PIPE}"\nwatchdog_timeout = {TIMEOUT_S}\n'
            machine.put("/etc/pcsx/pcsx.toml", text.encode())
        devices = {machine.name: FakeWatchdog(machine) for machine in lab.machines}
        try:
            cluster.form()
            cluster.pcsx("property set stonith-watchdog-timeout=-1")
            cluster.web()
            yield cluster, devices
        finally:
            for device in devices.values():
                device.stop()


@pytest.mark.gate
def test_machine_that_is_cut_off_stays_up_and_one_that_hangs_is_reset(
    guarded: tuple[Cluster, dict[str, FakeWatchdog]], figure: Callable[..., None]
):
    cluster, devices = guarded
    shown = cluster.pcsx("status --full").out
    assert shown.count(f"watchdog {TIMEOUT_S} s, used for fencing") == 3, shown
    victim = cluster.holder()
    probe = cluster.lab.probe(SERVICE)
    cut = victim.cut_link()
    others = [machine for machine in cluster.lab.machines if machine is not victim]
    taken = until(lambda: any(m.holds(SERVICE) for m in others), 60, "the address elsewhere", 0.01)
    assert probe.stop().doubled == []
    assert not victim.holds(SERVICE) and not devices[victim.name].resets
    figure("cable cut, watchdogs only", "address taken over", taken - cut)
    output = json.loads(cluster.pcsx(f"stonith history show {victim.name} --json", others[0]).out)
    assert (output["data"][0]["verdict"], output["data"][0]["device"]) == ("done", "watchdog")

    second = others[0]
    os.kill(brain_of(second), 19)
    until(lambda: devices[second.name].resets, 20, "a hung brain is ended by the watchdog")


def test_hung_daemon_that_is_killed_does_not_postpone_its_reset(
    guarded: tuple[Cluster, dict[str, FakeWatchdog]],
):
    cluster, devices = guarded
    victim = cluster.holder()
    device = devices[victim.name]
    pids = daemons(victim)
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)

    until(lambda: time.time() - device.fed_at > TIMEOUT_S / 2, 20, "feeding has ended")
    last_feed = device.fed_at
    for pid in reversed(pids):
        os.kill(pid, signal.SIGKILL)

    until(lambda: device.fed_at != last_feed, 20, "a feed or the reset")
    assert device.fed_at is None


def test_a_daemon_that_is_back_in_time_or_leaves_in_good_order_ends_no_machine(
    guarded: tuple[Cluster, dict[str, FakeWatchdog]],
):
    cluster, devices = guarded
    leaver = next(m for m in cluster.lab.machines if m not in (cluster.holder(), cluster.dc()))
    subprocess.run(["kill", "-9", str(brain_of(leaver))], check=True)
    time.sleep(2 * TIMEOUT_S)
    cluster.wait_online(3)
    cluster.settle()
    assert not any(device.resets for device in devices.values())
    cluster.pcsx("cluster stop", leaver)
    time.sleep(2 * TIMEOUT_S)
    assert leaver.is_on and not any(device.resets for device in devices.values())


def test_watchdog_test_drains_the_node_and_times_its_reset(
    guarded: tuple[Cluster, dict[str, FakeWatchdog]],
):
    cluster, devices = guarded
    victim = cluster.holder()
    other = next(machine for machine in cluster.lab.machines if machine is not victim)

    with ThreadPoolExecutor() as pool:
        command = pool.submit(cluster.pcsx, f"stonith watchdog test {victim.name} --json", other)
        until(lambda: devices[victim.name].resets or command.done(), 120, "the reset")
        assert cluster.holder() is not victim

        # The query fails if it is sent to the victim before the others have noticed its reset.
        def has_result() -> bool:
            return "fired after" in cluster.pcsx("stonith watchdog", other, check=False).out

        until(has_result, 60, "a result")
        victim.power_on()
        cluster.start(victim)
        result = json.loads(command.result().out)["data"]

    assert result["verdict"] == "passed"
    assert result["took_ms"] == pytest.approx(1000 * TIMEOUT_S, rel=0.25)
    assert "standby" not in cluster.pcsx("status").out


def test_setup_finds_and_arms_all_watchdogs_or_creates_no_cluster():
    root = "/etc/pcsx/hardware"
    with Lab(3) as lab, contextlib.ExitStack() as stack:
        lab.environment["PCSX_TEST_WATCHDOG"] = root
        cluster = Cluster(lab)
        first = lab.machines[0]
        devices = []

        def add_watchdog(machine: Machine) -> None:
            machine.put(f"{root}/sys/class/watchdog/watchdog0/identity", b"i6300ESB timer")
            devices.append(FakeWatchdog(machine, f"{root}/dev/watchdog0"))
            stack.callback(devices[-1].stop)

        lab.power_on()
        for machine in lab.machines:
            cluster.start(machine)
        for machine in lab.machines[:2]:
            add_watchdog(machine)
        until(lambda: cluster.pcsx("cluster info", first, check=False).status == 0, 120, "a daemon")
        nodes = " ".join(f"{machine.name}={machine.address}" for machine in lab.machines)
        setup = f"cluster setup prod {nodes} --fencing watchdog --wait=120"
        assert "n3 has no watchdog" in cluster.pcsx(setup, first, check=False).err
        add_watchdog(lab.machines[2])
        assert "Watchdog fencing is enabled" in cluster.pcsx(setup, first).out
        assert cluster.pcsx("stonith watchdog status").out.count("has armed") == 3
        assert not json.loads(cluster.pcsx(f"{setup} --idempotent --json", first).out)["changed"]

        cluster.pcsx("stonith watchdog disable")
        time.sleep(TIMEOUT_S + 2)
        assert cluster.pcsx("stonith watchdog status").out.count("has not armed") == 3
        assert not any(device.resets for device in devices)
