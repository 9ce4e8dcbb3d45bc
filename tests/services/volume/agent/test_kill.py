"""A killed volume acknowledges no write that its peer lacks, and causes no split brain."""

from types import SimpleNamespace

import pytest

from pcsx.services.ocf.call import FAILED, ActionFailed
from pcsx.services.volume.agent import fence_peer, kill
from pcsx.services.volume.agent.instance import UNPROVEN
from pcsx.services.volume.agent.promotion import PROMOTED
from pcsx.services.volume.decisions import MirrorState


class Drbd:
    """A primary with a write in flight. It notes the harm that each step would do in DRBD 8.4."""

    def __init__(self) -> None:
        self.is_primary = True
        self.is_connected = True
        self.is_suspended = False
        self.has_disk = True
        self.is_detaching = False
        self.has_handler = True
        self.has_users = True
        self.disk_requests = 2
        self.state = {PROMOTED: "yes"}
        self.harm: set[str] = set()

    def observe(self) -> MirrorState:
        return MirrorState(exists=True, is_primary=self.is_primary)

    def device(self) -> str:
        return "/dev/drbd100"

    def disconnect(self) -> None:
        self.is_connected = False
        if self.state[PROMOTED]:
            self.harm.add("the handler records that the peer is stale")

    def suspend_writes(self) -> None:
        self.is_suspended = True

    def kill_handlers(self) -> None:
        self.has_handler = False

    def end_users(self, *_: object) -> None:
        self.has_users = not self.is_suspended  # another one could begin to write

    def has_disk_requests(self) -> bool:
        if self.is_suspended and self.disk_requests:
            self.disk_requests -= 1
        return self.is_suspended and self.disk_requests > 0

    def is_diskless(self) -> bool:
        was_diskless = not self.has_disk
        self.has_disk &= not self.is_detaching
        return was_diskless

    def force_detach(self) -> None:
        self.is_detaching = True
        if self.has_handler:
            self.harm.add("the handler's success crashes the kernel")
        if self.disk_requests:
            self.harm.add("a late read overwrites memory")
        if self.is_connected:
            self.harm.add("the peer takes writes alone")

    def resume_writes(self) -> None:
        self.is_suspended = False
        if self.has_disk:
            self.harm.add("a new generation begins")
        if self.has_users:
            self.harm.add("a write that the peer lacks is acknowledged")


@pytest.fixture
def drbd(monkeypatch) -> Drbd:
    drbd = Drbd()
    state = SimpleNamespace(set=lambda key, value="yes": drbd.state.update({key: value}))
    monkeypatch.setattr(kill, "Mirror", lambda _: drbd)
    monkeypatch.setattr(kill, "RunState", lambda _: state)
    monkeypatch.setattr(kill.mounts, "end_users", drbd.end_users)
    return drbd


def test_primary_loses_its_disk_and_releases_its_blocked_users(drbd: Drbd):
    kill.kill_volume("shop")
    assert drbd.harm == set()
    assert not drbd.has_disk and not drbd.is_suspended


def test_killed_copy_is_no_longer_proven(drbd):
    kill.kill_volume("shop")

    assert drbd.state[UNPROVEN]


def test_standby_is_only_disconnected(drbd: Drbd):
    drbd.is_primary = False
    kill.kill_volume("shop")
    assert drbd.has_disk and not drbd.is_connected


def test_hung_disk_fails_the_kill_and_writes_stay_suspended(drbd: Drbd, monkeypatch):
    drbd.disk_requests = 1000
    monkeypatch.setattr(kill, "KILL_S", 0)
    with pytest.raises(ActionFailed):
        kill.kill_volume("shop")
    assert drbd.is_suspended and drbd.harm == set()


def test_handler_that_outlives_a_kill_records_nothing(monkeypatch):
    state = {PROMOTED: "yes"}
    view = SimpleNamespace(mirror=MirrorState(exists=True))
    monkeypatch.setattr(fence_peer.decisions, "without_peer", lambda _: "a record")

    def revise(revision):
        record = revision(view)
        if state.pop(PROMOTED, ""):
            raise ActionFailed("no quorum")
        return record

    assert fence_peer.fence_peer(SimpleNamespace(state=state, revise=revise)) == FAILED
