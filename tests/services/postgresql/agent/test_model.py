"""Random failures and administrators' mistakes never make the agent lose an acknowledged commit."""

from pathlib import Path
from random import Random

import pytest

from pcsx.services.postgresql.agent import candidate, election, rules
from pcsx.services.postgresql.agent.cluster import FORCE, REBUILD
from pcsx.services.postgresql.agent.evidence import REACHED, DataEvidence
from tests.services.postgresql.agent.fakes import SYSTEM, WalRecord, World, without_waits  # noqa: F401

STEPS = 120


class Scenario:
    """One seeded run. The agent's real roles act on fake servers."""

    def __init__(self, place: Path, seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
        self.chance = Random(seed)
        self.monkeypatch = monkeypatch
        monkeypatch.delenv("OCF_RESKEY_synchronous_count", raising=False)
        mode = self.chance.choice(("sync", "sync", "strict", "async"))
        self.world = World(place / str(seed), self.chance.randint(2, 4), mode)
        self.acknowledged: set[WalRecord] = set()
        """Each commit that any primary has acknowledged. The agent destroys no last copy."""
        self.promised: set[WalRecord] = set()
        """Those that every later primary must have, unless an administrator forces it."""
        self.by_hand: set[str] = set()
        self.restored_over: dict[str, int] = {}
        """How much WAL each server had before its data directory was last restored."""
        self.backups = {node: list(server.wal) for node, server in self.world.servers.items()}
        self.saved_record = self.world.record

    def run(self) -> None:
        weights = {
            self.write: 8,
            self.monitor: 8,
            self.fail_over: 8,
            self.crash: 2,
            self.start: 4,
            self.world_settles: 2,
            self.force: 1,
            self.decide: 1,
            self.act_by_hand: 1,
            self.restore: 2,
            self.set_count: 1,
            self.lag: 2,
            self.rebuild_cluster: 1,
        }
        for step in self.chance.choices(list(weights), list(weights.values()), k=STEPS):
            step(self.chance.choice(sorted(self.world.servers)))
            assert self.acknowledged <= self.surviving(), "the last copy of a commit is lost"

    def surviving(self) -> set[WalRecord]:
        servers = self.world.servers.values()
        return {record for server in servers for record in (*server.wal, *server.saved)}

    def write(self, _: str) -> None:
        world = self.world
        for node in [node for node, server in world.servers.items() if server.is_primary]:
            receivers = [other for other in world.servers if self.chance.random() < 0.6]
            commit = world.commit(node, *receivers)
            setting = world[node].setting
            self.excuse_hidden_rollback(node)
            holders = [n for n in setting.nodes & set(world.servers) if commit in world[n].wal]
            if not setting.nodes or len(holders) >= setting.quorum:
                self.acknowledged.add(commit)
                if node not in self.by_hand and world.mode != "async":
                    self.promised.add(commit)

    def monitor(self, node: str) -> None:
        if self.world[node].is_running:
            self.world.monitor(node)

    def world_settles(self, _: str) -> None:
        self.world.settle()

    def lag(self, node: str) -> None:
        self.world[node].is_cut_off = self.chance.random() < 0.3

    def crash(self, node: str) -> None:
        self.world.stop(self.chance.choice((node, self.world.record.primary)))

    def start(self, node: str) -> None:
        if not self.world[node].is_running:
            self.world.start(node)

    def fail_over(self, node: str) -> None:
        server = self.world[node]
        if server.is_running and server.is_standby and self.world.promote(node):
            self.by_hand.discard(node)
            last = self.world.promotions[-1:]
            if [(entry.timeline, entry.basis) for entry in last] == [(server.timeline, "forced")]:
                self.promised &= set(server.wal)
            assert self.promised <= set(server.wal), "a commit is lost by a promotion"

    def force(self, node: str) -> None:
        self.monitor(node)
        self.world.requests[node, FORCE] = self.world.previews.get(node) or "yes"

    def decide(self, node: str) -> None:
        if self.world[node].kept:
            self.world.requests[node, REBUILD] = f"rewind {self.world.record.timeline}"

    def act_by_hand(self, node: str) -> None:
        server = self.world[node]
        if server.is_primary:
            return
        self.by_hand.add(node)
        if server.is_running:
            server.begin_timeline(server.timeline + 1)
        else:
            self.world.start_by_hand(node)
            self.excuse_hidden_rollback(node)

    def excuse_hidden_rollback(self, node: str) -> None:
        """Forget the commits that a restore destroyed, if the agent has no way to notice.

        That is so once a server that was started by hand has written as much WAL as it had before.
        """
        if node in self.by_hand and len(self.world[node].wal) == self.restored_over.get(node):
            self.promised &= self.surviving()

    def restore(self, node: str) -> None:
        """Put an older data directory back, or take a backup."""
        server = self.world[node]
        if self.chance.random() < 0.3:
            self.backups[node] = list(server.wal)
            return
        # The agent can only notice the loss of what its monitors have seen.
        self.monitor(node)
        if DataEvidence(server).point(REACHED, SYSTEM) != server.standing().position:
            return
        if server.wal[: len(self.backups[node])] == self.backups[node]:
            self.restored_over[node] = len(server.wal)
            server.wal = list(self.backups[node])
            server.is_running = False
            server.is_standby = True
            self.acknowledged &= self.surviving()

    def rebuild_cluster(self, _: str) -> None:
        """Lose the cluster but not the data, and restore its configuration; or take a backup."""
        world = self.world
        if self.chance.random() < 0.5:
            self.saved_record = world.record
            return
        # After a forced promotion, only the lost record said which of two histories counts.
        if any(promotion.basis == "forced" for promotion in world.promotions):
            return
        world.stop(*world.servers)
        world.record = world.restored = self.saved_record
        world.requests = {}
        world.quorum = (None, 1)

    def set_count(self, _: str) -> None:
        self.monkeypatch.setenv("OCF_RESKEY_synchronous_count", self.chance.choice("12"))


def search(place: Path, monkeypatch: pytest.MonkeyPatch, seeds: range) -> None:
    for seed in seeds:
        try:
            Scenario(place, seed, monkeypatch).run()
        except AssertionError as error:
            error.add_note(f"seed {seed}")
            raise


def test_no_acknowledged_commit_is_lost(tmp_path, monkeypatch):
    search(tmp_path, monkeypatch, range(15))


@pytest.mark.slow
def test_no_acknowledged_commit_is_lost_with_many_seeds(tmp_path, monkeypatch):
    search(tmp_path, monkeypatch, range(15, 600))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("owner", "name", "fault"),
    [
        (rules, "has_all_commits", lambda *_: True),
        (candidate.PromotionCandidate, "catch_up", lambda *_: None),
        (election, "judge_primary", lambda *_: election.REPAIR),
        (election, "is_rolled_back", lambda *_: False),
        (election, "_is_trusted", lambda *_: True),
    ],
)
def test_model_catches_a_weaker_rule(tmp_path, monkeypatch, owner, name, fault):
    monkeypatch.setattr(owner, name, fault)
    with pytest.raises(AssertionError, match="is lost"):
        search(tmp_path, monkeypatch, range(1500))
