"""A leader commits only by an entry of its own term (docs/internals/ring.md, 6.22)."""

from pcsx.ring.log.state import Leading
from tests.ring.log.proposals_support import cut_off_leader


def test_entries_of_an_older_term_are_not_committed_when_a_quorum_has_them() -> None:
    world, leader = cut_off_leader(1)
    log = world.machine(leader).log
    committed = log.commit_index
    term = log.term
    for number in range(6):  # too large for one message, so they are acknowledged in parts
        world.propose(leader, b"%d" % number * 200_000)
    world.run(100)
    last_old = log.last_index
    follower, absent = sorted(set(world.sites) - {leader})
    world.crash(follower)
    world.crash(absent)
    world.run(20_000, lambda: not isinstance(log.role, Leading))
    world.cut = set()
    world.start(follower)
    commits = []

    def is_done() -> bool:
        if (
            isinstance(log.role, Leading)
            and committed < log.role.progress[follower].match <= last_old
        ):
            commits.append(log.commit_index)
        return log.commit_index > last_old

    world.run(60_000, is_done)
    assert log.term > term and log.commit_index > last_old
    assert commits and set(commits) == {committed}
