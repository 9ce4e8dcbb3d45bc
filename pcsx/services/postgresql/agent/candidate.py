"""Decide whether this standby can be promoted, and fetch the WAL that it is missing.

It queries the WAL position of every server (a *survey*), and `election.py` decides from that. The
*record* is the cluster property that lists the last primary and its synchronous standbys.
"""

import re
import time
from collections.abc import Mapping
from typing import Final, NamedTuple

from pcsx.common.health import warning
from pcsx.services.ocf.call import ActionFailed
from pcsx.system.polling import wait_until

from . import election, rules
from .cluster import FORCE, Cluster
from .election import ForcePreview, PromotionVerdict, ServerSurvey
from .hooks import RestoreWatch
from .lag import required_position
from .peers import PeerServers
from .rules import NO_NODES, DatabaseRecord, Nodes, WalPosition
from .server import LocalServer

REQUIRED_WAIT_S: Final = 10
"""How long a promotion waits for the servers without which it is unsafe."""
OPTIONAL_WAIT_S: Final = 15
"""How long a promotion waits for running servers that it can do without."""
_STARTING: Final = re.compile("system is (starting up|not yet accepting|in recovery mode)")


class Candidacy(NamedTuple):
    """Whether this node can be promoted now."""

    survey: ServerSurvey
    assessment: PromotionVerdict
    preview: ForcePreview | None = None
    """What a forced promotion would do, if forcing can override the obstacle."""
    is_forced: bool = False
    advice: str = ""

    @property
    def basis(self) -> str:
        """Why the promotion is allowed; empty if it is not."""
        return election.FORCED if self.is_forced else self.assessment.basis

    @property
    def reason(self) -> str:
        """The obstacle, and what an administrator can do about it."""
        return ". ".join(filter(None, (self.assessment.obstacle, self.advice)))


class PromotionCandidate:
    """The steps that this node takes before it becomes the primary."""

    def __init__(self, server: LocalServer, cluster: Cluster, peers: PeerServers) -> None:
        self._server = server
        self._cluster = cluster
        self._peers = peers
        self._me = server.parameters.node

    def evaluate(self, record: DatabaseRecord | None) -> Candidacy:
        """Query all servers, and return whether this one could get every acknowledged commit."""
        survey = self._survey(record)
        assessment = election.assess(record, survey, self._me)
        if assessment.basis or not assessment.source:
            return Candidacy(survey, assessment)

        target = survey.seen[assessment.source].position

        # A replica that this node cannot reach still publishes its WAL position in the cluster.
        unreachable = {
            node
            for node, text in self._cluster.previews().items()
            if node not in survey.seen
            and (other := election.parse_preview(text)) is not None
            and other.position > target
        }
        preview = ForcePreview(
            record.digest() if record else "none",
            survey.seen[self._me].position,
            assessment.source,
            target,
            assessment.abandoned | unreachable,
        )

        forces = {
            node: value
            for (node, request), value in self._cluster.requests().items()
            if request == FORCE and election.is_force_set(value)
        }
        is_forced = election.is_force_valid(forces.get(self._me, ""), preview)

        if assessment.newest and not forces:
            advice = self._advise_newest(assessment.newest, survey)
        else:
            advice = self._advise(forces, preview)
        return Candidacy(survey, assessment, preview, is_forced, advice)

    def _advise_newest(self, node: str, survey: ServerSurvey) -> str:
        command = self._cluster.command("promote", node)
        if absent := sorted(set(self._cluster.addresses) - set(survey.seen)):
            return (
                f"{node} has the newest data, unless {' or '.join(absent)} has. To see what its "
                f"promotion would lose, run: {command}"
            )
        return f"To continue with the newest data, run: {command} --force"

    def _advise(self, forces: Mapping[str, str], preview: ForcePreview) -> str:
        command = self._cluster.command("promote")
        if self._me in forces:
            return (
                "The forced promotion is on hold, because it would lose more data than you "
                f"accepted. To accept the larger loss, run: {command}"
            )
        if forces:
            return f"A forced promotion of {min(forces)} is pending"
        attribute = "" if preview.abandoned else f" (or set {self._cluster.force}=yes)"
        return f"To accept the data loss: {command}{attribute}"

    def _survey(self, record: DatabaseRecord | None) -> ServerSurvey:
        running = self._cluster.running_nodes()
        unverified = self._cluster.nodes_to_verify(record) if record else NO_NODES

        def is_enough(answers: Mapping[str, WalPosition], pending: Nodes) -> bool:
            # Even the former primary waits for every running replica, since its own data may have
            # been restored from a backup.
            if pending & (running | unverified):
                return False
            basis = election.assess(record, self._classify(record, answers), self._me).basis
            if basis == election.FROM_PRIMARY and not running:
                return False  # a monitor would give a score to a node whose promotion then fails
            # Without synchronous replicas, each further response may save commits.
            is_complete = record is not None and pending <= {record.primary}
            return bool(basis) and (basis != election.ASYNC or is_complete)

        answers = self._peers.survey([self._me, *self._cluster.addresses], is_enough)
        survey = self._with_histories(self._classify(record, answers))
        survey = survey._replace(unverified=unverified)
        if record is None:
            return survey

        survey = survey._replace(required=required_position(self._cluster, record))
        if election.find_unrecorded_timeline(record, survey):
            # A forced promotion may have given that timeline up while its server was down.
            survey = survey._replace(stray_timeline=self._cluster.stray_timeline(record.system))

        # Ask the cluster for the recorded quorum only if the default of 1 allows no promotion.
        if len(record.replicas) > 1 and not election.assess(record, survey, self._me).basis:
            survey = survey._replace(quorum=self._cluster.quorum(record))
        return survey

    def _classify(
        self, record: DatabaseRecord | None, answers: Mapping[str, WalPosition]
    ) -> ServerSurvey:
        """Drop the servers of other databases, and separate those that are still replaying WAL."""
        if record:
            system = record.system
        elif own := answers.get(self._me):
            system = own.system
        else:
            system = ""

        answers = {node: answer for node, answer in answers.items() if answer.system == system}
        replaying: dict[str, WalPosition | None] = {
            node: None for node, fault in self._peers.faults.items() if _STARTING.search(fault)
        }
        replaying |= {node: answer for node, answer in answers.items() if not answer.is_settled}
        seen = {node: answer for node, answer in answers.items() if answer.is_settled}
        return ServerSurvey(seen, replaying)

    def _with_histories(self, survey: ServerSurvey) -> ServerSurvey:
        """Add timeline histories and conflicts. An ordinary failover needs neither."""
        unordered = [node for node, wal in survey.seen.items() if wal.is_unordered]
        if not unordered and len({wal.timeline for wal in survey.seen.values()}) < 2:
            return survey

        seen = {}
        replaying = dict(survey.replaying)
        conflicting = NO_NODES
        for node, wal in survey.seen.items():
            try:
                seen[node] = self._peers.with_forks(node, wal)
            except ActionFailed:
                continue  # it is no longer responding, so it counts as absent

        # A server that was promoted manually may have other WAL at the same positions.
        for node in set(unordered) & set(seen):
            for other in set(seen) - set(unordered):
                pair = {node: seen[node], other: seen[other]}
                try:
                    is_same = self._peers.compare_wal(pair, seen[other].replayed)
                except ActionFailed:
                    is_same = False
                # A restored backup that has written enough has recycled the WAL that would differ.
                if not is_same or not rules.can_follow(seen[other], seen[node]):
                    conflicting |= {node}
        return ServerSurvey(seen, replaying, conflicting)

    def await_clearance(self, record: DatabaseRecord | None) -> Candidacy:
        """Return a candidacy that allows the promotion, or raise `ActionFailed`."""
        start_s = time.monotonic()
        while True:
            candidacy = self.evaluate(record)
            waited_s = time.monotonic() - start_s
            if candidacy.basis and (
                waited_s > OPTIONAL_WAIT_S or not self._should_wait(record, candidacy)
            ):
                return candidacy
            if not candidacy.basis and waited_s > REQUIRED_WAIT_S:
                self._cluster.report(None, warning(candidacy.reason))
                raise ActionFailed(candidacy.reason)
            time.sleep(0.05)

    def _should_wait(self, record: DatabaseRecord | None, candidacy: Candidacy) -> bool:
        """Return whether a running server that has not responded yet could save commits."""
        replicas = set(candidacy.survey.seen) - {record.primary if record else ""}
        if candidacy.basis == election.SYNCHRONOUS:
            return False
        is_from_primary = candidacy.basis == election.FROM_PRIMARY
        if is_from_primary and record is not None and rules.has_all_commits(record, replicas):
            return False

        slow = self._peers.silent | set(candidacy.survey.replaying)
        return bool(slow & self._cluster.running_nodes())

    def catch_up(self, candidacy: Candidacy) -> None:
        """Fetch the WAL that the most advanced server has and this one lacks."""
        source = candidacy.assessment.source
        if source == self._me:
            return
        target = candidacy.survey.seen[source].position
        self._server.configure(source=self._peers.source(source))
        # a paused standby does not connect to a new source
        self._server.sql("SELECT pg_wal_replay_resume()")

        restore = RestoreWatch(self._server)

        def has_caught_up() -> bool:
            restore.restart_if_stuck()
            if not self._server.postmaster():
                raise ActionFailed(f"PostgreSQL has exited: {self._server.last_error()}")
            own = self._peers.survey([self._me]).get(self._me)
            return own is not None and own.position >= target

        if not wait_until(has_caught_up, self._server.parameters.timeout_s / 2):
            reason = f"cannot fetch the latest commits from {source}: {self._server.last_error()}"
            self._cluster.report(None, warning(reason))
            raise ActionFailed(reason)
