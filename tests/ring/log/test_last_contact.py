"""The latest time from which another node can count its quorum (docs/internals/watchdogs.md)."""

from datetime import UTC, datetime
from random import Random

from pcsx.ring.log.raft import Log
from pcsx.ring.messages import App, AppResp, PreVoteResp, Vote, VoteResp, decode
from pcsx.ring.outbox import Outbox
from pcsx.ring.port import HardState, Persist, Recovered, SendFrame, Snapshot
from pcsx.ring.transport.frames import Boot
from pcsx.values import Now
from tests.ring.world import config_of

TERM = 5
STARTED_MS = 1000
ELECTED_MS = 100_000
LOST = 3


def at(ms: int) -> Now:
    return Now(ms, datetime(2026, 1, 1, tzinfo=UTC))


class Node:
    """The log of node 1 of three, on a disk that writes at once."""

    def __init__(self) -> None:
        hard = HardState(term=TERM)
        recovered = Recovered(hard, Snapshot(1, TERM, config_of(3), b""), ())
        self.out = Outbox(hard)
        self.log = Log(1, Boot(1, 1), recovered, Random(1), self.out, lambda *_: None)
        self.log.begin(at(STARTED_MS))
        self.log.view_changed({id: Boot(1, id) for id in (1, 2, 3)}, at(STARTED_MS))

    def receive(self, sender: int, message, now_ms: int) -> list:
        """Handle *message*, and return the messages that are sent."""
        self.log.receive(sender, message, at(now_ms))
        sent = []
        while effects := self.out.take():
            for effect in effects:
                if isinstance(effect, SendFrame):
                    sent.append(decode(effect.frame.payload))
                elif isinstance(effect, Persist):
                    for durable in self.out.persisted(effect.ticket):
                        self.log.durable(durable, at(now_ms))
        return sent

    def hear_leader(self, now_ms: int, term: int = TERM) -> None:
        self.receive(LOST, App(term, 1, TERM, 1, 1, 0, (), ()), now_ms)

    def campaign(self) -> None:
        self.log.tick(at(ELECTED_MS))
        self.receive(2, PreVoteResp(TERM + 1, True, 0, 1), ELECTED_MS)

    def win(self, voter_leaderless_ms: int) -> None:
        self.receive(2, VoteResp(TERM + 1, True, voter_leaderless_ms, 1), ELECTED_MS)

    def vote(self, now_ms: int) -> VoteResp:
        (response,) = self.receive(2, Vote(TERM + 2, TERM + 1, 9, 0), now_ms)
        assert response.granted
        return response


def leader(*, own_contact_ms: int = 50_000, voter_leaderless_ms: int = 60_000) -> Node:
    node = Node()
    node.hear_leader(own_contact_ms)
    node.campaign()
    node.win(voter_leaderless_ms)
    return node


def test_only_a_leader_knows_the_last_contact():
    assert Node().log.last_contact_ms(LOST) is None


def test_new_leader_counts_from_its_own_last_contact_with_its_predecessor():
    assert leader(own_contact_ms=50_000).log.last_contact_ms(LOST) == 50_000


def test_new_leader_counts_from_a_later_contact_of_a_voter_whose_clock_may_be_fast():
    assert leader(voter_leaderless_ms=3000).log.last_contact_ms(LOST) == ELECTED_MS - 2970


def test_vote_without_a_leaderless_span_makes_the_election_the_last_contact():
    assert leader(voter_leaderless_ms=0).log.last_contact_ms(LOST) == ELECTED_MS


def test_each_stamp_that_reaches_the_leader_is_a_contact():
    node = leader()

    node.receive(LOST, VoteResp(TERM + 1, False, 500, 7), ELECTED_MS + 10)
    assert node.log.last_contact_ms(LOST) == ELECTED_MS + 10

    # A node that has lost its disk promises nothing, but its stamp is still echoed.
    node.receive(LOST, AppResp(TERM + 1, False, 0, 1, 0, 8), ELECTED_MS + 20)
    assert node.log.last_contact_ms(LOST) == ELECTED_MS + 20


def test_stamp_that_has_reached_the_candidate_is_a_contact():
    node = Node()
    node.campaign()
    node.receive(LOST, VoteResp(TERM + 1, False, 500, 7), ELECTED_MS)
    node.win(60_000)
    assert node.log.last_contact_ms(LOST) == ELECTED_MS


def test_restarted_voter_counts_from_its_start():
    assert Node().vote(STARTED_MS + 4000).leaderless_ms == 4000


def test_voter_counts_from_the_last_message_that_it_accepted_from_a_leader():
    node = Node()
    node.hear_leader(50_000)
    node.hear_leader(51_000, term=TERM - 1)
    assert node.vote(54_000).leaderless_ms == 4000


def test_former_leader_counts_from_when_it_stepped_down():
    node = leader()
    node.log.resign("for the test", at(ELECTED_MS + 500))
    node.out.take()
    assert node.vote(ELECTED_MS + 4500).leaderless_ms == 4000
