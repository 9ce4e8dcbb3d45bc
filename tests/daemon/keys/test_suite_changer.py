"""The leader advances a change of the cipher suite only on reports about its present stage."""

from dataclasses import replace
from datetime import UTC, datetime
from itertools import count
from types import SimpleNamespace

import pytest

from pcsx.daemon.keys.suite_changer import SuiteChanger
from pcsx.daemon.ports.part import BecameLeader
from pcsx.daemon.ports.suite_report import encode_report
from pcsx.errors import Failed
from pcsx.ring.cipher_suites import ALL_SUITES, CipherSuite
from pcsx.values import Now
from tests.ring.cipher_suites_support import AFTER, BEFORE, OVERLAP, PREPARE
from tests.ring.network import ring_of, secret_of

DEFAULT, FIPS = CipherSuite
NOW = Now(0, datetime(2026, 1, 1, tzinfo=UTC))


def make_changer(config, *, channel_suite=FIPS, has_old_sessions=False):
    """Return a leader with both nodes' reports about *config*, and the list of its later edits."""
    edits = []
    ledger = SimpleNamespace(remotes=SimpleNamespace(entries=()))
    state = SimpleNamespace(config=config, leading=True, ledger=ledger)
    proposals = SimpleNamespace(edit=lambda edit, _now, _then: edits.append(edit) or [])
    changer = SuiteChanger(state, proposals, None, lambda _take: count(), None, None)
    for id in (1, 2):
        report = encode_report(secret_of(id), ALL_SUITES, config, has_old_sessions=has_old_sessions)
        changer._record_answer(id, report, channel_suite)
    return changer, edits


@pytest.mark.parametrize(
    ("config", "report", "reason"),
    [
        (
            PREPARE,
            {"channel_suite": DEFAULT},
            "has not completed a handshake with the new cipher suite yet",
        ),
        (
            OVERLAP,
            {"has_old_sessions": True},
            "still has a connection that uses the old cipher suite",
        ),
    ],
)
def test_node_that_depends_on_the_old_suite_holds_up_the_change(config, report, reason):
    changer, edits = make_changer(config, **report)
    changer._end_round(NOW)
    assert not edits and set(changer.list_waits().values()) == {reason}


def test_first_stage_is_checked_against_the_newest_configuration():
    changer, edits = make_changer(BEFORE)
    changer._propose_first_stage(FIPS, lambda _error: [], NOW)
    assert edits[0](BEFORE) == PREPARE
    with pytest.raises(Failed, match="already in progress"):
        edits[0](PREPARE)
    with pytest.raises(Failed, match="have changed in the meantime"):
        edits[0](replace(ring_of(3), level=BEFORE.level))


def test_next_stage_is_checked_against_the_newest_configuration():
    changer, edits = make_changer(PREPARE)
    changer._end_round(NOW)
    assert [*map(edits[0], (PREPARE, OVERLAP, BEFORE, AFTER))] == [OVERLAP, OVERLAP, BEFORE, AFTER]


def test_new_leader_forgets_the_reports_of_its_earlier_term():
    changer, _ = make_changer(PREPARE)
    assert not changer.list_waits()
    changer.news_handlers()[BecameLeader](BecameLeader(), NOW)
    assert len(changer.list_waits()) == 2
