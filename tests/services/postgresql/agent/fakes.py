"""The PostgreSQL agent's real roles, on fake servers whose WAL is a list of numbered records."""

from itertools import count
from pathlib import Path
from types import SimpleNamespace
from typing import NamedTuple

import pytest

from pcsx.common.health import AgentHealth
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.files import read
from pcsx.services.postgresql.agent import candidate, primary, replica, rules, synchronous
from pcsx.services.postgresql.agent.divergence import KEEP
from pcsx.services.postgresql.agent.evidence import STATE_FILE, DataEvidence, parse_state
from pcsx.services.postgresql.agent.rules import NO_NODES, DatabaseRecord, SyncSetting, WalPosition
from pcsx.services.postgresql.agent.wal import ORIGIN, format_lsn, parse_point

SYSTEM = "7"
RECORD_BYTES = 9
"""Odd, so that hardly a record ends at a page boundary."""


class WalRecord(NamedTuple):
    timeline: int
    id: int
    is_commit: bool = False


class FakeServer:
    """One node's server. Its marks are real files."""

    def __init__(self, world: World, node: str) -> None:
        self.world = world
        self.node = node
        self.data = f"{world.place}/{node}"
        self.state_dir = f"{world.place}/{node}.pcsx"
        self.settings = f"{self.state_dir}/postgresql.conf"
        self.parameters = SimpleNamespace(node=node, mode=world.mode, timeout_s=1)
        self.configuration = SimpleNamespace(values=dict)
        Path(self.data, "pg_wal").mkdir(parents=True)
        Path(self.state_dir).mkdir()
        self.wal = [WalRecord(1, 0)]
        self.unreplayed = self.silent_surveys = 0
        self.is_running = self.is_standby = self.is_settled = True
        self.is_paused = self.is_cut_off = False
        self.source = ""
        self.setting = SyncSetting()
        self.next_timeline = 0
        self.saved: list[WalRecord] = []
        """The WAL that a rewind has saved, or that is in an old directory."""
        self.subscribers: list[str] = []
        self.wait_event = ""
        self.is_waiting = False
        """Whether it cannot open, because a transaction with many subtransactions has not ended."""
        self.kept = ""
        self.refusal = None
        self.score = None
        self.health = ""
        self.conditions = frozenset()
        self.note_start(by_agent=True)

    def record_report(self, score: int | None, health: AgentHealth) -> None:
        self.score = score
        self.health = health.line
        self.conditions = health.conditions
        self.replica_state = health.replica or {}

    @property
    def timeline(self) -> int:
        return self.wal[-1].timeline

    @property
    def is_primary(self) -> bool:
        return self.is_running and not self.is_standby

    def note_start(self, *, by_agent: bool) -> None:
        Path(self.data, "postmaster.opts").write_text(f'"--config-file={self.settings}"' * by_agent)

    def begin_timeline(self, timeline: int) -> None:
        self.wal.append(WalRecord(timeline, next(self.world.ids)))
        self.is_standby = False
        self.unreplayed = 0
        self.source = ""
        Path(self.data, "pg_wal", f"{timeline:08X}{0:016X}").touch()

    def is_streaming(self) -> bool:
        source = self.world.servers.get(self.source)
        if source is None or not (source.is_running and self.is_running and self.is_standby):
            return False
        return not self.is_cut_off and source.wal[: len(self.wal)] == self.wal

    def stream(self) -> None:
        if self.is_streaming():
            self.wal = list(self.world.servers[self.source].wal)

    def standing(self) -> WalPosition:
        state = parse_state(self.node, read(f"{self.data}/{STATE_FILE}"))
        end = len(self.wal) * RECORD_BYTES
        return WalPosition(
            SYSTEM,
            self.is_primary,
            self.timeline,
            end,
            end - self.unreplayed * RECORD_BYTES,
            self.is_settled,
            reached=parse_point(state.get("reached", "")),
            is_unordered=state.get("unordered") == "yes",
            promoted_to=int(state.get("promoted", 0)),
        )

    # --- what the roles call

    def postmaster(self) -> int:
        return int(self.is_running)

    def is_open(self) -> bool:
        return self.is_running and not self.is_waiting

    def startup_wait(self) -> str:
        return self.wait_event

    def control(self) -> dict[str, str]:
        return {"Min recovery ending loc's timeline": str(self.timeline)}

    def is_replica(self) -> bool:
        return self.is_standby

    def has_own_options(self) -> bool:
        return bool(read(f"{self.data}/postmaster.opts"))

    def has_data(self) -> bool:
        return True

    def free_wal_bytes(self) -> int:
        return 1 << 40

    def last_error(self) -> str:
        return "no error"

    def is_marked(self, name: str) -> bool:
        return name == "password-set" or Path(self.state_dir, name).exists()

    def mark(self, name: str, text: str = "") -> None:
        Path(self.state_dir, name).write_text(text)

    def unmark(self, *names: str) -> None:
        for name in names:
            Path(self.state_dir, name).unlink(missing_ok=True)

    def skip_timelines(self, timelines: range) -> None:
        self.next_timeline = timelines.stop

    def configure(self, *, source="", has_slot=False, replicas=NO_NODES, quorum=1) -> None:
        self.setting = SyncSetting(replicas, quorum if replicas else 1)
        self.source = source
        self.stream()

    def sql(self, text: str) -> list[list[str]]:
        end = format_lsn(len(self.wal) * RECORD_BYTES)
        file = f"{self.timeline:08X}"
        if "pg_promote" in text:
            self.begin_timeline(self.next_timeline)
        elif "pg_control_system" in text:
            senders = [
                ["t", node, "quorum" if node in self.setting.nodes else "async"]
                + [format_lsn(len(server.wal) * RECORD_BYTES)] * 2
                for node, server in self.world.servers.items()
                if server.source == self.node and server.is_streaming()
            ]
            return [
                [rules.setting_text(*self.setting), file, end, "on", "off", "0", SYSTEM],
                *senders,
                *(["f", name, "quorum", end, end] for name in self.subscribers),
            ]
        elif text == "SELECT pg_last_wal_receive_lsn()":
            return [[end]]
        elif "pg_walfile_name" in text:
            return [[file]]
        elif "pg_stat_wal_receiver" in text and self.is_streaming():
            replayed = format_lsn(self.standing().replayed)
            lag = [str(self.unreplayed * RECORD_BYTES), "40", "ft"[self.is_paused], "off"]
            return [[self.source, str(self.timeline), replayed, *lag]]
        return []


class FakePeers:
    def __init__(self, world: World, me: str) -> None:
        self._world = world
        self._me = me
        self.faults = {}
        self.silent = NO_NODES

    def source(self, node: str) -> str:
        return node

    def ask(self, node: str, *commands: str) -> list[list[str]]:
        return []

    def survey(self, nodes, is_enough=lambda *_: False) -> dict[str, WalPosition]:
        """Answer in the worst order: the own server first, and then the one with the least WAL."""
        servers = self._world.servers
        answers = {}
        self.faults = {}
        self.silent = NO_NODES
        for index, node in enumerate(
            order := sorted(nodes, key=lambda node: (node != self._me, len(servers[node].wal)))
        ):
            if servers[node].silent_surveys:
                servers[node].silent_surveys -= 1
                self.silent |= {node}
            elif servers[node].is_running and (self._me, node) not in self._world.refused:
                answers[node] = servers[node].standing()
            else:
                self.faults[node] = "Connection refused"
            if is_enough(answers, frozenset(order[index + 1 :])):
                break
        return answers

    def read_file(self, node: str, path: str, *_: int) -> bytes:
        return b"present"

    def with_forks(self, node: str, standing: WalPosition) -> WalPosition:
        wal = self._world.servers[node].wal
        ends = {record.timeline: (at + 1) * RECORD_BYTES for at, record in enumerate(wal)}
        return standing._replace(forks={t: end for t, end in ends.items() if t < standing.timeline})

    def compare_wal(self, standings, lsn: int) -> bool | None:
        if not self._world.can_compare_wal:
            return None
        at = lsn // RECORD_BYTES
        return len({tuple(self._world.servers[node].wal[at - 1 : at]) for node in standings}) == 1


class FakeCluster:
    force = "db-force"
    forget = "pcsx property unset db-record"

    def __init__(self, world: World, me: str, *, is_promotion: bool = False) -> None:
        self._world = world
        self._me = me
        self._is_promotion = is_promotion
        self.addresses = {node: node for node in world.servers if node != me}

    def record(self):
        return self._world.record

    newest_record = record

    def store(self, record, *, replacing) -> None:
        assert replacing == self._world.record, "the cluster would refuse this write"
        self._world.record = record

    def quorum(self, record) -> int:
        stored_for, quorum = self._world.quorum
        return quorum if stored_for == record else 1

    def store_quorum(self, record, quorum) -> None:
        self._world.quorum = (record, quorum)

    def stray_timeline(self, system) -> int:
        return self._world.stray_timeline

    def note_stray_timeline(self, system, timeline) -> None:
        self._world.stray_timeline = max(timeline, self._world.stray_timeline)

    def primary_position(self, record):
        return self._world.primary_position

    def store_primary_position(self, record, point) -> None:
        self._world.primary_position = point

    def nodes_to_verify(self, record):
        return frozenset(self._world.servers) if self._world.restored == record else NO_NODES

    def note_verified(self) -> None:
        self._world.restored = None

    def promotions(self, system):
        return self._world.promotions

    def add_promotion(self, system, promotion) -> None:
        self._world.promotions.append(promotion)

    def is_offline(self, node: str) -> bool:
        return not self._world[node].is_running

    def running_nodes(self):
        running = frozenset(node for node in self.addresses if self._world[node].is_running)
        return running if self._is_promotion else NO_NODES

    def requests(self):
        return dict(self._world.requests)

    def clear_request(self, node, request) -> None:
        del self._world.requests[node, request]

    def command(self, verb: str, node: str = "") -> str:
        return f"pcsx postgresql {verb} {node or self._me}"

    def previews(self):
        previews = self._world.previews.items()
        return {node: text for node, text in previews if text and self._world[node].is_running}

    def publish_preview(self, text: str) -> None:
        self._world.previews[self._me] = text

    def report(self, score, health) -> None:
        self._world[self._me].record_report(score, health)


class FakeRebuild:
    """Carries a verdict out at once."""

    def __init__(self, server: FakeServer) -> None:
        self._server = server

    def is_running(self) -> bool:
        return False

    is_unfinished = is_running

    def progress(self, default: str = "") -> AgentHealth:
        return AgentHealth(default)

    def refusal(self) -> AgentHealth | None:
        return self._server.refusal

    def notes(self) -> list[str]:
        return []

    def is_kept(self) -> bool:
        return bool(self._server.kept)

    def kept_reason(self, rewind, source) -> str:
        return "commits" if self._server.kept == rewind.key(source) else ""

    def release(self) -> None:
        self._server.kept = ""

    def begin_crash_recovery(self) -> None:
        self._server.is_waiting = False

    def begin(self, primary: str, source, rewind=None, *, is_requested=False) -> None:
        server = self._server
        is_rewind = rewind is not None and rewind.common is not None
        extra = server.wal[rewind.common.lsn // RECORD_BYTES :] if is_rewind else server.wal
        if rewind and rewind.verdict == KEEP and (not is_rewind or any(r.is_commit for r in extra)):
            server.kept = rewind.key(source)
            server.source = ""
            return
        server.saved += extra
        server.wal = list(server.world[primary].wal)
        server.kept = ""
        server.unreplayed = 0
        server.source = primary
        DataEvidence(server).forget()
        DataEvidence(server).publish(SYSTEM)


class World:
    """A cluster whose primary is `n1`, with all other nodes as its synchronous standbys."""

    def __init__(self, place: Path, size: int = 3, mode: str = "sync") -> None:
        self.place = place
        self.mode = mode
        self.ids = count(1)
        self.record = DatabaseRecord(SYSTEM, "n1", NO_NODES, mode == "async")
        self.quorum = (None, 1)
        self.promotions = []
        self.requests = {}
        self.previews = {}
        self.stray_timeline = 0
        self.primary_position = ORIGIN
        self.can_compare_wal = True
        self.restored: DatabaseRecord | None = None
        """The record that pcsx has taken from a backup."""
        self.refused: set[tuple[str, str]] = set()
        """The pairs of nodes of which the first cannot connect to the second."""
        self.servers = {f"n{n}": FakeServer(self, f"n{n}") for n in range(1, size + 1)}
        assert self.promote("n1")
        self.settle()

    def __getitem__(self, node: str) -> FakeServer:
        return self.servers[node]

    def _primary_role(self, node: str, **options) -> primary.PrimaryRole:
        cluster = FakeCluster(self, node, **options)
        return primary.PrimaryRole(self[node], cluster, FakePeers(self, node))

    def promote(self, node: str) -> bool:
        try:
            self[node].record_report(*self._primary_role(node, is_promotion=True).promote())
        except ActionFailed as error:
            self[node].health = str(error)
            return False
        return True

    def replica_role(self, node: str) -> replica.ReplicaRole:
        cluster = FakeCluster(self, node)
        peers = FakePeers(self, node)
        return replica.ReplicaRole(self[node], cluster, peers, FakeRebuild(self[node]))

    def monitor(self, node: str) -> str:
        """Run a monitor, and restart a primary that it rejects; return the line of health."""
        server = self[node]
        role = self.replica_role(node) if server.is_standby else self._primary_role(node)
        try:
            server.record_report(*role.check())
        except primary.UnorderedPrimary:
            self.start(node)
        return server.health

    def settle(self) -> None:
        for _ in range(2):
            for node in sorted(self.servers, key=lambda node: self[node].is_primary):
                if self[node].is_running:
                    self[node].stream()
                    self.monitor(node)

    def stop(self, *nodes: str) -> None:
        for node in nodes:
            self[node].is_running = False

    def shut_down(
        self, node: str, *receivers: str, state: str = "shut down", successors=NO_NODES
    ) -> None:
        """Demote and stop the primary *node*, whose shutdown checkpoint reaches *receivers*."""
        control = self[node].control() | {
            "Database cluster state": state,
            "Latest checkpoint location": f"0/{len(self[node].wal) * RECORD_BYTES:X}",
        }
        self[node].control = lambda: control
        self.commit(node, *receivers)
        self.stop(node)
        self._primary_role(node, is_promotion=True).protect_last_commits(self.record, successors)

    def start(self, *nodes: str) -> None:
        """Start servers as the agent does."""
        for server in map(self.servers.get, nodes):
            DataEvidence(server).inspect(self.record)
            server.note_start(by_agent=True)
            server.is_running = server.is_standby = True
            server.setting = SyncSetting()
            server.source = ""
            server.unreplayed = 0

    def start_by_hand(self, node: str) -> None:
        """Start a server with pg_ctl, as the primary that it was."""
        self[node].note_start(by_agent=False)
        self[node].is_running = True
        self[node].is_standby = False
        self[node].setting = SyncSetting()
        self[node].source = ""
        self[node].wal.append(WalRecord(self[node].timeline, next(self.ids)))

    def commit(self, node: str, *receivers: str) -> WalRecord:
        """Write a commit on *node*, and stream it to *receivers*."""
        self[node].wal.append(record := WalRecord(self[node].timeline, next(self.ids), True))
        for receiver in receivers:
            self[receiver].stream()
        return record

    def go_alone(self, node: str) -> None:
        """Cut the replicas off from the primary *node*, which then goes on without them."""
        for server in self.servers.values():
            server.source = ""
        self.monitor(node)
        assert not self.record.replicas


@pytest.fixture(autouse=True)
def without_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    """Have the roles look once where they would wait: nothing happens here in the meantime."""
    for module in (candidate, primary, replica, synchronous):
        monkeypatch.setattr(module, "wait_until", lambda holds, seconds: bool(holds()))
    monkeypatch.setattr(
        replica.StandbyRecovery, "is_waiting_for_snapshot", lambda self: self._server.is_waiting
    )
    monkeypatch.setattr(candidate, "REQUIRED_WAIT_S", -1)
    monkeypatch.setattr(candidate, "OPTIONAL_WAIT_S", -1)
    monkeypatch.setattr(primary, "RECONNECT_GRACE_S", 0)
    monkeypatch.setattr("pcsx.services.postgresql.agent.health.RECHECK_S", 0)
    monkeypatch.setattr(
        synchronous.SynchronousStandbys, "_has_checkpointer_reloaded", lambda *_: True
    )
