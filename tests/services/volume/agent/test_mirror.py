"""The agent reads DRBD's state, and leaves other resources alone."""

import pytest

from pcsx.services.volume.agent import mirror
from pcsx.services.volume.decisions import DiskState, MirrorState

STATUS = """\
version: 8.4.11 (api:1/proto:86-101)
srcversion: 059B1B470318F053F5077D5
 0: cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----
    ns:131104 nr:0 dw:19072 dr:131309 al:13 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:0
 1: cs:Unconfigured

100: cs:SyncTarget ro:Secondary/Primary ds:Inconsistent/UpToDate C r-----
    ns:0 nr:32768 dw:32768 dr:0 al:0 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:750
101: cs:WFConnection ro:Primary/Unknown ds:UpToDate/DUnknown C s-----
    ns:0 nr:0 dw:0 dr:0 al:0 bm:0 lo:0 pe:0 ua:0 ap:2 ep:1 wo:f oos:0
102: cs:StandAlone ro:Secondary/Unknown ds:Consistent/Outdated   r-----
    ns:0 nr:0 dw:0 dr:0 al:0 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:0
103: cs:NetworkFailure ro:Primary/Secondary ds:UpToDate/UpToDate C s-----
    ns:0 nr:0 dw:0 dr:0 al:0 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:0
104: cs:VerifyT ro:Secondary/Primary ds:UpToDate/UpToDate C r-----
    ns:0 nr:0 dw:0 dr:0 al:0 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:8
\t[>....................] verified:  7.1% (121000/131072)K
"""


def state_of(minor):
    return mirror.parse_status(STATUS, minor, size_kib=1000)


def test_a_healthy_primary():
    assert state_of(0) == MirrorState(
        exists=True,
        is_primary=True,
        disk=DiskState.UP_TO_DATE,
        peer_disk=DiskState.UP_TO_DATE,
        is_connected=True,
        is_standalone=False,
    )


def test_a_copy_that_is_being_filled():
    assert state_of(100).resync_percent == 25
    assert state_of(100).disk is DiskState.INCONSISTENT
    assert state_of(100).has_data


@pytest.mark.parametrize("minor", [101, 103])
def test_a_peer_that_is_not_connected_is_never_up_to_date(minor):
    assert state_of(minor).is_suspended
    assert state_of(minor).peer_disk is DiskState.MISSING


def test_devices_without_a_peer_or_a_disk():
    assert state_of(102) == MirrorState(exists=True, disk=DiskState.CONSISTENT)
    assert state_of(1) == MirrorState(exists=True)
    assert state_of(10) == MirrorState()


def test_a_resource_that_the_agent_has_not_created_is_neither_seen_nor_stopped(
    monkeypatch, tmp_path
):
    status = tmp_path / "drbd"
    status.write_text(STATUS)
    monkeypatch.setattr(mirror, "_STATUS_FILE", str(status))
    monkeypatch.setattr(mirror, "run_directory", lambda name: str(tmp_path))
    monkeypatch.setattr(mirror, "run", lambda *argv, **_: pytest.fail(f"ran {argv}"))
    resource = mirror.Mirror("shop-1")

    resource.disconnect()
    resource.take_down()

    assert not resource.observe().exists


def test_a_verification_that_has_marked_blocks():
    state = state_of(104)

    assert (state.verify_percent, state.unsynced_blocks) == (7, 2)
    assert state.is_in_sync and state.is_peer_primary


@pytest.mark.parametrize(("timeout_ms", "stall_s"), [(600, 2), (3000, 3), (8500, 9), (90_000, 30)])
def test_peer_may_stall_for_the_failure_timeout_within_drbds_limits(timeout_ms, stall_s):
    assert mirror.LinkOptions(timeout_ms).stall_s == stall_s


@pytest.mark.parametrize(
    ("minor", "is_zeroed", "options"),
    [(0, True, ["--assume-clean"]), (0, False, []), (102, True, [])],
)
def test_a_resync_is_skipped_only_for_zeroed_space_and_with_a_peer(
    monkeypatch, minor, is_zeroed, options
):
    commands = []
    monkeypatch.setattr(mirror, "run", lambda *words, **_: commands.append(words))
    monkeypatch.setattr(mirror.Mirror, "observe", lambda _: state_of(minor))

    mirror.Mirror("shop").grow(is_zeroed=is_zeroed)
    assert [*commands[0][3:]] == options
