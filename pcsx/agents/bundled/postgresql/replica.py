"""A replica: it follows the primary, is rebuilt if it cannot, and knows if it may be promoted."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from . import rules
from .cluster import Cluster
from .parameters import ActionFailed
from .peers import PeerServers
from .rebuild import Rebuild
from .rules import DatabaseRecord, Standing
from .server import LocalServer, literal, wait

SCORE: Final = 100
SCORE_OF_LAST_PRIMARY: Final = 200
SCORE_FORCED: Final = 500
ROOM_TO_PROMOTE: Final = 32 << 20
"""The bytes for two new files of the log. A promotion that fails makes the others wait for it."""

Report = tuple[int | None, str]
"""A promotion score, or None if the server must not be promoted, and a line of health."""

_RECEIVER: Final = """
-- On a former primary, these slots would keep the log for nobody.
DO $$BEGIN PERFORM pg_drop_replication_slot(slot_name) FROM pg_replication_slots
WHERE slot_name LIKE 'pcsx\\_%' AND NOT active; END$$;
SELECT sender_host, received_tli, greatest(0, latest_end_lsn - pg_last_wal_replay_lsn())
FROM pg_stat_wal_receiver WHERE status = 'streaming'"""
_RENEW_SLOT: Final = (
    "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots "
    "WHERE slot_name = {slot} AND wal_status = 'lost'",
    "SELECT pg_create_physical_replication_slot({slot}, true) "
    "WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = {slot})",
)
_OLDEST_FILE: Final = (
    "SELECT '00000000' || min(substr(name, 9)), pg_size_bytes(current_setting('wal_segment_size')) "
    "FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'"
)


class Candidacy(NamedTuple):
    """The servers that this replica has reached, and any obstacle to its promotion."""

    seen: dict[str, Standing]
    obstacle: str = ""


class ReplicaRole:
    """The work of this node while it is not the primary."""

    def __init__(
        self, server: LocalServer, cluster: Cluster, peers: PeerServers, rebuild: Rebuild
    ) -> None:
        self._server, self._cluster, self._peers, self._rebuild = server, cluster, peers, rebuild
        self._me = server.parameters.node

    def look(self, *, may_act: bool = True) -> Report:
        """Return score and health. If it *may_act*, make the server follow the primary."""
        score, health = self._look(may_act=may_act)
        if score is not None and (free := self._server.free_for_log()) < ROOM_TO_PROMOTE:
            return None, f"warning: has only {free >> 20} MB free for its log, so is not promoted"
        return score, health

    def _look(self, *, may_act: bool) -> Report:
        if self._rebuild.is_running():
            return None, self._rebuild.progress()
        if self._server.is_open():
            self._server.unmark("copied")
        record = self._cluster.record()
        if streaming := self._streaming(record):
            return streaming
        primary = record.primary if record is not None and may_act else self._me
        if primary != self._me and (report := self.follow(primary)):
            return report
        if not self._server.postmaster() and record is not None and record.primary == self._me:
            return None, (
                "warning: was the primary, and is empty. If no node has the data and you want a "
                f"new database, disable the resource and run: {self._cluster.forget}"
            )
        if not self._server.postmaster() and self._server.is_marked("damaged"):
            error = self._server.last_error()
            return None, f"warning: is damaged, and waits for a primary to copy from: {error}"
        if not self._server.postmaster():
            return None, self._rebuild.progress() or "empty, waits for a primary to copy from"
        if not self._server.is_open():
            return None, "replays its log"
        return self._without_primary(record)

    def give_up_if_damaged(self) -> bool:
        """Mark the server for a new copy if damaged data has ended it; return whether it is."""
        server, record = self._server, self._cluster.record()
        if record is None or record.primary == self._me or server.is_marked("copied"):
            return False
        if rules.is_damage(server.last_error()):
            server.mark("damaged")
        return server.is_marked("damaged")

    def _streaming(self, record: DatabaseRecord | None) -> Report | None:
        if record is None or record.primary == self._me or not self._server.is_open():
            return None
        for host, timeline, behind in self._server.sql(_RECEIVER):
            if host == self._cluster.addresses.get(record.primary):
                return SCORE, f"replica, timeline {timeline}, {rules.lag_text(int(behind))}"
        return None

    def connect_to(self, primary: str) -> None:
        """Have the server ask *primary* for the log; it refuses a log that does not fit its own."""
        self._server.configure(source=self._peers.source(primary), has_slot=True)

    def follow(self, primary: str) -> Report | None:
        """Follow *primary*, after a rebuild if that is needed; return None if it is not there."""
        server, is_open = self._server, self._server.is_open()
        seen = self._peers.survey([primary, *([self._me] if is_open else [])])
        source, own = seen.get(primary), seen.get(self._me)
        if source is None or not source.is_primary:
            return None
        if own is not None and own.system != source.system:
            return None, f"warning: {primary} runs another database; {server.data} is left as it is"
        try:
            slot = literal(rules.slot_of(self._me))
            commands = (*(each.format(slot=slot) for each in _RENEW_SLOT), _OLDEST_FILE)
            oldest, segment_bytes = self._peers.ask(primary, *commands)[-1]
            is_behind_fork = own is None or own.timeline == source.timeline
            forks = {} if is_behind_fork else self._peers.forks(primary, source)
        except ActionFailed as trouble:
            return None, f"warning: cannot follow {primary}: {trouble}"
        has_forked = own is not None and not rules.can_follow(own, source, forks)
        if own is not None:
            is_cut_off = rules.is_log_gone(own, oldest, int(segment_bytes))
        else:  # a server that cannot open answers no question
            is_cut_off = not is_open and rules.is_dead_end(server.last_lines()[-8:])
        if has_forked or is_cut_off or not server.has_data() or self._rebuild.progress():
            self._rebuild.begin(primary, source.timeline, may_rewind=has_forked)
            return None, self._rebuild.progress()
        self.connect_to(primary)
        if own is None:
            return None, f"replays the log of {primary}"
        record = DatabaseRecord(source.system, primary)
        if wait(lambda: self._streaming(record), 1) and (report := self._streaming(record)):
            return report
        if not own.is_settled:
            return None, "replays its log"
        return None, f"warning: does not replicate from {primary}: {server.last_error()}"

    def _without_primary(self, record: DatabaseRecord | None) -> Report:
        seen, obstacle = self.candidacy(record)
        if obstacle and self._cluster.is_forced() and not _primaries(seen):
            return SCORE_FORCED, "warning: is to be promoted by force"
        if obstacle:
            return None, f"warning: {obstacle}"
        assert record is not None
        if record.primary == self._me:
            return SCORE_OF_LAST_PRIMARY, "replica, ready to be promoted"
        if (fault := self._peers.faults.get(record.primary, "")) and "FATAL" in fault:
            return SCORE, f"warning: {record.primary} refuses the replication: {fault}"
        return SCORE, f"warning: does not replicate: no primary answers on {record.primary}"

    def candidacy(self, record: DatabaseRecord | None) -> Candidacy:
        """Ask all servers, and return whether this one could get every acknowledged commit."""

        def settled(found: Mapping[str, Standing]) -> dict[str, Standing]:
            system = (
                record.system if record else found[self._me].system if self._me in found else ""
            )
            return {n: one for n, one in found.items() if one.is_settled and one.system == system}

        def is_enough(found: Mapping[str, Standing]) -> bool:
            # Without synchronous replicas, each further answer may save commits.
            if record is None or record.is_async:
                return record is not None and set(self._cluster.addresses) - set(found) <= {
                    record.primary
                }
            return rules.is_certain(record, settled(found))

        seen = settled(self._peers.survey([self._me, *self._cluster.addresses], is_enough))
        force = f"pcsx node attribute {self._me} {self._cluster.force}=yes"
        if primaries := _primaries(seen):
            return Candidacy(seen, f"{primaries[0]} is a primary, but the cluster's record differs")
        if self._me not in seen:
            return Candidacy(seen, "has not replayed its log yet")
        if record is None:
            text = "the cluster has no record of this database. If this node has the newest data"
            return Candidacy(seen, f"{text}: {force}")
        if not rules.is_certain(record, seen):
            return Candidacy(
                seen,
                f"waits for {rules.awaited(record, seen)}, where acknowledged commits may be that "
                f"are not here. To lose those and go on: {force}",
            )
        best = rules.newest(seen, self._me)
        own, source = seen[self._me], seen[best]
        forks = self._peers.forks(best, source) if own.timeline != source.timeline else {}
        if not rules.can_follow(own, source, forks):
            return Candidacy(seen, f"must be rewound once a primary runs; {best} is newer")
        return Candidacy(seen)


def _primaries(seen: Mapping[str, Standing]) -> list[str]:
    return sorted(node for node, standing in seen.items() if standing.is_primary)
