"""The primary role: promote the server, verify that it is legitimate, and report its health.

The *record* is the cluster property that lists the primary, its timeline and its synchronous
standbys (see `rules.py`). A promotion commits a new record before the server accepts writes, and
each monitor checks the server against it.
"""

import contextlib
import os
from collections.abc import Iterable, Iterator
from typing import Final

from pcsx.common.health import AgentHealth, critical, format_offset, warning
from pcsx.services.ocf.call import FAILED_PROMOTED, ActionFailed
from pcsx.services.ocf.files import write
from pcsx.system.polling import wait_until

from . import election, role, rules
from .archive import WalArchive
from .candidate import Candidacy, PromotionCandidate
from .cluster import FORCE, Cluster
from .divergence import MANUAL, Promotion
from .evidence import ACKNOWLEDGED, REACHED, DataEvidence
from .health import EXCLUDED, Report, age_of, check_peers
from .hooks import RestoreWatch, tolerating_exit
from .lag import track_lag
from .peers import PeerServers
from .policy import read_policy
from .rules import NO_NODES, DatabaseRecord, Nodes, SyncSetting
from .server import CREATED, LocalServer, literal
from .synchronous import Senders, SynchronousStandbys
from .wal import WalPoint
from .wal_commands import find_unused_timeline

SCORE: Final = 1000
RECONNECT_GRACE_S: Final = 15
"""How long after a promotion commits wait for replicas that have not connected yet."""
LAST_WAL_WAIT_S: Final = 3
"""How long after a shutdown a busy replica may take to confirm that it has all WAL."""
_CREATE_SLOT: Final = "SELECT pg_create_physical_replication_slot({}, true);\n"
_PROMOTE: Final = "SELECT pg_promote(false)"


class UnorderedPrimary(ActionFailed):
    """The server is running as a primary, but the cluster did not promote it."""


class PrimaryRole:
    """What the agent does to make this node the primary, and to keep it that."""

    def __init__(self, server: LocalServer, cluster: Cluster, peers: PeerServers) -> None:
        self._server = server
        self._cluster = cluster
        self._peers = peers
        self._parameters = server.parameters
        self._me = server.parameters.node
        self._evidence = DataEvidence(server)
        self._policy = read_policy()
        self._archive = WalArchive(server, peers)

    # --- promotion --------------------------------------------------------------------------------

    def promote(self) -> Report:
        """Fetch missing commits from other replicas, record the new primary, and promote it."""
        if self._me in self._policy.nofailover:
            self._cluster.report(None, AgentHealth("replica").plus(EXCLUDED))
            raise ActionFailed(f"{self._me} is listed in nofailover")
        candidate = PromotionCandidate(self._server, self._cluster, self._peers)
        previous = self._cluster.newest_record()
        candidacy = candidate.await_clearance(previous)
        candidate.catch_up(candidacy)  # or commits that only another replica confirmed are lost

        survey = candidacy.survey
        source = candidacy.survey.seen[candidacy.assessment.source]
        known = [*survey.seen.values(), *filter(None, survey.replaying.values())]
        stray = self._cluster.stray_timeline(source.system)
        timeline = max(rules.next_timeline(previous, known), stray + 1)
        timeline = find_unused_timeline(self._server, timeline)
        is_async = self._parameters.mode == "async"
        record = DatabaseRecord(source.system, self._me, NO_NODES, is_async, timeline)
        promotion = Promotion(timeline, source.replay_position, candidacy.basis)

        # Mark the WAL of a manual promotion, or an absent replica would later take it for its own.
        if source.is_unordered:
            self._cluster.add_promotion(record.system, promotion._replace(basis=MANUAL))

        if candidacy.is_forced:
            # Both must come first. Otherwise, after a crash, the force request would apply to the
            # next failover, or an earlier promotion would allow discarding the WAL that this one
            # abandons.
            self._cluster.add_promotion(record.system, promotion)
            self._expire_requests(None)

        self._cluster.store(record, replacing=previous)
        self._evidence.note_promotion(record.system, timeline)
        self._evidence.reset(record.system, source.replay_position)
        skipped = range(source.timeline + 1, timeline)
        request = self._begin_promotion(previous, candidacy, skipped)

        # PostgreSQL is promoting meanwhile. If this fails, diverged WAL is kept, which is safe.
        with contextlib.suppress(ActionFailed):
            if candidacy.basis in (election.SYNCHRONOUS, election.ASYNC):
                self._cluster.add_promotion(record.system, promotion)
            if survey.unverified:
                self._cluster.note_verified()
        self._expire_requests(None)
        self._cluster.publish_preview("")
        actual_timeline = self._await_promotion(request, skipped)

        # It differs if `restore_command` has found a history file with the planned number.
        if actual_timeline != timeline:
            self._evidence.note_promotion(record.system, actual_timeline)
            self._cluster.store(record._replace(timeline=actual_timeline), replacing=record)
        with contextlib.suppress(OSError):  # it is published again before it matters, as a standby
            self._evidence.publish(record.system)
        return SCORE, AgentHealth("primary")

    def _begin_promotion(
        self, previous: DatabaseRecord | None, candidacy: Candidacy, skipped: range
    ) -> str:
        """Ask the server to promote itself; return the request, which a restart would cancel."""
        server = self._server
        seen = candidacy.survey.seen
        source = seen[candidacy.assessment.source]
        followers = frozenset(
            node
            for node, wal in seen.items()
            if wal.timeline == source.timeline and not wal.is_unordered
        )
        # An empty database is cloned in seconds, so even its first commit waits for a replica. For
        # any other, that would block the clients until the end of `RECONNECT_GRACE_S`.
        if server.is_marked(CREATED):
            followers |= self._cluster.running_nodes()

        setting = self._choose_standbys(followers, NO_NODES, is_new=False)
        server.configure(replicas=setting.nodes, quorum=setting.quorum)
        server.unmark("password-set", CREATED)

        with contextlib.suppress(ActionFailed, OSError):  # the monitor reports what is unarchived
            former_primary = previous.primary if previous else ""
            self._archive.prepare_promotion(source.replay_position, former_primary)

        # Slots retain WAL for the former primary and replicas, which may be down for a long time.
        known = {*seen, *((previous.primary, *previous.replicas) if previous else ())} - {self._me}
        # If slots are short, the running replicas come first. The others create theirs later.
        nodes = sorted(known, key=lambda node: (node not in followers, node))
        slots = "".join(_CREATE_SLOT.format(literal(rules.slot_of(node))) for node in nodes)
        request = f"\\set ON_ERROR_STOP off\n{slots}\\set ON_ERROR_STOP on\n{_PROMOTE}"

        server.skip_timelines(skipped)
        with tolerating_exit(server):
            server.sql(request)
        return request

    def _await_promotion(self, request: str, skipped: range) -> int:
        """Wait until the server accepts writes; return its timeline."""
        server = self._server
        wal_file = ""

        # A request that arrives just after a reload finds the startup process about to sleep for
        # `wal_retrieve_retry_interval`, a second of downtime. Another reload wakes it.
        for delay_s in (0.03, 0.07, 0.15, 0.3):
            if wait_until(lambda: not server.is_replica(), delay_s):
                break
            server.reload()

        restore = RestoreWatch(server)

        def is_done() -> bool:
            nonlocal wal_file
            was_running = server.postmaster()  # if it exits later, the next call restarts it
            if restore.restart_if_stuck():
                server.skip_timelines(skipped)
                server.sql(request)
            elif not was_running:
                raise ActionFailed(f"PostgreSQL exited during its promotion: {server.last_error()}")
            if not server.is_replica():
                wal_file = server.sql(
                    "SELECT CASE WHEN pg_is_in_recovery() THEN '' "
                    "ELSE pg_walfile_name(pg_current_wal_lsn()) END"
                )[0][0]
            return bool(wal_file)

        if not wait_until(is_done, self._parameters.timeout_s):
            raise ActionFailed("the promotion did not finish in time")
        return int(wal_file[:8], 16)  # a WAL file's name begins with its timeline

    def _expire_requests(self, timeline: int | None) -> None:
        """Remove all force requests, and the rebuild requests that are not for *timeline*.

        A force request that outlived its outage would let a later failover lose commits without
        consent.
        """
        with contextlib.suppress(ActionFailed, OSError):  # the next monitor tries again
            for (node, request), value in self._cluster.requests().items():
                is_for_timeline = value.split()[1:] == [str(timeline)]  # as in `rewind 7`
                if request == FORCE or node == self._me or not is_for_timeline:
                    self._cluster.clear_request(node, request)

    # --- the running primary ----------------------------------------------------------------------

    def set_password(self) -> None:
        """Set the replication role's password to the configured one."""
        role.set_password(self._server)
        write(f"{self._server.state_dir}/password-set", "")

    def drop_senders(self, nodes: Iterable[str]) -> None:
        """Disconnect replicas that were stopped or fenced, without waiting for their timeout."""
        names = ",".join(map(literal, nodes))
        self._server.sql(
            "SELECT pg_terminate_backend(pid, 1000) FROM pg_stat_replication "
            f"WHERE application_name = ANY (ARRAY[{names}]::text[])"
        )

    def note_shutdown(self, system: str) -> None:
        """Note how far the server has archived, after it has stopped and before it is a standby."""
        if not self._evidence.is_unordered() and (timeline := self._evidence.promoted_to(system)):
            with contextlib.suppress(OSError):  # at worst, a warning about a gap remains
                self._archive.note_shutdown(system, timeline)

    def protect_last_commits(self, record: DatabaseRecord, successors: Nodes) -> None:
        """After a clean shutdown with `mode=async`, bar the replicas that have missed some WAL.

        Only the loss of the primary justifies losing commits. The record then lists who has them
        all, as with `mode=sync`, until the next promotion.
        """
        if not record.is_async or record.primary != self._me or self._evidence.is_unordered():
            return
        control = self._server.control()
        if control["Database cluster state"] != "shut down":
            return
        last = WalPoint(record.timeline, rules.lsn_of(control["Latest checkpoint location"]))
        # If the planned successor fails, the next plan may promote any other replica.
        candidates = successors | self._cluster.running_nodes()
        complete = set[str]()

        def has_arrived() -> bool:
            answers = self._peers.survey(sorted(candidates or self._cluster.addresses))
            complete.update(node for node, wal in answers.items() if wal.position > last)
            return bool(complete) and successors <= complete

        if wait_until(has_arrived, LAST_WAL_WAIT_S) and candidates <= complete:
            return
        if self._cluster.newest_record() == record:
            # List only one, because a promotion waits for all that are listed.
            preferred = (complete & successors) or complete
            replicas = frozenset(sorted(preferred)[:1])
            self._cluster.store(
                record._replace(replicas=replicas, is_async=False), replacing=record
            )

    def check(self, *, may_act: bool = True) -> Report:
        """Return score and health. With *may_act*, also update the synchronous standbys.

        Raise `UnorderedPrimary` if the cluster has not promoted this server.
        """
        if not self._server.has_own_options() or self._evidence.is_unordered():
            raise self._reject("was started as a primary outside of the cluster")
        senders = Senders(self._server, self._cluster.addresses)
        summary = f"primary, timeline {senders.timeline}"
        try:
            record = self._confirm_record(senders)
            if may_act:
                record = self._maintain(record, senders)
            else:  # a running primary confirms a restored record; a failover must not wait for it
                self._cluster.note_verified()
        except UnorderedPrimary:
            raise
        except (ActionFailed, OSError) as error:
            return SCORE, warning(summary, f"cannot record its replicas: {error}")
        return SCORE, self._describe(summary, record, senders, may_act=may_act)

    def _reject(self, reason: str) -> UnorderedPrimary:
        if os.path.isdir(self._server.state_dir):
            self._evidence.note_unordered()
        self._cluster.report(None, AgentHealth(reason, "critical"))
        return UnorderedPrimary(f"PostgreSQL {reason}", FAILED_PROMOTED)

    def _confirm_record(self, senders: Senders) -> DatabaseRecord:
        """Return the record, after verifying that it lists this server as the primary."""
        system = senders.system
        timeline = senders.timeline
        primary = election.RunningPrimary(
            self._me,
            system,
            timeline,
            was_promoted=self._evidence.promoted_to(system) == timeline,
            is_rolled_back=(timeline, senders.flushed) < self._evidence.point(REACHED, system),
        )

        # This node's copy of the record may be stale, so only the newest one can reject it.
        record = self._cluster.record()
        if election.judge_primary(record, primary) != election.ACCEPT:
            with contextlib.suppress(ActionFailed):  # without quorum, this node's copy decides
                record = self._cluster.newest_record()
        verdict = election.judge_primary(record, primary)

        if verdict == election.REJECT:
            if record is not None and record.system == system and timeline > record.timeline:
                # Otherwise a failover while this server is down would reuse its timeline number.
                with contextlib.suppress(ActionFailed):
                    self._cluster.note_stray_timeline(system, timeline)
            # If it wrote the record, it would win against the servers that have the commits.
            raise self._reject(
                f"is running as a primary on timeline {timeline} without being promoted by the "
                "cluster"
            )

        is_async = self._parameters.mode == "async"
        if record is None or verdict == election.REPAIR or record.is_async != is_async:
            previous = record
            record = DatabaseRecord(system, self._me, NO_NODES, is_async, timeline)
            self._cluster.store(record, replacing=previous)

        if not primary.was_promoted:  # by release 0.3, or as the initial primary
            self._evidence.note_promotion(system, timeline)
            self._evidence.publish(system)
        return record

    def _maintain(self, record: DatabaseRecord, senders: Senders) -> DatabaseRecord:
        """Do the primary's recurring work; return the record."""
        if not self._server.is_marked("password-set"):
            self.set_password()  # it may have changed while no primary was running

        # Do this before changing the standbys: no force request may remain once this node can have
        # the only copy of a commit.
        self._expire_requests(record.timeline)

        self._evidence.advance(
            REACHED, record.system, WalPoint(record.timeline, senders.record_end)
        )
        if record.is_async:
            track_lag(self._server, self._cluster, record, senders)
        else:
            acknowledged = WalPoint(record.timeline, senders.acknowledged)
            self._evidence.advance(ACKNOWLEDGED, record.system, acknowledged)

        is_new = age_of(f"{self._server.state_dir}/promoted") < RECONNECT_GRACE_S
        wanted = self._choose_standbys(
            frozenset(senders.ends), senders.setting.nodes, is_new=is_new
        )
        standbys = SynchronousStandbys(self._server, self._cluster)
        # PostgreSQL identifies standbys only by name. If another client uses a node's name, an
        # acknowledged commit may be on no replica, so the record must not promise that it is.
        setting = SyncSetting() if senders.impostors else senders.setting
        return standbys.adjust(record, setting, wanted)

    def _choose_standbys(self, streaming: Nodes, listed: Nodes, *, is_new: bool) -> SyncSetting:
        """Return the standbys for which commits should wait, in place of those *listed* now."""
        mode = self._parameters.mode
        count = self._policy.synchronous_count
        if mode == "async":
            return SyncSetting()

        # A new primary keeps waiting for the listed standbys, which may not have reconnected yet.
        eligible = frozenset(self._cluster.addresses) - self._policy.nosync
        awaited = listed & eligible if mode == "sync" and is_new else NO_NODES
        if awaited:
            count = min(count, len(awaited | (streaming & eligible)))

        may_degrade = mode == "sync" and not awaited
        return rules.choose_standbys(streaming, listed, eligible, count, may_degrade=may_degrade)

    def _describe(
        self, summary: str, record: DatabaseRecord, senders: Senders, *, may_act: bool
    ) -> AgentHealth:
        self._cluster.offset = format_offset(senders.flushed, is_primary=True)

        mode = self._parameters.mode
        count = self._policy.synchronous_count
        streaming = frozenset(senders.ends)
        synchronous = NO_NODES if mode == "async" else streaming - self._policy.nosync

        if mode == "strict" and len(synchronous) < count and not senders.impostors:
            shortfall = f"only {len(synchronous)} of {count} synchronous replicas are streaming"
            reason = shortfall if synchronous else "no synchronous replica is streaming"
            blocked = critical(summary, f"writes are blocked, because {reason}")
            return blocked.with_replica({"serves": False})

        if synchronous and record.replicas:
            summary += f", synchronous to {', '.join(sorted(synchronous))}"
            summary += f" (any {min(count, len(synchronous))})" if count > 1 else ""
        if mode == "async":
            summary += f", asynchronous to {', '.join(sorted(streaming)) or 'no replica'}"
        elif streaming - synchronous:
            summary += f"; not waiting for {', '.join(sorted(streaming - synchronous))}"

        warnings = list(self._find_risks(record, senders, synchronous))
        warnings += check_peers(self._server, self._peers, streaming)
        if may_act:
            warnings += self._archive.maintain_primary(
                senders.archive_mode, record.system, WalPoint(senders.timeline, senders.flushed)
            )
        return AgentHealth(summary).plus(warning(*warnings))

    def _find_risks(
        self, record: DatabaseRecord, senders: Senders, synchronous: Nodes
    ) -> Iterator[str]:
        """Yield the reasons why a failover would not happen now, or would lose commits."""
        count = self._policy.synchronous_count
        promotable = set(senders.ends) - self._policy.nofailover
        if not promotable and (record.is_async or senders.ends):
            yield "no replica can take over"
        if record.is_async:
            return
        if senders.commit in ("off", "local", "remote_write"):
            yield f"synchronous_commit is set to {senders.commit}, so a failover may lose commits"
        for name in senders.impostors:
            yield (
                f"the replication client {name} is acknowledging commits under the name of a "
                "node; change its application_name"
            )
        if not synchronous or not record.replicas:
            yield "no replica is guaranteed to have all commits"
        elif absent := sorted(record.replicas - set(senders.ends)):
            yield f"a failover would wait for {', '.join(absent)}"
        elif len(synchronous) < count:
            yield f"only {len(synchronous)} of {count} synchronous replicas are streaming"
