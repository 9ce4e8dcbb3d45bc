"""Nodes of the released version and of this one deliver the same messages to a group."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.live.cluster import PCSX, Cluster
from tests.live.lab import Lab, Machine
from tests.released.tree import RELEASED_VERSION, unpack_released

pytestmark = pytest.mark.live

TALKER = r"""
import sys
from pcsx.client import Group, payload_of
me, count = sys.argv[1].encode(), 300
with Group("g") as group:
    while len(group.next(30)["members"]) < 3:
        pass
    sent = back = heard = 0
    while heard < 3 * count:
        while sent < count and sent - back <= sent // 20:
            group.send(b"%s-%d " % (me, sent) + bytes(sent % 5 * 700), safe=sent % 70 == 69)
            sent += 1
        line = group.next(30)
        if line is not None and "message" in line:
            heard += 1
            back += payload_of(line).startswith(me)
            print(payload_of(line).split()[0].decode(), len(payload_of(line)))
"""


class Mixed(Cluster):
    """A cluster whose machine *old* runs the version in *released*."""

    def __init__(self, lab: Lab, old: int, released: Path) -> None:
        super().__init__(lab)
        self.old = old
        self.released = released

    def before(self, machine: Machine) -> str:
        """Return the words before a command of Python that choose the machine's version."""
        return f"env -C {self.released} " if machine.number == self.old else ""

    def start(self, machine: Machine) -> None:
        machine.spawn(f"{self.before(machine)}{PCSX} daemon", "daemon.log")


@pytest.mark.parametrize("old", [1, 3], ids=["coordinator", "member"])
def test_all_get_the_same_messages(old: int, tmp_path: Path):
    unpack_released(tmp_path)
    (tmp_path / "talker.py").write_text(TALKER)
    with Lab(3) as lab:
        cluster = Mixed(lab, old, tmp_path)
        cluster.form()
        talkers = []
        for machine in lab.machines:
            python = f"{cluster.before(machine)}{sys.executable}"
            assert (RELEASED_VERSION in machine.run(f"{python} -m pcsx --version").out) == (
                machine.number == old
            )
            line = f"timeout 60 {python} - {machine.name} <{tmp_path}/talker.py"
            talkers.append(subprocess.Popen(machine._inside(line), stdout=subprocess.PIPE))
        first, second, third = (talker.communicate()[0].splitlines() for talker in talkers)
    assert first == second == third
    for name in (b"n1", b"n2", b"n3"):
        own = [line.split()[0] for line in first if line.startswith(name)]
        assert own == [b"%s-%d" % (name, number) for number in range(300)]
