"""Check the starts that a change needs before it is committed, while the old instances are running.

Each node runs `run_precheck`, and `find_start_faults` merges their reports. A fault makes a command
refuse the change, so nothing counts that the change itself would resolve.

On a standby, a failed check is *excused* (reported as `UNCHECKED`) if a dependency that is stopped
there, such as a file system, might explain it. Only the active node can tell whether it does. If it
does not, that node lists the resource under `everywhere`, and the fault counts on the standbys too.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from typing import Final

from pcsx.catalog.tables import ADDRESS_AGENTS
from pcsx.cib.resources.agents import virtual_ip_in
from pcsx.common.readiness_model import StartReport
from pcsx.readiness.reports import FAULTS, INVALID, KINDS, UNCHECKED, reasons_by_place
from pcsx.readiness.round_model import Activity, RoundResult
from pcsx.readiness.start_checks import Pairs, StartCheck

type RunChecks = Callable[[Sequence[StartCheck]], RoundResult]
FRESH_MAX: Final = 3
"""Up to this many resources are checked from scratch (`daemon/readiness/readiness_checks.py`).

With more, cached passes are reused, because each validation by an agent takes about 0.1 s.
"""


def run_precheck(
    checks: Sequence[StartCheck],
    committed: Sequence[StartCheck],
    activity: Activity,
    resources: Collection[str],
    run: RunChecks,
) -> StartReport:
    """Return this node's report on the *resources* among the *checks* of a new configuration.

    *committed* are the checks of the present configuration. The change starts all *resources*.
    """
    active = activity.active
    new_checks = {check.resource: check for check in checks}
    old_checks = {check.resource: check for check in committed}
    stopping = {id for id, old in old_checks.items() if id in active and new_checks.get(id) != old}

    # A port that a *rival* holds is no conflict. The resources that the change stops are added as
    # rivals, because their ports are free by the time of the start, as after a rename.
    selected = [
        check if check.resource in active else replace(check, rivals=(*check.rivals, *stopping))
        for check in checks
        if check.resource in resources
    ]
    released = _released_addresses(old_checks, new_checks, activity, resources)
    selected = [
        replace(selected_check, lost_addresses=released.difference(selected_check.addresses))
        for selected_check in selected
    ]

    report = run(selected).report
    report["everywhere"] = []
    for check in selected:
        id = check.resource
        old = old_checks.get(check.resource)

        # A running instance proves that its prerequisites are up, unless the change affects them.
        is_same = old is not None and old.prerequisites == check.prerequisites
        are_up = id in active and stopping <= {id} and is_same
        if are_up and check.has_prerequisites and _is_only_unchecked(report, id):
            _check_without_excuses(report, check, run)
        if id in report[INVALID]:
            _weigh_validation(report, check, old, run, is_active=id in active)

        # If only a lost address is at fault, the standbys lack it too, whatever else they excuse.
        is_suspect = bool(check.lost_addresses) and id in report[FAULTS]
        if (
            is_suspect
            and id not in run([replace(check, lost_addresses=frozenset())]).report[FAULTS]
        ):
            report["everywhere"].append(id)
    return report


def _released_addresses(
    old_checks: Mapping[str, StartCheck],
    new_checks: Mapping[str, StartCheck],
    activity: Activity,
    starting: Collection[str],
) -> frozenset[str]:
    """Return the virtual IPs on this node whose resources the change stops, if only briefly."""
    released = set()
    for id, check in (dict(new_checks) | dict(old_checks)).items():
        if id in activity.active and check.agent[2] in ADDRESS_AGENTS:
            # After a change during maintenance, only the last start tells which address it holds.
            last_start = activity.runs.get(id)
            new = new_checks.get(id)
            held = _address_in(last_start.params if last_start else ()) or _address_in(check.params)
            # A clone may be starting on another node, while this instance keeps running.
            is_restarted = id in starting and not check.is_clone
            if is_restarted or new is None or _address_in(new.params) != held:
                released.add(held)
    return frozenset(released)


def _address_in(params: Pairs) -> str:
    return virtual_ip_in(dict(params))


def _is_only_unchecked(report: StartReport, id: str) -> bool:
    return id in report[UNCHECKED] and id not in report[FAULTS] and id not in report[INVALID]


def _check_without_excuses(report: StartReport, check: StartCheck, run: RunChecks) -> None:
    """Add the faults that a dependency seemed to excuse, although it is running on this node.

    Such a fault, like a wrong path on a shared file system, would move with the service.
    """
    id = check.resource
    bare = replace(check, addresses=(), mounts=(), links=(), storage=(), networks=(), providers=())
    strict = run([bare]).report
    if id in strict[FAULTS] or id in strict[INVALID]:
        for kind in KINDS:
            report[kind].update(strict[kind])
        report["severities"][id] = strict["severities"][id]
        report["everywhere"].append(id)


def _weigh_validation(
    report: StartReport,
    check: StartCheck,
    old: StartCheck | None,
    run: RunChecks,
    *,
    is_active: bool,
) -> None:
    """Decide whether the agent's rejection of *check* counts, by how it treats the *old* one.

    Some agents reject parameters that work, so `reports.collect_remarks` makes a rejection a fault
    only if some node lists the resource as `validated`. Listing it here thus makes it count.
    """
    id = check.resource
    if check.agent[2] in ADDRESS_AGENTS:
        report["validated"].append(id)  # these agents run the same validation when they start
    elif old is not None and old.agent == check.agent:
        before = run([old]).report
        if is_active and old.params != check.params and id in before[INVALID]:
            # It also rejects what is running, so it may only object to the running instance.
            report[UNCHECKED][id] = report[INVALID].pop(id)
        elif id in before["validated"]:  # it accepts the old definition, so the change is at fault
            report["validated"].append(id)


def find_start_faults(reports: Mapping[str, StartReport]) -> dict[tuple[str, str], str]:
    """Return the reason for each start that is certain to fail, by resource and node."""
    faults = reasons_by_place(reports, {FAULTS})
    for (id, node), why in [*faults.items()]:
        if id in reports[node].get("everywhere", ()):
            unchecked_on = (name for name, report in reports.items() if id in report[UNCHECKED])
            # `faults` is on the right, so that a node's own reason takes precedence.
            faults = {(id, name): why for name in unchecked_on} | faults
    return faults
