"""The results of the health checks in the status, and the problems that follow from them."""

from collections.abc import Collection, Iterator, Sequence

from pcsx.cib.resources.health_checks import (
    CHECKER,
    CHECKER_CLONE,
    FAILS,
    HOLDS,
    PASSED_PREFIX,
    PREFIX,
    UNSURE,
    ConfiguredCheck,
    is_network_kind,
)
from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import Problem, new_problem
from pcsx.common.status_model import StatusCheck
from pcsx.pe.health.checks import count_failed_checks, instances_on
from pcsx.pe.model import Node, WorkingSet


def check_objects(
    work: WorkingSet, checks: Sequence[ConfiguredCheck], unproven: Collection[str] = ()
) -> list[StatusCheck]:
    """Return *checks* as JSON for the status, with the nodes where each passes or fails.

    *unproven* has the keys of those that have never passed.
    """
    online = [node for node in work.nodes if node.online and not node.unclean]
    nodes_with_checker = {node for rsc in work.by_base_id.get(CHECKER, ()) for node in rsc.active}

    objects: list[StatusCheck] = []
    for configured in checks:
        check = configured.check
        running = [node for node in online if instances_on(work, configured, node)]
        expected = [
            node for node in running if node.available and not work.options.maintenance_mode
        ]
        reporting_nodes = online if check.is_of_network else running
        results = {node.name: node.attrs.get(configured.attribute) for node in reporting_nodes}
        missing = [name for name, result in results.items() if result in (FAILS, UNSURE)]
        failing = [node.name for node in reporting_nodes if _is_failing(work, configured, node)]

        objects.append(
            {
                "resource": configured.resource,
                "check": check.label,
                "kind": check.kind,
                "nodes": [node.name for node in running],
                "number": configured.name.removeprefix(PREFIX),
                "warning_only": check.is_warning_only,
                "passes": [name for name, result in results.items() if result == HOLDS],
                "fails": failing,
                "unchecked": [node.name for node in expected if node not in nodes_with_checker],
                "never_passed": missing if unproven and configured.key in unproven else [],
            }
        )
    return objects


def _is_failing(work: WorkingSet, configured: ConfiguredCheck, node: Node) -> bool:
    """Return whether the check fails on *node*, or has not passed since its failure's recovery."""
    result = node.attrs.get(configured.attribute)
    if result != UNSURE or not configured.check.can_restart:
        return result == FAILS
    if PASSED_PREFIX + configured.key in node.attrs:
        return False

    # Clients have been without the service since that failure, so no grace period applies.
    rsc = instances_on(work, configured, node)[0]
    return any(count_failed_checks(rsc, other) for other in work.nodes)


def is_cut_off(check: StatusCheck) -> bool:
    """Return whether a network check fails on every node on which its resource is running."""
    is_required = is_network_kind(check["kind"]) and not check["warning_only"]
    return is_required and bool(check["nodes"]) and {*check["nodes"]} <= {*check["fails"]}


def check_problems(checks: Sequence[StatusCheck]) -> Iterator[Problem]:
    """Report the checks that are failing, and the nodes on which checks are not running."""
    failing: dict[tuple[str, str], list[StatusCheck]] = {}
    for entry in checks:
        id = entry["resource"]
        nodes = ", ".join(entry["fails"])
        if entry["never_passed"]:
            yield _never_passed_problem(entry)
        elif entry["fails"] and not is_network_kind(entry["kind"]):
            text = f"The health check {entry['check']} of {id} is failing on {nodes}"
            is_outage = not entry["warning_only"] and entry["fails"] == entry["nodes"]
            kind = kinds.STILL_FAILING if is_outage else kinds.CHECK_FAILING
            yield _failing_problem(kind, f"{text}, where {id} is still running.", [entry])
        elif entry["fails"]:
            failing.setdefault((entry["check"], nodes), []).append(entry)

    for (check, nodes), entries in failing.items():
        cut_off = [*filter(is_cut_off, entries)]
        names = [entry["resource"] for entry in cut_off or entries]
        resource_list = ", ".join(names[:3])
        if len(names) > 3:
            resource_list += f" and {len(names) - 3} more"
        if cut_off:
            text = (
                f"The health check {check} is failing on {nodes}, so clients might not reach "
                f"{resource_list}."
            )
            yield _failing_problem(kinds.SERVICE_CUT_OFF, text, cut_off)
        else:
            text = f"The health check {check} of {resource_list} is failing on {nodes}."
            yield _failing_problem(kinds.CHECK_FAILING, text, entries)

    if unchecked := sorted({node for entry in checks for node in entry["unchecked"]}):
        text = (
            f"Health checks are not running on {', '.join(unchecked)}. They require a "
            f"running instance of the clone {CHECKER_CLONE}."
        )
        yield new_problem(kinds.CHECKS_NOT_RUNNING, text, nodes=unchecked, checker=CHECKER_CLONE)


def _never_passed_problem(check: StatusCheck) -> Problem:
    id = check["resource"]
    nodes = check["never_passed"]
    text = (
        f"The health check {check['check']} of {id} has not passed since it was added or changed. "
        f"Until it passes once, it will not restart {id}."
    )
    # Within its grace period, the service may still be starting, which is no reason for an alert.
    kind = kinds.CHECK_FAILING if check["fails"] else kinds.CHECK_NEVER_PASSED
    return new_problem(kind, text, nodes=nodes, resources=[id])


def _failing_problem(kind: kinds.ProblemKind, text: str, checks: list[StatusCheck]) -> Problem:
    nodes = checks[0]["fails"]
    ids = [check["resource"] for check in checks]
    return new_problem(kind, text, nodes=nodes, resources=ids)
