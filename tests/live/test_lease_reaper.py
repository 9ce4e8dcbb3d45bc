"""What becomes of the services when the daemon is absent, on a real systemd."""

from collections.abc import Iterator

import pytest

from pcsx.common.lease_model import NO_DEADLINE_MS
from pcsx.daemon.io.lease.reaper_timer import SILENCE_S
from tests.live.lab import NET, Lab, until
from tests.live.lease_support import HOUR_MS, LeasedMachine, Observer
from tests.live.systemd import SystemdMachine

pytestmark = pytest.mark.live

VIP = f"{NET}.200"
RESTART = "the brain would restart"
LIST_REAPERS = "systemctl list-units --no-legend --plain 'pcsx-lease-reaper-*'"


@pytest.fixture(scope="module")
def machine() -> Iterator[LeasedMachine]:
    with Lab(1, SystemdMachine) as lab:
        lab.power_on()
        observer = Observer(lab)
        yield LeasedMachine(lab["n1"], observer)
        observer.close()


@pytest.fixture
def node(machine: LeasedMachine) -> Iterator[LeasedMachine]:
    """Provide a node with a virtual IP, and a service that systemd would start again."""
    machine.restart_daemon()
    machine.reset()
    machine.machine.path("/rig/daemon.log").write_text("")

    machine.cover("vip", "ocf:pcsx:virtual-ip", ip=VIP)
    machine.operate("vip", "start")
    machine.start_writer("shop", "Restart=always\n")
    until(lambda: count_reapers(machine) == 1, 60, "only this daemon has a reaper")

    yield machine
    assert "Traceback" not in read_log(machine)


def read_log(node: LeasedMachine) -> str:
    return node.machine.path("/rig/daemon.log").read_text()


def count_reapers(node: LeasedMachine) -> int:
    return len(node.run(LIST_REAPERS).splitlines())


def signal_daemon(node: LeasedMachine, signal: str) -> None:
    node.run(f"systemctl kill --signal={signal} pcsx")


def await_reaper(node: LeasedMachine) -> None:
    until(lambda: not count_reapers(node), 90, "the reaper has exited", 0.5)


def assert_untouched(node: LeasedMachine, pid: str) -> None:
    assert node.show("shop", "MainPID") == pid
    assert VIP in node.run("ip address")
    assert RESTART not in read_log(node)


def assert_ended(node: LeasedMachine) -> None:
    until(lambda: node.show("shop", "ActiveState") in ("inactive", "failed"), 30, "shop is stopped")
    assert not node.is_working("shop")
    assert VIP not in node.run("ip address")


def test_services_of_a_hung_daemon_are_ended_and_it_learns_that(node):
    node.call("lease", 0)
    assert node.is_working("shop")
    signal_daemon(node, "STOP")

    await_reaper(node)
    assert_ended(node)

    signal_daemon(node, "CONT")
    node.call("lease", HOUR_MS)
    node.call("thaw")
    until(lambda: RESTART in read_log(node), 30, "the daemon notices")

    node.restart_daemon()
    node.call("cover", node.resources)
    node.operate("vip", "start")
    node.operate("shop", "start")
    node.observer.await_writes("shop")


def test_services_of_a_hung_daemon_are_frozen_first_and_go_on_if_it_returns(node):
    pid = node.show("shop", "MainPID")
    node.call("lease", 0)
    signal_daemon(node, "STOP")

    until(lambda: not node.is_working("shop"), 30, "shop is frozen")
    assert_untouched(node, pid)

    signal_daemon(node, "CONT")
    node.call("lease", HOUR_MS)
    node.call("thaw")
    until(lambda: node.is_working("shop"), 30, "shop goes on")
    assert_untouched(node, pid)


def test_frozen_services_of_a_dead_daemon_are_ended(node):
    node.call("lease", 0)
    node.call("freeze")
    until(lambda: not node.is_working("shop"), 30, "shop is frozen")

    signal_daemon(node, "KILL")

    await_reaper(node)
    assert_ended(node)


def test_services_run_for_as_long_as_the_lease_lasts(node):
    pid = node.show("shop", "MainPID")
    node.call("lease", int(3000 * SILENCE_S))
    signal_daemon(node, "STOP")

    node.observer.let_time_pass(SILENCE_S + 2)
    assert_untouched(node, pid)

    await_reaper(node)
    assert_ended(node)


def test_daemon_that_wakes_up_within_its_lease_keeps_its_services(node):
    pid = node.show("shop", "MainPID")
    signal_daemon(node, "STOP")
    node.observer.let_time_pass(SILENCE_S + 2)

    signal_daemon(node, "CONT")
    node.call("thaw")
    node.call("lease", 0)

    node.observer.let_time_pass(3)
    assert_untouched(node, pid)
    until(lambda: count_reapers(node) == 1, 30, "it has a reaper again")


def test_services_without_a_deadline_outlive_the_daemon(node):
    pid = node.show("shop", "MainPID")
    node.call("lease", NO_DEADLINE_MS)

    signal_daemon(node, "KILL")

    await_reaper(node)
    assert_untouched(node, pid)


def test_pause_and_restart_of_a_working_daemon_end_nothing(node):
    pid = node.show("shop", "MainPID")
    node.call("lease", 0)
    node.call("freeze")

    node.restart_daemon()
    node.call("cover", node.resources)

    node.observer.let_time_pass(SILENCE_S + 2)
    until(lambda: count_reapers(node) == 1, 60, "the last daemon's reaper has exited")
    assert_untouched(node, pid)


def test_no_reaper_is_left_without_resources(node):
    node.reset()

    await_reaper(node)
    assert RESTART not in read_log(node)
