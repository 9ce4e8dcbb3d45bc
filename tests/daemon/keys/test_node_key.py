"""Rotating a node's key: it is stored, then proposed until it is committed, then used alone."""

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from pcsx.daemon.effects import WriteIdentity
from pcsx.daemon.io.state import StateDirectory
from pcsx.daemon.keys.node_key import REQUEST_INTERVAL_MS, AcceptIdentities, AskForKey, Rekeying
from pcsx.ring.transport.first_trust import public_of
from pcsx.values import Now
from tests.ring.network import ring_of

OLD = bytes([2]) * 32
NEW = b"n" * 32
RING = ring_of(3)
CHANGED = RING.with_key(2, public_of(NEW))


def at(ms: int) -> Now:
    return Now(ms, datetime(2030, 1, 1, tzinfo=UTC))


def test_a_key_is_on_the_disk_before_anybody_is_asked_for_it() -> None:
    part = Rekeying(2, OLD)
    assert part.begin(NEW) == [WriteIdentity(OLD, b"", NEW)]
    assert part.tick(at(10_000)) == [] and part.deadline_ms is None
    assert part.on_stored(NEW, at(10_000)) == [AcceptIdentities((OLD, NEW))]
    assert part.tick(at(10_000)) == [AskForKey(public_of(NEW))]
    assert part.tick(at(10_001)) == []
    assert part.tick(at(10_000 + REQUEST_INTERVAL_MS)) == [AskForKey(public_of(NEW))]


def test_committed_key_is_used_and_the_previous_one_is_kept() -> None:
    part = Rekeying(2, OLD, coming=NEW)
    assert part.apply_committed(RING) == []
    assert part.apply_committed(CHANGED) == [AcceptIdentities((NEW, OLD)), WriteIdentity(NEW, OLD)]
    assert part.deadline_ms is None and part.apply_committed(CHANGED) == []
    assert part.begin(b"3" * 32) == [WriteIdentity(NEW, OLD, b"3" * 32)]


def test_a_disk_that_does_not_take_it_leaves_all_as_it_is() -> None:
    part = Rekeying(2, OLD)
    part.begin(NEW)
    part.on_store_failed()
    assert part.identities == (OLD,) and part.tick(at(9)) == []


def test_nobody_is_given_the_key_of_another_or_one_that_is_none() -> None:
    assert RING.with_key(2, RING.node(3).key) == RING
    assert RING.with_key(2, b"short") == RING
    assert RING.with_key(9, public_of(NEW)) == RING
    assert replace(CHANGED.node(2), key=RING.node(2).key) == RING.node(2)


def test_the_disk_has_every_key_that_may_be_decided(tmp_path: Path) -> None:
    state = StateDirectory(str(tmp_path))
    first = state.identity()
    state.write_identity(WriteIdentity(first, b"", NEW))
    assert (state.identity(), state.other_identity("next"), state.other_identity("former")) == (
        first,
        NEW,
        b"",
    )
    state.write_identity(WriteIdentity(NEW, first))
    assert (state.identity(), state.other_identity("next"), state.other_identity("former")) == (
        NEW,
        b"",
        first,
    )
    assert {file.stat().st_mode & 0o777 for file in tmp_path.glob("identity.*")} == {0o600}
