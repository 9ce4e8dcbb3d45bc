"""Each condition of the solo rule and of `force-new`, on the log of a single node."""

from dataclasses import replace
from datetime import UTC, datetime
from itertools import product
from random import Random

import pytest

from pcsx.ring.config import RingConfig
from pcsx.ring.log.elections import Elections
from pcsx.ring.log.lease import Rounds
from pcsx.ring.log.reconfiguration import MUST_REJOIN, owed_votes, read_node_numbers, without_vote
from pcsx.ring.log.replication import Replication
from pcsx.ring.log.solo_rule import SoloRule, alone, find_partner, forced, is_admitted
from pcsx.ring.log.state import Candidate, Following, Leading, RaftState
from pcsx.ring.messages import LogState
from pcsx.ring.outbox import Outbox
from pcsx.ring.port import (
    EntryKind,
    FenceIntentRecorded,
    ForceNew,
    HardState,
    LogEntry,
    Persist,
    Proposed,
    Recovered,
    Snapshot,
    SoloIntent,
)
from pcsx.ring.quorum import Voters
from pcsx.ring.transport.frames import Boot
from pcsx.values import Now
from tests.ring.world import WITNESS_CONFIG, config_of

NOW = Now(1000, datetime(2026, 1, 1, tzinfo=UTC))
TERM = 13
LAST_INDEX = 21
TICKET = 77
MY_BOOT = 400
PARTNER_BOOT = 600


def cluster(*votes: int) -> RingConfig:
    """Return a configuration in which node 1 is in boot 400, node 2 in boot 600, and so on."""
    config = config_of(len(votes))
    nodes = (
        replace(node, votes=votes[node.id - 1], boot=200 + 200 * node.id) for node in config.nodes
    )
    return replace(config, nodes=tuple(nodes))


PAIR = cluster(1, 1)


class Survivor:
    """Node 1, which was admitted to *config* and is now alone in its view."""

    def __init__(self, config: RingConfig = PAIR) -> None:
        hard = HardState(term=TERM)
        recovered = Recovered(hard, Snapshot(LAST_INDEX, TERM, config, b""), ())
        self.out = Outbox(hard)
        self.state = RaftState(1, Boot(MY_BOOT, 1), recovered, Random(1), self.out, lambda *_: None)
        self.state.config_of_this_boot = config
        self.state.members = {1: self.state.boot}
        self.rule = SoloRule(self.state, Elections(self.state, Replication(self.state)))

    def meet_partner(self, boot: int, *, has_lost_log: bool = False) -> None:
        self.state.members = {1: self.state.boot, 2: Boot(boot, 1)}
        self.state.log_states[2] = LogState(0, 0, 0, 0, False, has_lost_log, False)
        self.state.log_state_boots[2] = boot

    def accepts_proof(self, node: int = 2, boot: int = PARTNER_BOOT) -> bool:
        self.rule.go_solo(TICKET, node, boot, b"proof", NOW)
        return not self.was_refused()

    def accepts_force_new(self) -> bool:
        self.rule.force_new(ForceNew(TICKET, 99, ((2, 650),), (b"one", b"two")), NOW)
        return not self.was_refused()

    def was_refused(self) -> bool:
        """Return whether the request was refused, which must have left the log as it was."""
        answers = [effect for effect in self.out.effects if isinstance(effect, Proposed)]
        if answers:
            assert [(answer.ticket, answer.index) for answer in answers] == [(TICKET, 0)]
            assert answers[0].refusal
        assert self.is_alone == (not answers)
        return bool(answers)

    @property
    def is_alone(self) -> bool:
        return self.state.last_index > LAST_INDEX and self.state.voters.ids == (1,)

    def take_write(self) -> Persist:
        [write] = [effect for effect in self.out.take() if isinstance(effect, Persist)]
        return write


def test_partner_is_the_other_voter_of_a_pair_and_nobody_for_a_learner():
    voters = Voters(cluster(1, 0, 1))
    assert [find_partner(voters, me) for me in (1, 2, 3)] == [3, 0, 1]


def test_node_is_admitted_only_in_its_own_recorded_boot():
    admitted = [
        (me, boot)
        for me, boot in product((1, 2, 3), (399, 400, 401, 599, 600, 601))
        if is_admitted(me, boot, PAIR, [])
    ]
    assert admitted == [(1, 400), (2, 600)]


@pytest.mark.parametrize("votes", [(0, 0), (0, 1), (1, 2), (1, 1, 1)])
def test_node_is_not_admitted_without_a_vote_or_if_the_others_can_commit_without_it(votes):
    other = cluster(*votes)
    assert not is_admitted(1, MY_BOOT, other, [])
    for later in (Voters(other), Voters(PAIR, other), Voters(other, PAIR)):
        assert not is_admitted(1, MY_BOOT, PAIR, [Voters(PAIR), later])
    assert not is_admitted(len(votes), 200 + 200 * len(votes), cluster(*votes[::-1]), [])


def test_only_the_partner_can_be_deprived_of_its_vote():
    for node in (1, 3):
        with pytest.raises(AssertionError):
            alone(cluster(1, 1, 0), 1, node)


def test_target_is_the_recorded_boot_of_a_partner_that_has_left_the_view():
    survivor = Survivor()
    assert survivor.rule.target == (2, PARTNER_BOOT)
    survivor.meet_partner(PARTNER_BOOT)
    assert survivor.rule.target is None
    survivor.state.members = {}
    assert survivor.rule.target is None, "no view has formed yet"


@pytest.mark.parametrize("fault", ["lost log", "failed disk", "not admitted", "no pair"])
def test_node_that_may_lack_entries_neither_fences_nor_uses_a_proof(fault: str):
    survivor = Survivor(cluster(2, 1) if fault == "no pair" else PAIR)
    survivor.state.amnesiac = fault == "lost log"
    survivor.out.failed = fault == "failed disk"
    if fault == "not admitted":
        survivor.state.config_of_this_boot = None
    assert survivor.rule.target is None and not survivor.accepts_proof()


def test_fencing_may_begin_only_once_its_intent_is_on_disk():
    survivor = Survivor()
    survivor.rule.record_fence_intent(TICKET, 2, PARTNER_BOOT)
    [write] = survivor.out.take()
    assert write.intents == (SoloIntent(2, PARTNER_BOOT, MY_BOOT),)
    survivor.out.persisted(write.ticket)
    assert survivor.out.take() == [FenceIntentRecorded(TICKET)]


@pytest.mark.parametrize("other", [(1, MY_BOOT), (2, PARTNER_BOOT - 1), (2, PARTNER_BOOT + 1)])
def test_intent_or_proof_about_another_node_or_boot_is_refused(other: tuple[int, int]):
    survivor = Survivor()
    survivor.rule.record_fence_intent(TICKET, *other)
    [answer] = survivor.out.take()
    assert answer.ticket == TICKET and answer.refusal
    assert not survivor.accepts_proof(*other)


@pytest.mark.parametrize("has_lost_log", [False, True])
@pytest.mark.parametrize("boot", [PARTNER_BOOT - 1, PARTNER_BOOT, PARTNER_BOOT + 1])
def test_later_boot_of_the_partner_voids_a_proof_or_is_one_if_it_has_no_log(boot, has_lost_log):
    with_proof = Survivor()
    without_proof = Survivor()
    for survivor in (with_proof, without_proof):
        survivor.meet_partner(boot, has_lost_log=has_lost_log)
    assert with_proof.accepts_proof() == (boot <= PARTNER_BOOT or has_lost_log)
    without_proof.rule.go_solo_if_partner_lost_log(NOW)
    assert without_proof.is_alone == (boot > PARTNER_BOOT and has_lost_log)
    assert not without_proof.state.tickets
    assert bool(without_proof.out.take()) == without_proof.is_alone


@pytest.mark.parametrize("is_in_pair", [False, True])
def test_absence_of_the_partner_is_no_proof(is_in_pair: bool):
    survivor = Survivor(PAIR if is_in_pair else cluster(1, 1, 1))
    survivor.rule.go_solo_if_partner_lost_log(NOW)
    survivor.rule.go_solo_if_partner_lost_disk(NOW)
    assert survivor.out.take() == []


@pytest.mark.parametrize("is_admitted", [False, True])
def test_admitted_node_continues_alone_beside_a_partner_whose_disk_has_failed(is_admitted: bool):
    survivor = Survivor()
    survivor.meet_partner(PARTNER_BOOT)
    survivor.state.failed_disks[2] = survivor.state.members[2]
    survivor.state.config_of_this_boot = PAIR if is_admitted else None
    survivor.rule.go_solo_if_partner_lost_disk(NOW)
    assert survivor.is_alone == is_admitted and not survivor.state.tickets
    assert survivor.state.last_index == LAST_INDEX + is_admitted


@pytest.mark.parametrize("boot", [PARTNER_BOOT, PARTNER_BOOT + 1])
def test_proof_voids_the_promise_to_its_boot_and_yields_to_that_of_a_later_one(boot: int):
    survivor = Survivor()
    survivor.state.promises.give(2, TERM, NOW.ms + 1, boot=boot)
    assert survivor.accepts_proof() == (boot == PARTNER_BOOT)
    assert survivor.state.promises.remaining_ms(NOW.ms) == (boot != PARTNER_BOOT)


def test_proof_is_written_in_a_new_term_before_the_survivor_leads():
    survivor = Survivor()
    assert survivor.accepts_proof()
    write = survivor.take_write()
    assert write.hard == HardState(term=TERM + 1, voted_for=1)
    assert write.entries == (
        LogEntry(LAST_INDEX + 1, TERM + 1, EntryKind.CONFIG, without_vote(PAIR, 2).to_bytes()),
        LogEntry(LAST_INDEX + 2, TERM + 1, EntryKind.APP, b"proof"),
    )
    assert survivor.state.tickets == {LAST_INDEX + 1: (TERM + 1, TICKET)}
    give_up_ms = NOW.ms + PAIR.timers.down_ms
    assert survivor.state.role == Candidate(TERM + 1, False, 0, give_up_ms, give_up_ms)


@pytest.mark.parametrize("fault", ["lost log", "leader", "higher member", "lower member"])
def test_force_new_is_refused_on_a_damaged_log_or_in_a_running_cluster(fault: str):
    survivor = Survivor(cluster(1, 1, 1))
    survivor.state.amnesiac = fault == "lost log"
    survivor.state.role = Leading(1, Rounds(), {}, {}, 0) if fault == "leader" else Following()
    if fault == "higher member":
        survivor.meet_partner(PARTNER_BOOT)
    if fault == "lower member":
        survivor.state.me = 3
    assert not survivor.accepts_force_new()


def test_force_new_stops_waiting_for_the_other_nodes_and_writes_its_facts():
    survivor = Survivor(cluster(1, 1, 1))
    state = survivor.state
    state.blocked = True
    state.known_commit_index = 50
    state.promises.give(2, TERM, 9000)
    assert survivor.accepts_force_new()
    assert (state.blocked, state.known_commit_index, state.promises.until_ms) == (False, 0, 0)
    assert [entry.payload for entry in survivor.take_write().entries[1:]] == [b"one", b"two"]
    assert (state.voters.config.lineage, state.voters.config.node(2).over) == (99, 650)


def test_force_new_excludes_every_other_node_and_the_witness_until_they_rejoin():
    config = replace(cluster(2, 3, 0, 1), witness=WITNESS_CONFIG)
    new = forced(config, 2, boot=7, lineage=99, over={1: 450, 4: 5})
    assert [(node.votes, node.boot) for node in new.nodes] == [
        (0, 400),
        (3, 7),
        (0, 800),
        (0, 1000),
    ]
    assert owed_votes(new) == {1: 2, 4: 1} and new.witness is None
    assert read_node_numbers(new, MUST_REJOIN) == {1: 450, 3: 800, 4: 1000}
    assert forced(config_of(2), 1, boot=7, lineage=99, over={}).node(2).over == 0


def test_force_new_gives_a_learner_the_votes_that_it_is_owed_or_else_one():
    owed = forced(without_vote(cluster(3, 3), 1), 1, boot=7, lineage=99, over={})
    assert owed.node(1).votes == 3 and owed_votes(owed) == {2: 3}
    assert forced(cluster(0, 3), 1, boot=7, lineage=99, over={}).node(1).votes == 1
