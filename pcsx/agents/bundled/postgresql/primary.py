"""The primary: its promotion, and the replicas for which its commits wait."""

from __future__ import annotations

import os
import time
from collections.abc import Iterable, Mapping
from typing import Final

from . import role, rules
from .cluster import Cluster
from .parameters import ActionFailed, write
from .peers import PeerServers
from .replica import Candidacy, ReplicaRole, Report
from .rules import NOBODY, DatabaseRecord, Nodes, Standing
from .server import LocalServer, literal, wait

SCORE: Final = 1000
CERTAIN_S: Final = 10
"""Longest wait of a promotion for the servers that it must see."""
FOLLOW_S: Final = 15
"""Time after a promotion in which commits wait for replicas that have not connected yet."""
PROOF_S: Final = 2
"""Longest wait of one monitor for each part of a proof."""

_STATE: Final = """
SELECT current_setting('synchronous_standby_names'), pg_walfile_name(pg_current_wal_lsn()),
    pg_current_wal_flush_lsn(), current_setting('synchronous_commit');
SELECT application_name, sync_state, flush_lsn FROM pg_stat_replication
WHERE state = 'streaming' AND flush_lsn IS NOT NULL OR sync_state <> 'async'"""


class Senders:
    """The primary's state at one moment, and that of the replicas that it sends to."""

    def __init__(self, server: LocalServer, nodes: Iterable[str]) -> None:
        (self.text, file, flushed, self.commit), *rows = server.sql(_STATE)
        self.setting = rules.setting_of(self.text)
        self.timeline, self.flushed = int(file[:8], 16), rules.lsn_of(flushed)
        self.counted = frozenset(name for name, state, _ in rows if state != "async")
        """The replicas whose word acknowledges a commit."""
        known = frozenset(nodes)
        self.ends = {name: rules.lsn_of(end) for name, _, end in rows if end and name in known}


class PrimaryRole:
    """The work of this node to become and to stay the primary."""

    def __init__(
        self, server: LocalServer, cluster: Cluster, peers: PeerServers, replica: ReplicaRole
    ) -> None:
        self._server, self._cluster, self._peers, self._replica = server, cluster, peers, replica
        self._parameters, self._me = server.parameters, server.parameters.node

    def promote(self) -> Report:
        """Fetch the commits that other replicas have, record the new primary, and open it."""
        server, mode = self._server, self._parameters.mode
        record = self._cluster.newest_record()
        seen, obstacle = self._wait_until_certain(record)
        if not obstacle:
            self._catch_up(seen)
        system, timeline = seen[self._me].system, rules.next_timeline(record, seen.values())
        self._cluster.store(DatabaseRecord(system, self._me, NOBODY, mode == "async", timeline))
        if obstacle:
            self._cluster.end_force()
        followers = frozenset(
            n for n, one in seen.items() if one.timeline == seen[self._me].timeline
        )
        replicas = NOBODY if mode == "async" else rules.wanted_replicas(
            followers - {self._me}, NOBODY, self._others(), may_be_alone=mode != "strict"
        )  # fmt: skip
        server.configure(replicas=replicas)
        write(f"{server.own}/promoted", "")
        server.unmark("password-set")
        # Slots keep the log for the former primary and replicas, which may be away for long.
        known = {*seen, *((record.primary, *record.replicas) if record else ())} - {self._me}
        slots = ",".join(literal(rules.slot_of(node)) for node in sorted(known))
        server.skip_timelines(range(seen[self._me].timeline + 1, timeline))
        server.sql(
            f"SELECT pg_create_physical_replication_slot(name, true) "
            f"FROM unnest(ARRAY[{slots}]::text[]) AS name "
            "WHERE name NOT IN (SELECT slot_name FROM pg_replication_slots);"
            "SELECT pg_promote(false)"
        )

        def is_done() -> bool:
            if not server.postmaster():
                raise ActionFailed(f"PostgreSQL ended in its promotion: {server.last_error()}")
            return not server.is_replica() and server.sql("SELECT pg_is_in_recovery()") == [["f"]]

        if not wait(is_done, self._parameters.timeout_s):
            raise ActionFailed("the promotion did not end in time")
        return SCORE, "primary"

    def _wait_until_certain(self, record: DatabaseRecord | None) -> Candidacy:
        """Return what was seen, with an obstacle only if an administrator has forced it."""
        until_s = time.monotonic() + CERTAIN_S
        while (found := self._replica.candidacy(record)).obstacle:
            is_possible = self._me in found.seen and not any(
                one.is_primary for one in found.seen.values()
            )
            if is_possible and self._cluster.is_forced():
                break
            if time.monotonic() > until_s:
                self._cluster.report(None, f"warning: {found.obstacle}")
                raise ActionFailed(found.obstacle)
            time.sleep(0.05)
        return found

    def _catch_up(self, seen: Mapping[str, Standing]) -> None:
        best = rules.newest(seen, self._me)
        if best == self._me:
            return
        self._server.configure(source=self._peers.source(best))

        def has_all() -> bool:
            own = self._peers.survey([self._me]).get(self._me)
            return (
                own is not None
                and rules.newest({best: seen[best], self._me: own}, self._me) != best
            )

        if not wait(has_all, self._parameters.timeout_s / 2):
            reason = f"cannot fetch the newest commits from {best}: {self._server.last_error()}"
            self._cluster.report(None, f"warning: {reason}")
            raise ActionFailed(reason)

    def _others(self) -> Nodes:
        return frozenset(self._cluster.addresses)

    def set_password(self) -> None:
        """Give the role of the replication the configured password."""
        role.set_password(self._server)
        write(f"{self._server.own}/password-set", "")

    def drop_senders(self, nodes: Iterable[str]) -> None:
        """End the connections of replicas that were stopped or fenced, without their timeout."""
        names = ",".join(map(literal, nodes))
        self._server.sql(
            "SELECT pg_terminate_backend(pid, 1000) FROM pg_stat_replication "
            f"WHERE application_name = ANY (ARRAY[{names}]::text[])"
        )

    def look(self, *, may_act: bool = True) -> Report:
        """Return score and health. If it *may_act*, make commits wait for the replicas that run."""
        senders = Senders(self._server, self._others())
        health = f"primary, timeline {senders.timeline}"
        if may_act and not self._server.is_marked("password-set"):
            self.set_password()  # it may have changed while no primary ran
        try:
            record = self._adjust(senders) if may_act else self._cluster.record()
        except ActionFailed as trouble:
            return SCORE, f"warning: {health}; cannot record its replicas: {trouble}"
        streaming = ", ".join(sorted(senders.ends))
        if self._parameters.mode == "async":
            return SCORE, f"{health}, asynchronous to {streaming or 'no replica'}"
        if senders.commit in ("off", "local", "remote_write"):
            text = f"synchronous_commit is {senders.commit}, so a failover may lose commits"
            return SCORE, f"warning: {health}; {text}"
        if not streaming and self._parameters.mode == "strict":
            return SCORE, f"critical: {health}; writes wait, because no replica streams"
        if not streaming or record is None or not record.replicas:
            return SCORE, f"warning: {health}; only this node has all commits"
        return SCORE, f"{health}, synchronous to {streaming}"

    def _adjust(self, senders: Senders) -> DatabaseRecord:
        """Take steps until record and setting name the replicas that stream; return the record."""
        mode, record = self._parameters.mode, self._cluster.record()
        is_async = mode == "async"
        if record is not None and record.primary != self._me:
            record = self._cluster.newest_record()
        timeline = max(senders.timeline, record.timeline if record else 0)
        if record is None or record.primary != self._me or record.is_async != is_async:
            record = DatabaseRecord(self._server.system(), self._me, NOBODY, is_async, timeline)
            self._cluster.store(record)
        elif record.timeline != timeline:
            self._cluster.store(record := record._replace(timeline=timeline))
        mark = f"{self._server.own}/promoted"
        is_new = os.path.exists(mark) and 0 <= time.time() - os.stat(mark).st_mtime < FOLLOW_S
        may_be_alone = mode == "sync" and not (is_new and senders.setting)
        wanted = NOBODY if is_async else rules.wanted_replicas(
            frozenset(senders.ends), senders.setting, self._others(), may_be_alone=may_be_alone
        )  # fmt: skip
        setting = senders.setting
        while step := rules.next_step(record.replicas, setting, wanted):
            if step.what == rules.SETTING:
                self._set(setting := step.nodes)
                continue
            if step.what == rules.PROVE and not self._prove(
                step.nodes, was_alone=not record.replicas
            ):
                break
            self._cluster.store(record := record._replace(replicas=step.nodes))
        return record

    def _set(self, replicas: Nodes) -> None:
        self._server.configure(replicas=replicas)
        if not wait(
            lambda: Senders(self._server, ()).text == rules.setting_text(replicas), PROOF_S
        ):
            raise ActionFailed(
                "run ALTER SYSTEM RESET synchronous_standby_names, which pcsx must set"
            )

    def _prove(self, replicas: Nodes, *, was_alone: bool) -> bool:
        """Return whether only *replicas* acknowledge commits, and one has all earlier ones."""

        def senders() -> Senders:
            return Senders(self._server, replicas)

        if not senders().ends or not wait(lambda: senders().counted <= replicas, PROOF_S):
            return False
        if was_alone:
            # Commits begin to wait only when the checkpointer has read the setting.
            try:
                self._server.sql(f"SET statement_timeout = '{PROOF_S}s'; CHECKPOINT")
            except ActionFailed:
                return False
        end = senders().flushed
        return wait(lambda: max(senders().ends.values(), default=0) >= end, PROOF_S)
