"""Leader leases, and the promises that they rest on."""

from dataclasses import astuple
from itertools import product

import pytest

from pcsx.ring.log.lease import Promises, ReadBarriers, Rounds, SeenLease
from pcsx.ring.messages import App, LogState, ReadIndexResp, decode, encode
from pcsx.ring.outbox import Outbox
from pcsx.ring.port import HardState, ReadBarrierResult
from pcsx.ring.quorum import Voters
from pcsx.ring.transport.frames import Boot
from tests.ring.world import WITNESS_CONFIG, config_of

VOTERS = Voters(config_of(3))


def state(term: int, *, leading: bool = False) -> LogState:
    return LogState(term, 1, 1, 1, leading, False, False)


def test_a_voter_is_bound_until_its_promise_and_its_start_are_over() -> None:
    promises = Promises(startup_hold_until_ms=500)
    promises.void_term(4)
    promises.void_boot(2)
    assert promises.remaining_ms(100) == 400, "it may have promised a later leader"
    promises.give(2, 4, 900)
    promises.void_term(3)
    assert promises.remaining_ms(100) == 800 and promises.startup_hold_until_ms == 500
    promises.void_term(4)
    assert promises.remaining_ms(100) == 0


def test_an_ended_boot_voids_only_the_promise_to_it() -> None:
    promises = Promises()
    promises.give(2, 4, 900)
    promises.void_boot(3)
    assert promises.remaining_ms(0) == 900
    promises.void_boot(2)
    assert promises.remaining_ms(0) == 0


def test_promises_end_when_all_voters_are_reachable_and_none_leads() -> None:
    promises = Promises(startup_hold_until_ms=500)
    promises.give(2, 4, 900)
    promises.void_if_leaderless(VOTERS, {1: state(4), 2: state(4)})
    assert promises.remaining_ms(0) == 900, "one is missing"
    promises.void_if_leaderless(VOTERS, {1: state(4), 2: state(4), 3: state(4, leading=True)})
    assert promises.remaining_ms(0) == 900, "one leads"
    promises.void_if_leaderless(VOTERS, {1: state(4), 2: state(3), 3: state(4)})
    assert promises.remaining_ms(0) == 900, "the word is older than the promise"
    promises.void_if_leaderless(VOTERS, {1: state(4), 2: state(4), 3: state(4)})
    assert promises.remaining_ms(0) == 0


def test_the_lease_runs_from_the_sending_of_the_newest_round_that_a_quorum_answered() -> None:
    rounds = Rounds()
    first = rounds.begin(1000)
    second = rounds.begin(1300)
    assert rounds.answer(1, 2, first, 3000, VOTERS)
    assert rounds.lease_until_ms == 1000 + 2400
    assert not rounds.answer(1, 3, first, 3000, VOTERS)
    assert rounds.answer(1, 3, second, 2000, VOTERS)
    assert rounds.lease_until_ms == max(1000 + 2400, 1300 + 1600)


def test_an_answer_of_a_learner_does_not_confirm_a_round() -> None:
    rounds = Rounds()
    assert not rounds.answer(1, 9, rounds.begin(1000), 3000, VOTERS)
    assert rounds.lease_until_ms == 0


def test_a_lease_begins_at_a_stamp_from_before_the_confirmed_round() -> None:
    rounds = Rounds()
    rounds.stamp(2, 70)
    first = rounds.begin(1000)
    rounds.stamp(2, 90)
    rounds.answer(1, 2, first, 3000, VOTERS)
    assert rounds.lease_from == {2: 70}
    second = rounds.begin(1300)
    rounds.answer(1, 2, second, 3000, VOTERS)
    assert rounds.lease_from == {2: 90}
    rounds.forget(2)
    assert rounds.lease_from == {} and rounds.stamps == {}


def test_a_seen_lease_belongs_to_its_term() -> None:
    seen = SeenLease()
    seen.see(3, 100, 2400)
    seen.see(2, 900, 2400)
    assert (seen.term, seen.until_ms, seen.confirmed_ms) == (3, 2500, 100)
    seen.see(4, 200, 2400)
    assert (seen.term, seen.until_ms, seen.confirmed_ms) == (4, 2600, 200)


def test_a_late_answer_to_an_earlier_boot_passes_no_read() -> None:
    def asked(counter: int) -> tuple[ReadBarriers, Outbox, int]:
        out = Outbox(HardState())
        reads = ReadBarriers(Boot(counter, 1), out)
        reads.ask(2, 7, 1000)
        return reads, out, decode(out.take()[0].frame.payload).number

    _, _, old = asked(1)
    reads, out, new = asked(2)
    reads.answered(ReadIndexResp(old, True, 5), 5)
    assert not out.take()
    reads.answered(ReadIndexResp(new, True, 5), 5)
    assert out.take() == [ReadBarrierResult(7)]


# --- promises -------------------------------------------------------------------------------------


def promised(leader: int = 2, term: int = 4, until_ms: int = 900, boot: int = 6) -> Promises:
    promises = Promises()
    promises.give(leader, term, until_ms, boot=boot)
    return promises


def test_new_voter_has_promised_nothing_and_has_seen_no_lease() -> None:
    assert set(astuple(Promises())) == set(astuple(SeenLease())) == {0}


def test_remaining_time_counts_down_to_zero() -> None:
    for promises in (promised(until_ms=900), Promises(startup_hold_until_ms=900)):
        remaining = [promises.remaining_ms(now_ms) for now_ms in (7, 899, 900, 5000)]
        assert remaining == [893, 1, 0, 0]


def test_delayed_round_does_not_shorten_a_promise() -> None:
    promises = promised()
    promises.give(2, 4, 899)
    promises.give(3, 3, 5000)
    assert promises == promised()


def test_promise_moves_to_a_later_round_or_term() -> None:
    for later in ((2, 4, 900), (2, 4, 901), (3, 5, 100)):
        promises = promised()
        promises.give(*later, boot=7)
        assert promises == promised(*later, boot=7)


def test_later_boot_holds_a_promise_only_if_it_is_the_leader_and_time_is_left() -> None:
    for node, boot, now_ms in product((1, 2, 3), (4, 5, 6, 7), (0, 899, 900, 901)):
        is_held = node == 2 and boot < 6 and now_ms < 900
        assert promised().holds_later_boot(node, boot, now_ms) == is_held


@pytest.mark.parametrize(("term", "until_ms"), [(3, 900), (4, 0), (5, 0)])
def test_resignation_voids_the_promises_up_to_its_term(term: int, until_ms: int) -> None:
    promises = promised(term=4)
    promises.void_term(term)
    assert promises.until_ms == until_ms


@pytest.mark.parametrize(("node", "until_ms"), [(1, 900), (2, 0), (3, 900)])
def test_exit_of_a_daemon_voids_only_the_promise_to_that_node(node: int, until_ms: int) -> None:
    promises = promised(leader=2)
    promises.void_boot(node)
    assert promises.until_ms == until_ms


def test_witness_need_not_report_that_it_is_not_the_leader() -> None:
    promises = promised(term=4)
    promises.void_if_leaderless(
        Voters(config_of(2, witness=WITNESS_CONFIG)), {1: state(4), 2: state(5)}
    )
    assert promises.until_ms == 0


def test_promise_to_a_node_that_is_not_a_known_voter_is_kept() -> None:
    promises = promised(leader=9)
    promises.void_if_leaderless(VOTERS, {node: state(4) for node in VOTERS.ids})
    assert promises == promised(leader=9)


def test_restarted_voter_in_a_leaderless_cluster_still_listens_for_unknown_nodes() -> None:
    promises = Promises(startup_hold_until_ms=500, listen_until_ms=200)
    promises.void_if_leaderless(VOTERS, {node: state(4) for node in VOTERS.ids})
    assert promises.remaining_ms(0) == 200


# --- rounds ---------------------------------------------------------------------------------------


def test_new_leader_has_no_lease_and_numbers_its_rounds_from_one() -> None:
    rounds = Rounds()
    assert not any(astuple(rounds))
    assert [rounds.begin(now_ms) for now_ms in (10, 20, 30)] == [1, 2, 3]


def test_answer_to_a_round_that_was_never_sent_does_not_count_later() -> None:
    rounds = Rounds()
    assert not rounds.answer(1, 2, rounds.begin(1000) + 1, 3000, VOTERS)
    rounds.begin(1300)
    assert not rounds.count(1, VOTERS) and rounds.lease_until_ms == 0


def test_repeated_or_delayed_answer_does_not_replace_the_newest_one() -> None:
    rounds = Rounds()
    voters = Voters(config_of(5))
    first = rounds.begin(1000)
    second = rounds.begin(1300)
    assert not rounds.answer(1, 2, second, 1000, voters)
    assert not rounds.answer(1, 2, second, 9000, voters)
    assert not rounds.answer(1, 2, first, 9000, voters)
    assert rounds.answer(1, 3, second, 9000, voters)
    assert (rounds.confirmed, rounds.confirmed_ms, rounds.lease_until_ms) == (second, 1300, 2100)


def test_lease_is_four_fifths_of_the_shortest_promise_behind_its_round() -> None:
    rounds = Rounds()
    voters = Voters(config_of(5))
    first, second, third = (rounds.begin(now_ms) for now_ms in (1000, 1300, 1600))
    rounds.answer(1, 2, third, 3001, voters)
    rounds.answer(1, 4, first, 10, voters)
    assert rounds.answer(1, 3, second, 5000, voters)
    assert (rounds.lease_ms, rounds.lease_until_ms) == (2400, 1300 + 2400)
    assert rounds.answer(1, 3, third, 2000, voters)
    assert (rounds.lease_ms, rounds.lease_until_ms) == (1600, 1300 + 2400)


def test_only_voter_confirms_each_round_once_without_an_answer() -> None:
    rounds = Rounds(lease_ms=800)
    voters = Voters(config_of(1))
    rounds.begin(1000)
    assert rounds.count(1, voters) and rounds.lease_until_ms == 1800
    assert not rounds.count(1, voters)


def test_stamp_of_a_node_never_goes_back() -> None:
    rounds = Rounds()
    for node, stamp in ((2, 70), (2, 90), (2, 80), (3, 0), (4, 1)):
        rounds.stamp(node, stamp)
    assert rounds.stamps == {2: 90, 4: 1}


def test_stamps_and_answers_of_a_restarted_node_do_not_count_in_open_rounds() -> None:
    rounds = Rounds()
    voters = Voters(config_of(5))
    rounds.stamp(2, 70)
    rounds.stamp(3, 80)
    number = rounds.begin(1000)
    rounds.answer(1, 2, number, 3000, voters)
    rounds.forget(2)
    assert not rounds.answer(1, 3, number, 3000, voters)
    assert rounds.answer(1, 4, number, 3000, voters)
    assert rounds.lease_from == {3: 80}


def test_seen_lease_never_shrinks_within_its_term() -> None:
    seen = SeenLease()
    for stamp, lease_ms, expected in (
        (100, 2400, (2500, 100)),
        (50, 100, (2500, 100)),
        (300, 2400, (2700, 300)),
    ):
        message = decode(encode(App(1000, 0, 0, 0, 1, lease_ms, ((2, stamp),), ())))
        seen.see(message.term, stamp, message.lease_ms)
        assert seen == SeenLease(1000, *expected)


def test_new_leader_does_not_inherit_the_seen_lease() -> None:
    seen = SeenLease(3, 2500, 100)
    seen.see(4, 0, 0)
    assert (seen.term, seen.until_ms) == (4, 0)


# --- read barriers --------------------------------------------------------------------------------


class Reader:
    """The read barriers of a follower of node 2."""

    def __init__(self) -> None:
        self.out = Outbox(HardState())
        self.barriers = ReadBarriers(Boot(1, 1), self.out)

    def ask(self, ticket: int, give_up_ms: int = 1000) -> int:
        """Open a barrier, and return the number of its request."""
        self.barriers.ask(2, ticket, give_up_ms)
        [sent] = self.out.take()
        return decode(sent.frame.payload).number

    def take_results(self) -> list[tuple[int, bool]]:
        """Return the ticket of each barrier that has ended, and whether it has passed."""
        return [(result.ticket, not result.refusal) for result in self.out.take()]


def test_requests_are_numbered_within_the_range_of_their_boot() -> None:
    reader = Reader()
    base = Boot(1, 1).first_request
    assert [reader.ask(7), reader.ask(8)] == [base + 1, base + 2]


@pytest.mark.parametrize(("applied", "results"), [(4, []), (5, [(7, True)]), (6, [(7, True)])])
@pytest.mark.parametrize("is_applied_later", [False, True])
def test_read_passes_once_the_commit_index_of_the_leader_is_applied(
    applied: int, results: list[tuple[int, bool]], is_applied_later: bool
) -> None:
    reader = Reader()
    answer = ReadIndexResp(reader.ask(7), True, 5)
    reader.barriers.answered(answer, 0 if is_applied_later else applied)
    if is_applied_later:
        reader.barriers.applied(applied)
    assert reader.take_results() == results
    reader.barriers.applied(9)
    assert reader.take_results() == ([] if results else [(7, True)])


def test_read_fails_if_the_node_that_answers_is_not_the_leader() -> None:
    reader = Reader()
    reader.barriers.answered(ReadIndexResp(reader.ask(7), False, 0), 5)
    assert reader.take_results() == [(7, False)]


def test_only_a_leader_answers_a_read_with_its_commit_index() -> None:
    reader = Reader()
    for index, answer in ((5, ReadIndexResp(7, True, 5)), (None, ReadIndexResp(7, False, 0))):
        reader.barriers.answer(3, 7, index=index)
        assert [decode(sent.frame.payload) for sent in reader.out.take()] == [answer]
        reader.barriers.answer(0, 7, index=index)
        assert reader.take_results() == [(7, answer.known)]


def test_each_read_fails_at_its_own_deadline() -> None:
    reader = Reader()
    assert reader.barriers.deadline_ms is None
    reader.ask(7, 2000)
    reader.ask(8, 1000)
    assert reader.barriers.deadline_ms == 1000
    for now_ms, results in ((999, []), (1000, [(8, False)]), (2001, [(7, False)])):
        reader.barriers.give_up(now_ms)
        assert reader.take_results() == results


def test_read_that_has_its_index_outlives_the_leader_but_not_the_log() -> None:
    reader = Reader()
    reader.barriers.answered(ReadIndexResp(reader.ask(7), True, 5), 0)
    reader.ask(8)
    reader.barriers.refuse("another leader")
    assert reader.take_results() == [(8, False)]
    reader.ask(9)
    reader.barriers.refuse_all("another log")
    reader.barriers.applied(5)
    assert reader.take_results() == [(9, False), (7, False)]
