"""Checks whether this node could start each service: after each change, and every hour.

One pass over the checks is a *round*; `io/start_checks.py` runs it in the background. The report is
published as a node attribute and is an input of failover readiness. Its `basis` is a checksum of
the configuration that was checked.

A *full* round, hourly or on request, discards the cached results; other rounds reuse them. In a
report, `faults` has the failed checks by resource, and `fault` says why the round itself failed.
*Remarks* are the findings derived from all nodes' reports; only some of them are problems.
"""

import hmac
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.resources.required_data import list_requiring_data
from pcsx.common.readiness_model import StartReport
from pcsx.daemon.effects import CheckStarts, Effect
from pcsx.daemon.events import StartsChecked
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.owners import EventHandler
from pcsx.daemon.ports.member import ReplyCallback
from pcsx.daemon.ports.own_report import OwnReport
from pcsx.daemon.ports.part import CibApplied, MemberPart, MessageHandler, NewsHandler, StatusStored
from pcsx.daemon.readiness.service_runs import ServiceRuns
from pcsx.daemon.readiness.start_recovery import StartRecovery
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import Admitted
from pcsx.daemon.state.messages import AttributesChanged, OperationFinished
from pcsx.daemon.state.readiness_reports import READINESS, encoded, readiness_basis, readiness_of
from pcsx.errors import PcsxError
from pcsx.readiness.comparison import StandbyComparison
from pcsx.readiness.drift import Drift, find_drift
from pcsx.readiness.prechecks import FRESH_MAX
from pcsx.readiness.reports import FAULTS, INVALID, collect_remarks, empty_report
from pcsx.readiness.round_model import Activity, CheckCache, LocalDataFiles, WatchedProgram
from pcsx.ring import port
from pcsx.ring.port import Note, Priority
from pcsx.values import Now

DELAY_MS: Final = 500
"""Delay from the last configuration change to the checks of the affected services."""
SETTLE_MS: Final = 1000
"""Delay from the last start or stop on this node to the next round."""
ROLE_CHANGE_DELAY_MAX_MS: Final = 3000
"""How long a round leaves the processors to a switchover, during which clients are waiting."""
RETRY_MS: Final = 60_000
"""Interval at which failed checks are repeated."""
QUICK_CHECK_INTERVAL_MS: Final = 600_000
"""Interval at which ports and interfaces are checked, and files are compared for changes."""
FULL_CHECK_INTERVAL_MS: Final = 3_600_000
"""Interval at which all checks are repeated, even those that have passed."""


class ReadinessChecks(MemberPart):
    """Starts the rounds of checks, one at a time, and publishes their reports.

    *job_ids* returns ids for background jobs whose results go to the given callback.
    *cluster_key* returns the active key that all members share. *boot* is this daemon's run.
    """

    def __init__(
        self,
        cluster_state: ClusterState,
        local: LocalNode,
        own_report: OwnReport,
        job_ids: Callable[[EventHandler], Iterator[int]],
        cluster_key: Callable[[], bytes],
        boot: int,
    ) -> None:
        self._boot = boot
        self._cluster_key = cluster_key
        self._cluster_state = cluster_state
        self._local = local
        self._own_report = own_report
        self._jobs = job_ids(self._finish_round)

        self._due_ms: int | None = None
        self._roles_settled_ms = 0
        self._full_round_ms = 0
        """When the next full round is due; 0 until the first round has begun."""
        self._perished_ms = 0
        """When the cached results that are perishable must be discarded."""
        self._has_config_changed = False
        """Whether a configuration change is waiting for its round, which must not be postponed."""

        self._check_cache = CheckCache()
        self._watched: frozenset[str] = frozenset()
        """The result of `_list_watched` when the last round began."""
        self.runs = ServiceRuns(local)
        self._comparison = StandbyComparison()
        self._recovery = StartRecovery(local.attributes)
        self._own_drift: set[Drift] = set()
        """The known differences of configuration files in which this node is on either side."""

        self._changed_resources: set[str] = set()
        """The resources that were started, stopped or probed since the last round began."""
        self._is_retry = False
        """Whether the last result was discarded, so that the next one is reported in any case."""
        self._running_checksum: str | None = None
        """The checksum of the configuration that is being checked; None if no round is running."""

        self._next_round_clients: list[ReplyCallback] = []
        """The clients that wait for the next round."""
        self._round_clients: list[ReplyCallback] = []
        """The clients that wait for the round under way."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when the next round begins."""
        if self._due_ms is None or self._running_checksum is not None:
            return None
        if self._next_round_clients or self._roles_settled_ms <= self._due_ms:
            return self._due_ms
        return min(self._roles_settled_ms, self._due_ms + ROLE_CHANGE_DELAY_MAX_MS)

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of a new configuration, and of this node's first view."""
        return {
            CibApplied: self._on_cib_changed,
            StatusStored: self._on_status,
            Admitted: self._on_watch_changed,
            port.ConfigCommitted: self._on_watch_changed,
        }

    @property
    def watched_programs(self) -> tuple[WatchedProgram, ...]:
        """Return the applications whose first local data must be noticed before the next round."""
        return self._check_cache.watched_programs

    def add_local_data(self, evidence: Mapping[str, LocalDataFiles], now: Now) -> list[Effect]:
        """Begin a round that publishes the new *evidence*."""
        local_data = {**self._check_cache.local_data, **evidence}
        self._check_cache = replace(self._check_cache, local_data=local_data)
        self._changed_resources.update(evidence)
        self._due_ms = now.ms
        return []

    def _on_watch_changed(self, _news: object, now: Now) -> list[Effect]:
        return self.check_soon(now) if self._list_watched() != self._watched else []

    def _list_watched(self) -> frozenset[str]:
        """Return the applications that local data would hold here."""
        # While the log is replayed, a hold may still be unknown, and the report would release it.
        state = self._cluster_state
        if not state.ledger.boots.is_admitted(state.me, self._boot):
            return frozenset()
        return list_requiring_data(state.ledger.replica.cib)

    def _config_key(self) -> bytes:
        """Return the key for the digests of configuration files, which is the same on all nodes."""
        return hmac.digest(self._cluster_key(), b"pcsx configuration digests", "sha256")

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handlers of this node's operations and health checks."""
        return {OperationFinished: self._on_operation, AttributesChanged: self._on_attributes}

    def _on_operation(self, sender: int, finished: OperationFinished, now: Now) -> list[Effect]:
        if finished.record.task in ("demote", "promote"):
            self._roles_settled_ms = now.ms + SETTLE_MS
        is_mine = sender == self._cluster_state.me
        if is_mine and (id := self.runs.record_operation(finished.record, now.wall_s)):
            self._changed_resources.add(id)
            self._check_after_settling(now)
        return []

    def _on_attributes(self, _sender: int, change: AttributesChanged, now: Now) -> list[Effect]:
        me = self._cluster_state.me
        if change.node == me:
            has_news = self.runs.record_health(change.attributes, now.wall_s)
        else:
            has_news = self.runs.record_reach(change.attributes, me, now.wall_s)
        if has_news:
            self._check_after_settling(now)
        if change.node != me and READINESS in dict(change.attributes):
            self._follow_active_nodes(now)
        return []

    def _follow_active_nodes(self, now: Now) -> None:
        """Check again at once if what a service uses on its active node has changed."""
        state = self._cluster_state
        reports = readiness_of(state)
        has_changed = self._comparison.learn(reports, str(state.name))

        # After an edit on all nodes or a key rotation, the first new report differs from the old
        # ones. Only a new difference counts, or two nodes would keep triggering each other.
        own_drift = {
            drift for drift in find_drift(reports) if state.name in (drift.node, drift.reference)
        }
        has_changed |= not own_drift <= self._own_drift
        self._own_drift = own_drift

        if has_changed and self._full_round_ms and not self._has_config_changed:
            self._due_ms = now.ms

    def with_differences(self, report: StartReport) -> StartReport:
        """Return this node's *report* with its differences from each service's active node."""
        return self._comparison.with_differences(report, str(self._cluster_state.name))

    def _check_after_settling(self, now: Now) -> None:
        if not (self._next_round_clients or self._has_config_changed):
            # A resource that keeps restarting must not postpone the hourly round.
            self._due_ms = min(now.ms + SETTLE_MS, max(self._full_round_ms, now.ms))

    def request_round(self, answer: ReplyCallback, now: Now) -> list[Effect]:
        """Repeat all checks, and pass the report to *answer*."""
        self._next_round_clients.append(answer)
        self._due_ms = self._full_round_ms = now.ms
        return []

    def check_uncommitted(
        self, job: int, read: Callable[[], Cib], resources: tuple[str, ...], now: Now
    ) -> CheckStarts:
        """Return the effect that checks a proposed CIB from *read*, or only its *resources*.

        This is no round, and publishes nothing. Above `FRESH_MAX` resources, it uses the cache.
        """
        host = self._local.executor.host
        present = self.runs.activity()
        # A precheck reads from the runs which address each virtual IP holds.
        activity = Activity(
            present.active,
            runs=present.runs if resources else {},
            watched=self._list_watched() & present.running,
        )

        # An API may have gone down since the last round, and an address would then not move.
        cache = _without_perishable(self._check_cache)
        if len(resources) <= FRESH_MAX:
            cache = replace(cache, recent_results={})

        committed = self._read_cib if resources else None
        return CheckStarts(
            job,
            read,
            wall=now.wall,
            host=host,
            cache=cache,
            is_awaited=True,
            activity=activity,
            resources=resources,
            read_committed=committed,
            config_key=self._config_key(),
        )

    def recheck_if_outdated(self, precheck: StartReport, ids: tuple[str, ...], now: Now) -> None:
        """Begin a full round if the *precheck* of *ids* contradicts the published report.

        The precheck itself cannot be published, because its parameters may never be committed.
        """
        state = self._cluster_state
        published = readiness_of(state).get(str(state.name), precheck)
        old, new = ({*report[FAULTS], *report[INVALID]} for report in (published, precheck))
        if not (old ^ new).isdisjoint(ids):
            self._due_ms = self._full_round_ms = now.ms

    def _on_status(self, news: StatusStored, now: Now) -> list[Effect]:
        self._follow_active_nodes(now)
        is_first = news.node == self._cluster_state.me and not self._full_round_ms
        return self._on_cib_changed(news, now) if is_first else []

    def _on_cib_changed(self, _news: object, now: Now) -> list[Effect]:
        state = self._cluster_state
        self.runs.forget_deleted(state.ledger.replica.cib, state.ledger.removals.gone)
        self.runs.forget_if_updating(state.ledger.replica.cib, str(state.name))
        return self.check_soon(now)

    def check_soon(self, now: Now) -> list[Effect]:
        """Begin a round shortly, because the configuration or an interface has changed."""
        if not self._next_round_clients:
            self._due_ms = now.ms + DELAY_MS
            self._has_config_changed = True
        return []

    def tick(self, now: Now) -> list[Effect]:
        """Begin a round."""
        state = self._cluster_state
        self._due_ms = None

        # In a full round, the cached results of recent checks are not reused.
        if now.ms >= self._full_round_ms:
            self._full_round_ms = now.ms + FULL_CHECK_INTERVAL_MS
            self._check_cache = replace(self._check_cache, recent_results={})

        # Only at this interval, because frequent rounds would use up an API's rate limit.
        if now.ms >= self._perished_ms:
            self._perished_ms = now.ms + QUICK_CHECK_INTERVAL_MS
            self._check_cache = _without_perishable(self._check_cache)

        self._running_checksum = readiness_basis(state.ledger.replica.cib)
        self._round_clients = self._next_round_clients
        self._next_round_clients = []
        self._has_config_changed = False

        # Until this round has ended, a failover would not know of such an application's data.
        self._watched = self._list_watched()
        is_urgent = not self._watched.isdisjoint(self._changed_resources)
        self._changed_resources = set()

        host = self._local.executor.host
        held = {
            id: hold.directories for id, hold in state.data_holds.items() if hold.node == state.me
        }
        activity = replace(self.runs.activity(), watched=self._watched, held=held)
        job = next(self._jobs)
        is_awaited = bool(self._round_clients) or is_urgent
        return [
            CheckStarts(
                job,
                read=self._read_cib,
                wall=now.wall,
                host=host,
                cache=self._check_cache,
                is_awaited=is_awaited,
                activity=activity,
                config_key=self._config_key(),
                is_round=True,
            )
        ]

    def _read_cib(self) -> Cib:
        """Return the CIB without the history of operations, which is most of it."""
        situation = self._cluster_state.situation()
        states = tuple(replace(state, resources=()) for state in situation.states)
        return replace(situation, states=states).document()

    def _finish_round(self, event: StartsChecked, now: Now) -> list[Effect]:
        result = event.result
        effects: list[Effect] = []
        if isinstance(result, PcsxError):
            text = f"the services cannot be checked on this node: {result}"
            effects.append(Note("node", text, Priority.WARNING))
            # Replace the last report, or a hung check would leave the status green.
            report = empty_report(fault=str(result))
        else:
            report, self._check_cache = result

        # A start or stop during the round can cause a false failure, such as a port that is in use.
        # Retry once before reporting it.
        may_be_false = not self._changed_resources.isdisjoint(report["faults"])
        self._is_retry = may_be_false and not self._is_retry
        if self._is_retry:
            self._next_round_clients = self._round_clients + self._next_round_clients
            self._due_ms = now.ms
            self._round_clients = []
            self._running_checksum = None
            return effects

        report["basis"] = self._running_checksum or ""
        name = str(self._cluster_state.name)
        # In this order, or a service that this node cannot run would seem new after each round.
        self._comparison.forget_unused(report)
        self._comparison.learn(readiness_of(self._cluster_state) | {name: report}, name)
        report = self.with_differences(report)
        attributes = {READINESS: encoded(report), **self._recovery.update(report)}
        effects += self._own_report.send(attributes, now)

        remarks = collect_remarks(readiness_of(self._cluster_state) | {name: report})
        is_ready = not report["fault"] and not any(
            remark.is_problem for remark in remarks if name in remark.nodes
        )
        if self._due_ms is None:
            interval_ms = QUICK_CHECK_INTERVAL_MS if is_ready else RETRY_MS
            interval_ms = min(interval_ms, self._recovery.recheck_ms(now.wall_s) or interval_ms)
            self._due_ms = min(self._full_round_ms, now.ms + interval_ms)
            if any(result.is_perishable for result in self._check_cache.recent_results.values()):
                self._due_ms = min(self._due_ms, self._perished_ms)

        clients = self._round_clients
        self._round_clients = []
        self._running_checksum = None
        reply = result if isinstance(result, PcsxError) else report
        return effects + [effect for answer in clients for effect in answer(reply, True)]


def _without_perishable(cache: CheckCache) -> CheckCache:
    results = cache.recent_results.items()
    lasting = {key: result for key, result in results if not result.is_perishable}
    return replace(cache, recent_results=lasting)
