"""The replica role: follow the primary, rebuild if necessary, and compute the promotion score.

The *record* is the cluster property that lists the primary, its timeline and its synchronous
standbys (see `rules.py`). A server is *unordered* if it has run as a primary without being promoted
by the cluster. A score of None means that the replica must not be promoted.
"""

import contextlib
import os
import time
from typing import Final, NamedTuple

from pcsx.common.health import AgentHealth, Condition, format_offset, warning
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.files import read, write
from pcsx.services.ocf.tls import wants_tls
from pcsx.system.polling import wait_until

from . import election, rules
from .archive import ARCHIVE_SLOT, WalArchive
from .candidate import PromotionCandidate
from .cluster import FORCE, REBUILD, Cluster
from .divergence import KEEP, MANUAL, SAVE, Divergence, judge_divergence
from .evidence import ACKNOWLEDGED, REACHED, UNKNOWN_LSN, DataEvidence
from .health import EXCLUDED, Report, age_of, check_peers
from .lag import is_beyond_limit
from .peers import TLS_OPTIONS, PeerServers
from .policy import read_policy
from .rebuild import Rebuild, Rewind
from .recovery import EXITED, StandbyRecovery
from .rules import DatabaseRecord, WalPosition
from .server import LOCKED, LocalServer, literal
from .wal import WalPoint, streamed_segment

SCORE_PAUSED: Final = 10
SCORE_LAGGING: Final = 50
SCORE: Final = 100
SCORE_OF_DEMOTED: Final = 150
"""The former primary, after the promotion of its successor has failed."""
SCORE_OF_LAST_PRIMARY: Final = 200
SCORE_FORCED: Final = 500
LAGGING_BYTES: Final = 256 << 20
"""A promotion replays all WAL first, so a replica with more than this left gets a lower score."""
PROMOTION_SPACE_BYTES: Final = 32 << 20
"""Free space for two new WAL segments. A promotion that fails would delay the failover."""
OFFLINE_GRACE_S: Final = 0.2
"""How long to wait for a primary whose node is offline. A failover waits for running monitors."""
STALLED_S: Final = 10
"""Replay that has WAL left and does not advance for this long is reported as stalled."""
BARRED_S: Final = 60
"""How long after a failed promotion this server leaves the role to others."""

_FAILED_MARKER: Final = "promotion-failed"
_BARRED: Final = warning("its last promotion failed")
_DELAYED: Final = AgentHealth("replay is delayed on purpose", replica={"serves": True})
_STALLED: Final = warning("WAL replay is stalled").having(Condition.REPLAY_STALLED)
_BEYOND_LIMIT: Final = warning(
    "it is further behind than maximum_lag_on_failover allows"
).with_replica({"is_current": False})
_CUT_OFF: Final = AgentHealth(replica={"is_current": None})
_REPLAYING: Final = AgentHealth("is replaying its WAL")
_REPLAY_MARKER: Final = "replay-waiting"
"""The marker file of a replica that has WAL left to replay. It holds the replayed position."""
_RECEIVER_QUERY: Final = f"""
-- On a former primary, these slots would keep the WAL for nobody.
SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots
WHERE slot_name LIKE 'pcsx\\_%' AND slot_name <> '{ARCHIVE_SLOT}' AND NOT active \\g /dev/null
SELECT sender_host, received_tli, pg_last_wal_replay_lsn(),
    greatest(0, latest_end_lsn - pg_last_wal_replay_lsn()),
    greatest(0, extract(epoch FROM now() - pg_last_xact_replay_timestamp()))::bigint,
    pg_is_wal_replay_paused(), current_setting('archive_mode')
FROM pg_stat_wal_receiver WHERE status = 'streaming'
-- A walreceiver that hangs still says that it streams.
AND (current_setting('wal_receiver_timeout') = '0'
    OR now() - last_msg_receipt_time < 2 * current_setting('wal_receiver_timeout')::interval)"""
_IS_REPLAY_PENDING: Final = (
    "SELECT pg_is_wal_replay_paused() OR pg_last_wal_replay_lsn() < pg_last_wal_receive_lsn()"
)
_END_TRANSACTIONS: Final = """
SELECT pg_terminate_backend(pid) FROM pg_stat_activity
WHERE backend_type = 'client backend' AND xact_start IS NOT NULL AND pid <> pg_backend_pid()
AND pg_last_wal_replay_lsn() < pg_last_wal_receive_lsn()"""
_RENEW_SLOT: Final = (
    "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots "
    "WHERE slot_name = {slot} AND wal_status = 'lost'",
    "SELECT pg_create_physical_replication_slot({slot}, true) "
    "WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = {slot})",
    "SELECT active FROM pg_replication_slots WHERE slot_name = {slot}",
)


class _Receiver(NamedTuple):
    """The state of a standby that streams from the primary."""

    timeline: int
    replayed: int
    behind_bytes: int
    behind_s: int
    is_paused: bool
    archive_mode: str


class ReplicaRole:
    """What the agent does while this node is not the primary."""

    def __init__(
        self, server: LocalServer, cluster: Cluster, peers: PeerServers, rebuild: Rebuild
    ) -> None:
        self._server = server
        self._cluster = cluster
        self._peers = peers
        self._rebuild = rebuild
        self._me = server.parameters.node
        self._evidence = DataEvidence(server)
        self._recovery = StandbyRecovery(server)
        self._preview = ""

    def check(self, *, may_act: bool = True) -> Report:
        """Return score and health. With *may_act*, also make the server follow the primary."""
        self._preview = ""
        score, health = self._check(may_act=may_act)
        self._cluster.publish_preview(self._preview)
        if (score is not None or self._preview) and self._me in read_policy().nofailover:
            return None, health.plus(EXCLUDED)
        if score is not None and (free := self._server.free_wal_bytes()) < PROMOTION_SPACE_BYTES:
            space = f"{free >> 20} MB free"
            health = warning(f"has only {space} for its WAL, so it cannot be promoted")
            return None, health.having(Condition.LOW_SPACE)
        return score, health

    def note_failed_promotion(self) -> None:
        """Remember the failure. Otherwise a constraint would repeat the switchover at once."""
        with contextlib.suppress(OSError):
            write(f"{self._server.state_dir}/{_FAILED_MARKER}", "")

    def _is_barred(self) -> bool:
        return age_of(f"{self._server.state_dir}/{_FAILED_MARKER}") < BARRED_S

    def _is_delayed(self) -> bool:
        """Return whether replay is waiting because of `recovery_min_apply_delay`."""
        return self._server.startup_wait() == "RecoveryApplyDelay"

    def _check(self, *, may_act: bool) -> Report:
        if self._rebuild.is_running():
            return None, self._rebuild.progress()
        if self._server.is_open():
            self._server.unmark("copied")

        record = self._cluster.record()
        if record is not None and record.primary != self._me:
            if may_act and self._server.is_marked(LOCKED):
                self.connect_to(record.primary)  # only the primary's WAL can release the lock
            # A standby also streams an older timeline, up to a fork point that it cannot pass.
            receiver = self._read_receiver(record.primary, record.timeline)
            request = self._take_request(record, is_streaming=bool(receiver)) if may_act else ""
            # The WAL of an unordered server must be compared first, even if it seems to be
            # streaming.
            if receiver and request != "copy" and not self._evidence.is_unordered():
                score, health = self._describe(record, receiver, may_act=may_act)
                if may_act:
                    health = health.plus(self._apply_encryption(record.primary))
                return score, health
            if may_act and (report := self.follow(record, request)):
                return report

        if report := self._check_without_server(record):
            return report

        if self._server.is_open():
            try:
                return self._check_without_primary(record)
            except ActionFailed:
                # Only a primary can end a transaction that held a catalog lock when it crashed.
                if not (self._server.is_marked(LOCKED) and self._recovery.has_read_all_wal()):
                    raise
        elif not self._recovery.is_waiting_for_snapshot():
            return None, _REPLAYING

        if may_act and self._is_last_primary(record):
            # Otherwise no server might ever accept connections after all nodes have lost power.
            self._rebuild.begin_crash_recovery()
            return None, self._rebuild.progress(_REPLAYING.text)
        return None, warning(
            "has replayed its WAL, but cannot accept connections until a primary is running"
        )

    def _check_without_server(self, record: DatabaseRecord | None) -> Report | None:
        """Say what this node is waiting for, or return None if its server is running."""
        if not self._server.postmaster() and record is not None and record.primary == self._me:
            return None, warning(
                "was the primary, but its data directory is empty. If no node has the "
                "data and you want to create a new database, disable the resource and run: "
                f"{self._cluster.forget}"
            )

        is_empty = record is None and not self._server.postmaster() and self._server.is_blank()
        if is_empty and self._me == self._server.parameters.first:
            return None, warning(
                "its data directory is empty, and the cluster has no record of a "
                "database. To create a new one, disable the resource and enable it again"
            )

        if not self._server.postmaster() and self._server.is_marked("damaged"):
            error = self._server.last_error()
            return None, warning(
                f"cannot replay its WAL, and is waiting for a primary to clone: {error}"
            )
        if not self._server.postmaster():
            return None, self._rebuild.progress("empty, waiting for a primary to clone")
        return None

    def _is_last_primary(self, record: DatabaseRecord | None) -> bool:
        """Return whether the recorded timeline is this server's, and has no successor."""
        if record is None or record.primary != self._me:
            return False
        # On an earlier timeline, its new WAL would conflict with that of that timeline's primary.
        timeline = self._server.control().get("Min recovery ending loc's timeline")
        with contextlib.suppress(ActionFailed):  # without quorum, nobody can be promoted anyway
            return timeline == str(record.timeline) and self._cluster.newest_record() == record
        return False

    def mark_if_corrupt(self, *, is_starting: bool = False) -> bool:
        """Mark the server for a base backup if it exited on corrupt data; return whether it is
        marked.
        """
        server = self._server
        record = self._cluster.record()
        if record is None or record.primary == self._me or server.is_marked("copied"):
            return False
        if self._recovery.has_replay_failed(is_starting=is_starting):
            # Without a primary there is nothing to copy, and a failover may need this server's WAL.
            source = self._peers.survey([record.primary]).get(record.primary)
            if source is not None and source.is_primary:
                server.mark("damaged")
        return server.is_marked("damaged")

    def _take_request(self, record: DatabaseRecord, *, is_streaming: bool) -> str:
        """Return `rewind` or `copy` if an administrator has requested it for this timeline."""
        with contextlib.suppress(ActionFailed, OSError):  # the next monitor tries again
            requests = self._cluster.requests()
            if is_streaming and (self._me, FORCE) in requests:
                self._cluster.clear_request(self._me, FORCE)  # a 0.3 primary does not clear it
            if (value := requests.get((self._me, REBUILD))) is None:
                return ""
            if value == f"copy {record.timeline}":
                return "copy"
            if value == f"rewind {record.timeline}" and not is_streaming:
                return "rewind"
            self._cluster.clear_request(self._me, REBUILD)
        return ""

    # --- streaming --------------------------------------------------------------------------------

    def _read_receiver(self, primary: str, timeline_min: int = 0) -> _Receiver | None:
        if not self._server.is_open():
            return None
        for host, timeline, replayed, *lag, paused, archive_mode in self._server.sql(
            _RECEIVER_QUERY
        ):
            if host == self._cluster.addresses.get(primary) and int(timeline) >= timeline_min:
                behind_bytes, behind_s = map(int, lag)
                position = rules.lsn_of(replayed)
                return _Receiver(
                    int(timeline), position, behind_bytes, behind_s, paused == "t", archive_mode
                )
        return None

    def _describe(self, record: DatabaseRecord, receiver: _Receiver, *, may_act: bool) -> Report:
        position = WalPoint(receiver.timeline, receiver.replayed)
        reached = self._read_reached(record)
        self._cluster.offset = format_offset(receiver.replayed, is_primary=False)

        # A timeline that is not recorded may come from a manual promotion. If it counted as
        # reached, the next election would take it as proof that the record is out of date.
        if record.timeline == 0 or receiver.timeline <= record.timeline:
            self._evidence.advance(REACHED, record.system, position)

        lag = rules.describe_lag(
            receiver.behind_bytes,
            receiver.behind_s,
            is_stuck=receiver.is_paused or position == reached,
        )
        replay = AgentHealth()
        warnings = []
        score: int | None = SCORE_LAGGING if receiver.behind_bytes > LAGGING_BYTES else SCORE
        self._track_replay(receiver)

        # Each of these conditions lowers the score further than the one before.
        if receiver.is_paused:
            score = SCORE_PAUSED
            replay = warning("WAL replay is paused")
        elif self._is_stalled(receiver.replayed):
            score = SCORE_PAUSED
            replay = _DELAYED if self._is_delayed() else _STALLED
        if self._is_barred():
            score = None
            replay = replay.plus(_BARRED)
        if is_beyond_limit(self._server, self._cluster, record, position):
            score = None
            replay = replay.plus(_BEYOND_LIMIT)

        if position < reached:
            with contextlib.suppress(OSError):
                self._evidence.publish(record.system)
            warnings.append(
                "this replica is behind a WAL position that it had already reached, so it cannot "
                "be relied on for a failover yet"
            )

        standbys = record.replicas & set(self._cluster.addresses)
        warnings += check_peers(self._server, self._peers, standbys)
        if may_act:
            archive = WalArchive(self._server, self._peers)
            warnings += archive.maintain_replica(
                receiver.archive_mode, record.primary, record.system, receiver.timeline
            )
            self._evidence.note_following(record.system)

        summary = f"replica, timeline {receiver.timeline}, {lag}"
        if refusal := self._rebuild.refusal():
            return score, refusal.plus(warning(summary), replay, warning(*warnings))
        notes = map(AgentHealth, self._rebuild.notes())
        health = AgentHealth(summary).having(Condition.FOLLOWING)
        return score, health.plus(replay, warning(*warnings), *notes)

    def _read_reached(self, record: DatabaseRecord) -> WalPoint:
        """Return the WAL position that this replica must have before a failover relies on it."""
        if self._evidence.point(REACHED, record.system).lsn == UNKNOWN_LSN:
            # The primary has every commit that this node acknowledged before it was restored.
            source = self._peers.survey([record.primary]).get(record.primary)
            if source is not None and source.is_primary and record.timeline in (0, source.timeline):
                with contextlib.suppress(OSError):  # a full disk must not fail a monitor
                    self._evidence.require(record.system, source.position)
        return self._evidence.point(REACHED, record.system)

    def _track_replay(self, receiver: _Receiver) -> None:
        file = f"{self._server.state_dir}/{_REPLAY_MARKER}"
        if not receiver.behind_bytes:
            self._server.unmark(_REPLAY_MARKER, EXITED)
        elif read(file) != str(receiver.replayed):
            with contextlib.suppress(OSError):  # a full disk must not fail a monitor
                write(file, str(receiver.replayed))

    def _is_stalled(self, replayed: int) -> bool:
        file = f"{self._server.state_dir}/{_REPLAY_MARKER}"
        return read(file) == str(replayed) and age_of(file) > STALLED_S

    def is_replay_pending(self) -> bool:
        """Return whether replay is paused or has WAL left, as it rarely has at a promotion."""
        return self._server.sql(_IS_REPLAY_PENDING) != [["f"]]

    def unblock_replay(self) -> None:
        """Disconnect the clients whose transactions WAL replay may be waiting for.

        A promotion replays all WAL first. With `max_standby_streaming_delay = -1`, the database
        would be down until the last long query on this replica has finished.
        """
        with contextlib.suppress(ActionFailed):  # the promotion can still succeed
            self._server.sql(_END_TRANSACTIONS)

    def _apply_encryption(self, primary: str) -> AgentHealth:
        """Make a streaming replica reconnect if the parameter `encryption` has changed."""
        if (TLS_OPTIONS in read(self._server.settings)) == wants_tls():
            return AgentHealth()

        # Until the primary accepts the new kind of connection, its commits need the old one.
        if primary not in self._peers.survey([primary]):
            fault = self._peers.faults.get(primary, "no response")
            return warning(f"cannot apply the new value of encryption yet ({fault})")

        self.connect_to(primary)
        return AgentHealth()

    def connect_to(self, primary: str) -> None:
        """Point the server at *primary*. PostgreSQL refuses a timeline that does not match."""
        # The walreceiver would overwrite WAL that PostgreSQL cannot tell from the primary's.
        if not self._evidence.is_unordered() and not self._rebuild.is_kept():
            self._server.configure(source=self._peers.source(primary), has_slot=True)

    # --- following a primary ----------------------------------------------------------------------

    def follow(self, record: DatabaseRecord, request: str = "") -> Report | None:
        """Follow the primary, rebuilding first if necessary. Return None if it is not running."""
        primary = record.primary
        is_open = self._server.is_open()
        source, own = self._survey_positions(primary, is_open=is_open)
        if source is None or not source.is_primary:
            return None
        if refusal := self._refuse_wrong_primary(record, own, source):
            return refusal

        try:
            slot = literal(rules.slot_of(self._me))
            rows = self._peers.ask(primary, *(command.format(slot=slot) for command in _RENEW_SLOT))
            is_slot_active = rows[-1:] == [["t"]]

            if request:
                # In this order, `--wait` cannot see the request cleared but the old health message.
                self._cluster.report(None, AgentHealth(f"preparing to follow {primary}"))
                self._cluster.clear_request(self._me, REBUILD)
            if request == "copy":
                self._rebuild.begin(primary, source, is_requested=True)
                return None, self._rebuild.progress()

            if own is not None:
                source = self._peers.with_forks(primary, source)
                own, is_assumed = self._with_own_forks(own, source)
                if divergence := self._find_divergence(primary, own, source, is_assumed=is_assumed):
                    return self._rejoin(primary, own, source, divergence, is_accepted=bool(request))
        except ActionFailed as error:
            return None, warning(f"cannot follow {primary}: {error}")

        if own is not None:
            is_wal_missing = rules.is_wal_gone(own, source)
        else:
            # This server cannot be asked, but its slot on the primary shows whether it streams.
            is_wal_missing = not is_open and self._recovery.is_at_dead_end(
                source.timeline, is_streaming=is_slot_active
            )
            if is_wal_missing and self._evidence.is_unordered():
                return None, warning(
                    "accepts no connections, so its WAL cannot be compared with the primary's. To "
                    f"reinitialize it and keep the old data, run: {self._cluster.command('reinit')}"
                )
        if is_wal_missing or not self._server.has_data() or self._rebuild.is_unfinished():
            self._rebuild.begin(primary, source)
            return None, self._rebuild.progress()

        if own is not None and own.is_settled:
            self._rebuild.release()
            if self._evidence.is_unordered():
                self._evidence.note_following(record.system)
        self.connect_to(primary)
        if own is None:
            return None, AgentHealth(f"is replaying WAL from {primary}")
        return self._await_streaming(record, own, source)

    def _survey_positions(
        self, primary: str, *, is_open: bool
    ) -> tuple[WalPosition | None, WalPosition | None]:
        """Return the positions of *primary* and, if it *is_open*, of this server."""
        grace_ends_s = time.monotonic() + OFFLINE_GRACE_S

        def is_primary_lost(*_: object) -> bool:
            return time.monotonic() >= grace_ends_s and self._cluster.is_offline(primary)

        nodes = [primary, self._me] if is_open else [primary]
        positions = self._peers.survey(nodes, is_primary_lost)
        source = positions.get(primary)
        own = positions.get(self._me)

        if source is not None and own is not None and own.replayed > source.end:
            # A standby that has just connected may have replayed more since the primary answered.
            source = self._peers.survey([primary]).get(primary)
        return source, own

    def _refuse_wrong_primary(
        self, record: DatabaseRecord, own: WalPosition | None, source: WalPosition
    ) -> Report | None:
        """Say why the server at *source* must not be followed, or return None if it may be."""
        primary = record.primary
        if own is not None and own.system != source.system:
            return None, warning(
                f"{primary} is running a different database; {self._server.data} is left untouched"
            )
        if source.system != record.system or record.timeline not in (0, source.timeline):
            # Never rewind to match a server that somebody has promoted or restored manually.
            return None, warning(f"is not following {primary}, which is on an unexpected timeline")
        return None

    def _await_streaming(
        self, record: DatabaseRecord, own: WalPosition, source: WalPosition
    ) -> Report:
        """Wait briefly for WAL to arrive. If none does, say why, or begin a rebuild."""
        server = self._server
        primary = record.primary
        if wait_until(lambda: self._read_receiver(primary), 1):
            receiver = self._read_receiver(primary)
            if receiver:
                return self._describe(record, receiver, may_act=True)

        if self._is_delayed():  # PostgreSQL reconnects only when it needs more WAL
            return None, _REPLAYING.plus(_DELAYED)
        if not own.is_settled:
            return None, _REPLAYING
        if server.sql("SELECT pg_is_wal_replay_paused()") == [["t"]]:
            return None, warning(f"WAL replay is paused, so it is not replicating from {primary}")

        if self._lacks_next_segment(primary, own, source):
            self._rebuild.begin(primary, source)
            return None, self._rebuild.progress()
        return None, warning(f"is not replicating from {primary}: {server.last_error()}")

    def _lacks_next_segment(self, primary: str, own: WalPosition, source: WalPosition) -> bool:
        """Return whether the *primary* is known to lack the file that it would have to stream."""
        name = streamed_segment(own.position, source.timeline, source.forks, source.segment_bytes)
        try:
            return own.end < source.end and not self._peers.read_file(
                primary, f"pg_wal/{name}", 0, 1
            )
        except ActionFailed:
            return False

    def _with_own_forks(self, own: WalPosition, source: WalPosition) -> tuple[WalPosition, bool]:
        """Return *own* with its history, and whether that is only assumed to be the primary's."""
        try:
            return self._peers.with_forks(self._me, own), False
        except ActionFailed:
            # A backup has no history files, and the archive lacks those from before it was set up.
            if os.path.exists(f"{self._server.data}/pg_wal/{own.timeline:08X}.history"):
                raise
        forks = {old: end for old, end in source.forks.items() if old < own.timeline}
        return own._replace(forks=forks), True

    def _find_divergence(
        self, primary: str, own: WalPosition, source: WalPosition, *, is_assumed: bool
    ) -> Divergence | None:
        """Return the WAL that this server has replayed and the primary lacks, or None."""
        common = rules.common_point(own, source)
        is_same = self._peers.compare_wal({self._me: own, primary: source}, common.lsn)
        is_unordered = self._evidence.is_unordered()
        if is_same is None:
            # Timelines identify the WAL only if the cluster promoted every server that wrote it.
            later = (p for p in self._cluster.promotions(own.system) if p.timeline > own.timeline)
            is_same = not (is_unordered or is_assumed or any(p.basis == MANUAL for p in later))

        if common == own.replay_position and is_same:
            return None

        # Positions mean nothing if the WAL before them differs, and a primary that is behind its
        # replica on their common timeline has lost WAL.
        has_other_history = (own.timeline, own.forks) != (source.timeline, source.forks)
        is_fork = common != own.replay_position and has_other_history
        promoted_to = self._evidence.promoted_to(own.system)
        return Divergence(
            common if is_fork and is_same else None,
            own.replay_position,
            is_unordered,
            self._evidence.point(ACKNOWLEDGED, own.system),
            own.timeline if promoted_to is None else promoted_to,
        )

    def _rejoin(
        self,
        primary: str,
        own: WalPosition,
        source: WalPosition,
        divergence: Divergence,
        *,
        is_accepted: bool,
    ) -> Report:
        """Rewind a diverged server if that is safe or was requested; otherwise keep its data."""
        if not own.is_settled and not is_accepted:
            return None, _REPLAYING  # the rest of its WAL may have commits
        if own.timeline >= source.timeline and not self._evidence.is_unordered():
            # A promotion compares positions, and would mistake this WAL for the most recent.
            self._evidence.note_unordered()
            self._evidence.publish(own.system)

        if own.timeline > source.timeline:
            self._cluster.note_stray_timeline(own.system, own.timeline)

        promotions = self._cluster.promotions(own.system)
        verdict = SAVE if is_accepted else judge_divergence(divergence, promotions)
        rewind = Rewind(own, divergence.common, verdict)
        if verdict == KEEP and (extra := self._rebuild.kept_reason(rewind, source)):
            preserved = Condition.DATA_PRESERVED
            if refusal := self._rebuild.refusal():
                return None, warning("its data has been preserved").having(preserved).plus(refusal)
            verb = "does" if divergence.common else "may"
            return None, warning(
                f"has {extra} that the primary {primary} {verb} not have, so its data has "
                "been preserved. To save its WAL and rewind it, run: "
                + self._cluster.command("rejoin")
            ).having(preserved)

        self._rebuild.begin(primary, source, rewind, is_requested=is_accepted)
        return None, self._rebuild.progress("is comparing its WAL with the primary's")

    # --- without a primary ------------------------------------------------------------------------

    def _check_without_primary(self, record: DatabaseRecord | None) -> Report:
        with contextlib.suppress(OSError):  # the standby may have been started without the agent
            self._evidence.publish(record.system if record else "")
        candidacy = PromotionCandidate(self._server, self._cluster, self._peers).evaluate(record)
        primary = candidacy.survey.seen.get(record.primary) if record else None
        if record is not None and primary is not None and primary.is_primary:
            return None, warning(f"is not replicating from {record.primary} yet")

        self._preview = candidacy.preview.text() if candidacy.preview else ""
        if candidacy.is_forced:
            return SCORE_FORCED, warning("a forced promotion is pending")
        if not candidacy.basis:
            return None, warning(candidacy.reason)

        assert record is not None
        seen = candidacy.survey.seen
        demoted = {node for node, wal in seen.items() if wal.promoted_to == wal.timeline}
        # The primary may still be committing. A failover may lose that, but a switchover must not.
        is_cut_off = candidacy.basis == election.ASYNC and not self._cluster.is_offline(
            record.primary
        )
        doubt = _CUT_OFF if is_cut_off else AgentHealth()

        if self._is_barred():
            # No score is low enough to outweigh the constraint of a switchover. So this server has
            # none, provided that a demoted primary can resume.
            can_resume = demoted - {self._me} - read_policy().nofailover
            score = None if can_resume else SCORE_PAUSED
            return score, _BARRED.plus(doubt)

        if record.primary == self._me:
            if election.is_rolled_back(record, self._me, candidacy.survey.seen[self._me]):
                return SCORE_LAGGING, warning("was the primary, but has less WAL than before")
            return SCORE_OF_LAST_PRIMARY, AgentHealth("replica, ready to be promoted")

        own = candidacy.survey.seen[self._me]
        # A promotion replays all WAL first, so any other replica is ready sooner.
        is_stalled = own.replayed < own.end and self._is_stalled(own.replayed)
        score = SCORE_PAUSED if is_stalled else SCORE
        if self._me in demoted and candidacy.assessment.source == self._me:
            score = SCORE_OF_DEMOTED

        health = warning(
            f"is not replicating, because no primary is responding on {record.primary}"
        )
        if "FATAL" in (fault := self._peers.faults.get(record.primary, "")):
            health = warning(f"{record.primary} is rejecting replication connections: {fault}")
        return score, health.plus(doubt)
