"""The agent believes a message only if it is on enough disks of a proven reader."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from pcsx.errors import Failed
from pcsx.sbd import fence, mailbox
from pcsx.sbd.disk import DiskMessage
from pcsx.sbd.fence import SbdAgent
from tests.sbd.support import SBD, NodeB, make_disks, write


class Clock:
    """Time that passes only in `sleep`, and only once the stand-in for sbd has ended."""

    def __init__(self) -> None:
        self.now_s = 0.0
        self.meanwhile = lambda: None

    def monotonic(self) -> float:
        return self.now_s

    def sleep(self, seconds: float) -> None:
        self.now_s += seconds
        self.meanwhile()


@pytest.fixture
def rig(tmp_path: Path, monkeypatch):
    program = tmp_path / "sbd"
    clock = Clock()
    popen = fence.subprocess.Popen
    program.write_text(SBD)
    program.chmod(0o755)

    def finished(*words, **more):
        child = popen(*words, **more)
        child.wait()
        return child

    monkeypatch.setattr(fence, "time", clock)
    monkeypatch.setattr(fence, "_READ_TIMEOUT_S", 600)
    monkeypatch.setattr(fence.subprocess, "Popen", finished)

    def call(disks: list[str], action: str = "reboot", **options: str) -> str:
        given = {"devices": ",".join(disks), "sbd_path": str(program), "plug": "b"}
        return SbdAgent({**given, "action": action, **options}).run()

    return SimpleNamespace(call=call, clock=clock)


@pytest.mark.parametrize(("quorum_ms", "least_s"), [("6000", 40), ("60000", 81)])
def test_success_comes_after_msgwait_and_the_latest_reset(tmp_path, rig, quorum_ms, least_s):
    disks = make_disks(tmp_path, 1)
    node = NodeB(disks).start()
    rig.call(disks, quorum_ms=quorum_ms)
    node.read()
    assert rig.clock.now_s >= least_s and node.ended == [DiskMessage.RESET]


@pytest.mark.parametrize("has_run", [False, True])
def test_a_node_without_a_reader_is_not_fenced(tmp_path, rig, has_run):
    disks = make_disks(tmp_path, 1)
    if has_run:
        NodeB(disks).start().reader.shut_down()
    with pytest.raises(Failed, match="no SBD reader on b"):
        rig.call(disks)


@pytest.mark.parametrize(("count", "broken", "works"), [(1, 1, 0), (2, 1, 0), (3, 1, 1), (3, 2, 0)])
def test_the_message_must_be_on_most_disks(tmp_path, rig, count, broken, works):
    disks = make_disks(tmp_path, count)
    NodeB(disks).start()
    for path in disks[:broken]:
        Path(f"{path}.broken").touch()
    if works:
        assert rig.call(disks) == ""
    else:
        with pytest.raises(Failed, match="could not write its message to enough disks"):
            rig.call(disks)


def test_a_device_must_have_most_disks_of_the_reader(tmp_path, rig):
    disks = make_disks(tmp_path, 3)
    NodeB(disks).start()
    (tmp_path / "alias").symlink_to(disks[0])
    with pytest.raises(Failed, match="fencing b requires 2 disks, but only 1 could be found"):
        rig.call([disks[0], str(tmp_path / "alias")])
    with pytest.raises(Failed, match="no SBD reader on b"):
        rig.call(disks, reader_disks="0123456789ab")


def test_nothing_is_written_by_a_node_that_is_being_fenced_or_has_no_time(tmp_path, rig):
    disks = make_disks(tmp_path, 1)
    node = NodeB(disks).start()
    with pytest.raises(Failed, match="increase stonith-timeout"):
        rig.call(disks, limit_ms="30000")
    write(disks[0], DiskMessage.RESET, slot=0)
    with pytest.raises(Failed, match="a is itself being fenced"):
        rig.call(disks)
    node.read()
    assert not node.ended


def test_the_status_proves_that_the_reader_reads(tmp_path, rig, monkeypatch):
    disks = make_disks(tmp_path, 1)
    node = NodeB(disks).start()
    with pytest.raises(Failed, match="is not reading its slot"):
        rig.call(disks, "status")
    monkeypatch.setattr(mailbox, "clock_s", rig.clock.monotonic)
    rig.clock.meanwhile = node.read
    assert rig.call(disks, "status") == "" and rig.call(disks, "list") == "a\nb\n"
