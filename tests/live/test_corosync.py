"""Programs of Debian's own libcpg on three nodes, when one of them or its bridge is killed."""

import json
import os
import signal
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.live.cluster import PCSX, Cluster
from tests.live.lab import Lab, Machine, until

pytestmark = pytest.mark.live

CLIENT = Path(__file__).parents[1] / "corosync/cpg_client.py"
NODE_LOST = 3
DIED = 5


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with Lab(3) as cluster:
        Cluster(cluster).form()
        for machine in cluster.machines:
            start(machine)
        yield cluster


def start(machine: Machine, messages: int = 0) -> None:
    """Start a bridge unless one runs, and a program that sends *messages*."""
    if not pid_of(machine, "pcsx corosync"):
        state = machine.path("/run/pcsx/corosync.json")
        state.unlink(missing_ok=True)
        machine.spawn(f"{PCSX} corosync", "bridge.log")
        until(state.exists, 30, "the bridge serves")
    machine.spawn(f"{sys.executable} {CLIENT} group {messages} 600", "program.log")


def pid_of(machine: Machine, words: str) -> int:
    """Return the host's number of the process with *words* in its command line, or 0."""
    return next((pid for pid, line in machine.processes().items() if words in line), 0)


def events_of(machine: Machine) -> list[dict]:
    """Return the messages and changes that the machine's programs were told of."""
    lines = (machine.place / "program.log").read_text().splitlines()
    return [json.loads(line) for line in lines if line.startswith("{")]


def nodes_in(machine: Machine) -> list[int]:
    """Return the nodes of the group's members, as the machine's program knows them."""
    changes = [line["members"] for line in events_of(machine) if "members" in line]
    return [node for node, _ in changes[-1]] if changes else []


@pytest.mark.gate
def test_killed_programs_and_bridges_leave_their_group(lab: Lab):
    first, second, third = lab.machines
    for machine in lab.machines:
        until(lambda m=machine: nodes_in(m) == [1, 2, 3], 30, "all are members")

    os.kill(pid_of(second, str(CLIENT)), signal.SIGKILL)
    for machine in (first, third):
        until(lambda m=machine: nodes_in(m) == [1, 3], 10, "a killed program has left")
        assert events_of(machine)[-1]["reasons"] == [DIED]

    os.kill(pid_of(third, "pcsx corosync"), signal.SIGKILL)
    until(lambda: nodes_in(first) == [1], 10, "programs of a killed bridge have left")
    assert events_of(first)[-1]["reasons"] == [NODE_LOST]
    until(lambda: not pid_of(third, str(CLIENT)), 10, "its program learns that, and ends")

    start(second)
    start(third, messages=5)
    until(lambda: nodes_in(first) == [1, 2, 3], 30, "both are back")
    for machine in (first, second):
        until(
            lambda m=machine: sum(line.get("node") == 3 for line in events_of(m)) == 5,
            10,
            "messages",
        )


def test_libsam_restarts_a_program_that_hangs(lab: Lab):
    machine = lab.machines[0]
    machine.spawn(f"{sys.executable} {CLIENT.with_name('sam_client.py')}", "sam.log")
    log = machine.place / "sam.log"
    until(lambda: len(log.read_text().splitlines()) >= 2, 30, "the second instance runs")
    assert log.read_text().splitlines() == ["1 ", "2 kept"]
    until(
        lambda: ".state (str) = running" in machine.run("corosync-cmapctl resources.process").out,
        10,
        "its state is in the cmap",
    )
