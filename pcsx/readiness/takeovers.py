"""Grade the failover of each service to each of its standby nodes.

The inputs are the DC's forecast, which lists the standbys, and each node's readiness report.
*Remarks* are the problems in those reports; `reports.py` defines their kinds and severities. The
*members* of a service are its primitives.

A higher `Grade` is worse: TESTED < CHECKED < UNCHECKABLE < EXCUSED < SUSPECT < FAILS. A standby
gets the weakest grade of everything that the service needs there.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from pcsx.common.assessment import CHECKED, Assessment, Grade, strongest, weakest
from pcsx.common.health import AgentHealth
from pcsx.common.readiness_model import (
    BarredStandby,
    CheckSeverity,
    ReadinessFacts,
    RemarkKind,
    TakeoverGroup,
)
from pcsx.readiness.decoding import NO_FORECAST
from pcsx.readiness.local_data import assess_local_data
from pcsx.readiness.reach_ratings import assess_reach
from pcsx.readiness.replicas import States, assess_loss, assess_standby
from pcsx.readiness.reports import (
    EXCUSED,
    FAILED,
    FATAL,
    FAULTS,
    INVALID,
    LATE,
    RISKS,
    UNCHECKED,
    Remark,
    is_fatal_start,
)

_CHECK_COMMAND: Final = "pcsx cluster check"


class ServiceRow(NamedTuple):
    """A *service*, the nodes that it runs *on* (as primary, if promotable), and its standbys."""

    service: str
    on: Sequence[str]
    standbys: dict[str, Assessment]


class TakeoverTable:
    """One `ServiceRow` per service, built from the daemon's *facts* and the nodes' *remarks*."""

    def __init__(self, facts: ReadinessFacts, remarks: Sequence[Remark]) -> None:
        self._facts = facts
        self._reports = facts["readiness"]
        forecast = facts["forecast"] or NO_FORECAST
        self._validated = {node: {*report["validated"]} for node, report in self._reports.items()}

        self._remarks: dict[tuple[str, str], dict[RemarkKind, str]] = {}
        """The reason for each kind of remark, by resource and node."""
        for remark in remarks:
            for node in remark.nodes:
                self._remarks.setdefault((remark.resource, node), {})[remark.kind] = remark.why

        self._dead_links = {
            (link.service, link.node): link.check for link in forecast["dead_links"]
        }
        self._members = forecast["members"]
        self._successors = forecast["successors"]
        self._down = forecast["down"]
        self._skips_faults = forecast["skips_faults"]

        self._barred: dict[str, dict[str, Assessment]] = {}
        """The standbys that the scheduler would not try, by service."""
        for bar in forecast["barred"]:
            self._barred.setdefault(bar.service, {})[bar.node] = _assess_bar(bar)
        self._retried = {(bar.service, bar.node) for bar in forecast["retried"]}

        self.rows = [
            self._build_row(service, group)
            for group in forecast["takeovers"]
            for service in group["services"]
        ]

    def _build_row(self, service: str, group: TakeoverGroup) -> ServiceRow:
        active = group["on"]
        excluded = {
            node
            for _, states in self._replicated_members(service)
            for node, state in states.items()
            if state.get("is_excluded")
        }
        candidates = (node for node in group["standbys"] if node not in excluded)
        standbys = {node: self._assess(service, node) for node in candidates}

        for node, bar in self._barred.get(service, {}).items():
            if (service, node) in self._retried:
                retry = Assessment(Grade.EXCUSED, f"{bar.why}, and would be retried", bar.next)
                standbys[node] = weakest((retry, self._assess(service, node)))

        # If the scheduler would find no node for the service, no standby may look ready. An entry
        # without a reason is due to failing starts, which the standbys' own grades already show.
        for entry in (entry for node in active for entry in self._down.get(node, ())):
            if entry["service"] == service and entry["why"]:
                failure = Assessment(Grade.FAILS, entry["why"], entry.get("next", ""))
                standbys = {node: weakest((own, failure)) for node, own in standbys.items()}

        for node, bar in self._barred.get(service, {}).items():
            if standbys.setdefault(node, bar).grade is Grade.FAILS:
                standbys[node] = bar
        return ServiceRow(service, active, dict(sorted(standbys.items())))

    def _replicated_members(self, service: str) -> list[tuple[str, States]]:
        replicas = self._facts["replicas"]
        members = self._members.get(service, (service,))
        return [(id, replicas[id]) for id in members if id in replicas]

    def assess_copies(self, row: ServiceRow, lost: str) -> Assessment:
        """Return how certain it is that the service of *row* has enough copies without *lost*."""
        members = self._replicated_members(row.service)
        return weakest(assess_loss(id, states, lost, row.on) for id, states in members)

    def assess_recovery(self, row: ServiceRow, lost: str) -> Assessment:
        """Return how certain it is that the service of *row* recovers if the node *lost* fails.

        If a start fails, the scheduler tries the next standby, so the strongest one counts. But it
        promotes the instance with the best score, regardless of what that instance's agent reports.
        """
        if successor := self._successors.get(row.service, {}).get(lost):
            primary_health = weakest(self._assess_agent_health(row.service, lost, is_primary=True))
            assessment = weakest((row.standbys.get(successor, CHECKED), primary_health))
        elif len(row.on) == 1 and row.standbys:
            assessment = strongest(row.standbys.values())
        else:  # it also runs elsewhere, or has no standby, which the forecast's `down` covers
            assessment = CHECKED
        return weakest((assessment, *self._fatal_starts(row)))

    def _fatal_starts(self, row: ServiceRow) -> Iterator[Assessment]:
        """Yield an assessment for each standby whose failed start would ban the service everywhere.

        The forecast may have chosen another standby, but that choice depends on the order of events
        during the failover, unless the scheduler knows the fault and tries that standby last.
        """
        for node in (n for n in row.standbys if n not in self._barred.get(row.service, ())):
            for id in self._members.get(row.service, (row.service,)):
                if not is_fatal_start(self._reports, id, node):
                    continue
                is_tried_last = self._skips_faults and FAULTS in self._remarks.get((id, node), ())
                if not is_tried_last:
                    why = (
                        f"{id} cannot start on {node}, and would stay down if the cluster tried "
                        "that node first"
                    )
                    yield Assessment(Grade.EXCUSED, why, _CHECK_COMMAND)

    def _assess(self, service: str, node: str) -> Assessment:
        """Grade *node* as a standby of *service*."""
        members = self._members.get(service, (service,))
        if check := self._dead_links.get((service, node)):
            why = f"the health check {check} is failing on {node}"
            return Assessment(Grade.FAILS, why, f"pcsx resource check run {service}")
        if not members:
            return Assessment(
                Grade.UNCHECKABLE, f"{service} is a bundle, and bundles are not checked"
            )

        # Local data comes first, so that it is the reason among assessments of the same grade.
        assessments = [grade for id in members for grade in assess_local_data(self._reports, id)]
        assessments += (self._assess_primitive(id, node) for id in members)

        assessments += assess_reach(self._facts["reachability"], service, members, node)

        # A drill tests the service from another machine. It can fail because of a firewall even
        # though all local checks pass.
        if service in self._facts["failed_moves"].get(node, ()):
            why = f"{service} failed on {node} during a drill; run pcsx drill {service} again"
            assessments.append(Assessment(Grade.EXCUSED, why, f"pcsx drill {service}"))

        # The agent would report a successful start, and keep whatever it finds there, such as the
        # wrong file system on the mount point.
        for id, host in self._facts["extra_copies"]:
            if host == node and id in members:
                why = f"{id} is already active on {node}, outside of the cluster's control"
                assessments.append(Assessment(Grade.EXCUSED, why, _CHECK_COMMAND))

        assessments += (
            assess_standby(*member, node) for member in self._replicated_members(service)
        )
        if service in self._successors:
            assessments += self._assess_agent_health(service, node, is_primary=False)
        return weakest(assessments) if len(assessments) > 1 else assessments[0]

    def _assess_agent_health(
        self, service: str, node: str, *, is_primary: bool
    ) -> Iterator[Assessment]:
        """Yield the warnings of the agents of a promotable *service* on *node*."""
        for id in self._members.get(service, (service,)):
            if line := self._facts["health"].get(node, {}).get(id):
                fields = self._facts["health_fields"].get(node, {}).get(id)
                health = AgentHealth.from_line(line, fields)
                is_certain = health.severity == "critical" and not is_primary
                why = f"the agent of {id} on {node} reports a problem ({health.text})"
                # No command is suggested, because the status already shows the agent's message.
                yield Assessment(Grade.FAILS if is_certain else Grade.SUSPECT, why)

    def _assess_primitive(self, id: str, node: str) -> Assessment:
        """Grade the start of the primitive *id* on *node*, by that node's checks and past runs."""
        report = self._reports.get(node)
        if report is None or node not in self._facts["checked"]:
            is_member = any(
                entry["name"] == node and not entry["remote"] for entry in self._facts["nodes"]
            )
            why = "services are not checked on remote nodes"
            if is_member:
                why = f"{node} has not reported the results of its readiness checks"
            return Assessment(Grade.UNCHECKABLE, why)
        if fault := report["fault"]:
            return Assessment(
                Grade.SUSPECT, f"the readiness checks on {node} did not finish ({fault})"
            )

        reasons = self._remarks.get((id, node), {})
        severity = report["severities"].get(id)
        if reasons or severity:
            assessment = _assess_remarks(id, node, reasons, severity)
            # A successful run (below) makes up for checks that could not be run, and for a
            # `validate-all` that passes on no node. It overrides no other failed check.
            kinds = set(reasons)
            is_only_unchecked = assessment.grade is Grade.UNCHECKABLE and kinds == {UNCHECKED}
            if not is_only_unchecked and kinds != {INVALID}:
                return assessment
        elif id not in self._validated[node]:
            assessment = Assessment(Grade.UNCHECKABLE, f"{id} has not been checked on {node}")
        else:
            assessment = CHECKED

        tested_s = report["tested"].get(id)
        return Assessment(Grade.TESTED, tested_s=tested_s) if tested_s else assessment


def _assess_bar(bar: BarredStandby) -> Assessment:
    if bar.is_unhealthy:
        return Assessment(Grade.FAILS, f"the health of {bar.node} is red", f"pcsx why {bar.node}")
    why = f"{bar.service} has failed on {bar.node}"
    return Assessment(Grade.FAILS, why, f"pcsx resource cleanup {bar.service}")


def _assess_remarks(
    id: str, node: str, reasons: Mapping[RemarkKind, str], severity: CheckSeverity | None
) -> Assessment:
    """Return the weakest result of the resource *id* on *node*.

    A report that was truncated has severities without reasons.
    """
    unlisted = "too many failed checks to list"
    if FAULTS in reasons or (severity in (FAILED, FATAL) and INVALID not in reasons):
        why = f"{id} cannot start on {node} ({reasons.get(FAULTS, unlisted)})"
        return Assessment(Grade.FAILS, why, _CHECK_COMMAND)

    kind: RemarkKind
    if severity == LATE:
        grade = Grade.SUSPECT
        kind = LATE
    elif INVALID in reasons:
        grade = Grade.EXCUSED
        kind = INVALID
    elif severity == EXCUSED:
        grade = Grade.EXCUSED
        kind = UNCHECKED
    else:
        grade = Grade.UNCHECKABLE
        kind = UNCHECKED if UNCHECKED in reasons else RISKS
    return Assessment(
        grade, f"{id} could not be verified on {node} ({reasons.get(kind, unlisted)})"
    )
