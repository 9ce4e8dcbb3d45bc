"""The problems of resources in the status: stopped, unpromoted, blocked or failed ones."""

from collections.abc import Iterator, Sequence
from typing import Final

from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import Problem, new_problem
from pcsx.common.status_model import Status, StatusFailure, StatusPrimitive, leaves
from pcsx.pe.transition import MOVES, REPORTED
from pcsx.status.services import rewrite_reason
from pcsx.text.listing import listed

_NOT_RUNNING: Final = 7
"""The exit code of a monitor operation that finds its resource stopped."""

_NOT_INSTALLED: Final = 5
_NODES_MAX: Final = 4
_CHECK_TASKS: Final = ("monitor", REPORTED)


def active_resource_problems(status: Status) -> Iterator[Problem]:
    """Report resources that are blocked, no longer configured, or active on several nodes."""
    guests = _guests_with_migration_problems(status)
    for resource in leaves(status["resources"]):
        if resource["id"] not in guests:
            yield from _resource_problems(resource, status)


def _resource_problems(resource: StatusPrimitive, status: Status) -> Iterator[Problem]:
    id = resource["name"]
    nodes = resource["nodes"]

    if resource["orphan"] and resource["active"] and not resource["blocked"]:
        # Never advise a refresh. The cluster would forget the service, and start it a second time
        # if it has been renamed.
        text = (
            f"{id} is running, but is no longer configured. {_describe_removal(resource, status)}"
        )
        if any(not instance["orphan"] for instance in _instances(status, id.partition(":")[0])):
            text = f"A surplus instance of {id} is running. {_describe_removal(resource, status)}"
        yield new_problem(kinds.ORPHAN, text, nodes=nodes, resources=[id])
    elif resource["blocked"]:
        yield new_problem(
            kinds.BLOCKED,
            f"{id} is blocked. The cluster will not act on it until you clean it up.",
            nodes=nodes,
            resources=[id],
        )
    elif len(nodes) > 1 and not resource["agent"].startswith("stonith:"):
        # After an interrupted migration, for example, it is on either a lost node or the other one.
        is_known = not any(node["lost"] and node["name"] in nodes for node in status["nodes"])
        yield new_problem(
            kinds.MULTIPLE_ACTIVE,
            f"{id} {'is' if is_known else 'might be'} active on {', '.join(nodes)}.",
            nodes=nodes,
            resources=[id],
        )


def _describe_removal(resource: StatusPrimitive, status: Status) -> str:
    """Return when the running *resource*, which is no longer configured, will be stopped."""
    if status["cluster"].get("keeps_removed"):
        return "It will not be stopped, because stop-orphan-resources is false."
    if status["cluster"]["maintenance"] or any(
        node["maintenance"] for node in status["nodes"] if node["name"] in resource["nodes"]
    ):
        return "It will be stopped when maintenance ends."
    if not resource["managed"]:
        return "It will not be stopped, because it is unmanaged."
    return "It will be stopped once the resources that need it have stopped."


def stopped_resource_problems(status: Status) -> Iterator[Problem]:
    """Report resources that should run and do not, grouped by cause."""
    by_cause: dict[tuple[kinds.ProblemKind, str], list[StatusPrimitive]] = {}
    for resource in leaves(status["resources"]):
        if why := resource.get("why"):
            kind = kinds.NOT_RUNNING if _should_serve(resource, status) else kinds.KEPT_STOPPED
            by_cause.setdefault((kind, why), []).append(resource)
    for (kind, why), resources in by_cause.items():
        names = [*dict.fromkeys(resource["name"] for resource in resources)]
        more = f" and {len(names) - 3} more" if len(names) > 3 else ""
        verb = "is" if len(names) == 1 else "are"
        opening = f"{', '.join(names[:3])}{more} {verb} not running"
        problem = new_problem(kind, f"{opening}: {why}.", resources=names)
        if brief := resources[0].get("why_brief"):
            problem["brief"] = f"{opening}: {brief}."
        yield problem


def unpromoted_problems(status: Status) -> Iterator[Problem]:
    """Report promotable resources that have no primary."""
    for id in status["unpromoted"]:
        kind = kinds.UNPROMOTED
        text = f"{id} is running, but no instance is promoted."
        wait = status["promotion_waits"].get(id)
        drained = [node["name"] for node in status["nodes"] if node["online"] and node["standby"]]
        if id in status["not_meant_to_run"]:
            kind = kinds.KEPT_UNPROMOTED
        elif wait and (drained := [node for node in wait["nodes"] if node in drained]):
            # Ending the standby loses nothing, so no risky command is offered.
            text += f" It is waiting for {listed(wait['nodes'])}. End the standby to lose no data."
            kind = kinds.PRIMARY_IN_STANDBY
        elif wait:
            # The commands that force it are not put in `next`, because alerts recommend running
            # that.
            text += (
                f" It is waiting for {listed(wait['nodes'])}, {wait['reason']}. To accept that "
                f"risk, run: {'; '.join(wait['force'])}"
            )
        yield new_problem(kind, text, resources=[id], standbys=" ".join(drained))


def has_stopped_services(status: Status) -> bool:
    """Return whether a service that should run is not active on any node."""
    resources = list(leaves(status["resources"]))
    active = {resource["name"] for resource in resources if resource["active"]}
    return any(
        resource["name"] not in active and _should_serve(resource, status) for resource in resources
    )


def _should_serve(resource: StatusPrimitive, status: Status) -> bool:
    """Return whether *resource* is a service that should run, so that its outage is critical."""
    is_wanted = resource["managed"] and not (resource["disabled"] or resource["orphan"])
    is_meant = resource["id"].partition(":")[0] not in status["not_meant_to_run"]
    is_service = not resource["agent"].startswith("stonith:")
    return is_wanted and is_meant and is_service


def failure_problems(status: Status) -> Iterator[Problem]:
    """Report the failed operations of each resource once, with their consequence."""
    failures: dict[str, list[StatusFailure]] = {}
    guests = _guests_with_migration_problems(status)
    for failure in status["failures"]:
        if failure["task"] not in MOVES or failure["resource"] not in guests:
            failures.setdefault(failure["resource"], []).append(failure)

    for id, failed in failures.items():
        instances = _instances(status, id)
        healthy = [rsc for rsc in instances if not rsc["failed"] and rsc["pending"] != "start"]
        healthy_nodes = sorted({node for instance in healthy for node in instance["nodes"]})
        description = _describe_failure(id, failed, status)
        conjunction = " and" if _was_found_stopped(_newest(failed)) else "; it"
        nodes = dict.fromkeys(failure["node"] for failure in failed)

        kind = kinds.FAILED_OPERATION
        if healthy_nodes and any(rsc["failed"] and rsc["nodes"] for rsc in instances):
            text = f"{description}{conjunction} has not been recovered there yet."
        elif healthy_nodes:
            text = f"{description}{conjunction} {_describe_recovery(failed, healthy_nodes)}"
        elif any(instance["nodes"] for instance in instances):
            text = f"{description}{conjunction} has not been recovered yet."
            kind = kinds.NOT_RECOVERED if _should_serve(instances[0], status) else kind
        elif any(instance.get("why_code") in ("failed", "suspended") for instance in instances):
            continue  # `stopped_resource_problems` reports this failure as the reason
        else:
            kind = kinds.FAILED_AND_STOPPED
            text = f"{description}."
            if not instances and "manager" in status and not _is_bundle_part(id, status):
                text += " It is no longer configured."
        yield new_problem(kind, text, nodes=nodes, resources=[id])


def _is_bundle_part(id: str, status: Status) -> bool:
    """Return whether *id* is named like a bundle's VIP or connection, which the status omits."""
    bundles = (rsc["id"] for rsc in status["resources"] if rsc["kind"] == "bundle")
    return any(id.startswith(f"{bundle}-") for bundle in bundles)


def _guests_with_migration_problems(status: Status) -> list[str]:
    """Return the guests whose failed migration is already reported as a separate problem."""
    return [migration["resource"] for migration in status["migrations"]]


def _instances(status: Status, id: str) -> list[StatusPrimitive]:
    return [rsc for rsc in leaves(status["resources"]) if rsc["id"].partition(":")[0] == id]


def _newest(failed: Sequence[StatusFailure]) -> StatusFailure:
    return max(failed, key=lambda failure: failure["at"])


def _was_found_stopped(failure: StatusFailure) -> bool:
    # The demote that follows a crash replaces the record of the monitor that noticed it.
    return failure["task"] in ("monitor", "demote") and failure["exit_code"] == _NOT_RUNNING


def _describe_failure(id: str, failed: Sequence[StatusFailure], status: Status) -> str:
    """Return what failed, where and when, and the reason from the agent."""
    last = _newest(failed)
    alike = (f for f in failed if (f["task"], f["at"]) == (last["task"], last["at"]))
    same_nodes = dict.fromkeys(failure["node"] for failure in alike)
    other_nodes = dict.fromkeys(f["node"] for f in failed if f["node"] not in same_nodes)
    nodes = ", ".join(same_nodes)

    # Times are in ISO format. The date is shown only if it is not that of the status.
    date = last["at"][:10]
    time = last["at"][11:19]
    at = f" at {time}" if last["at"] else ""
    if last["at"] and not last["at"].startswith(status["at"][:10]):
        at += f" on {date}"

    reason = f" ({rewrite_reason(last['reason'])})" if last["reason"] else ""
    if other_nodes:
        reason += f", after a failure on {', '.join(other_nodes)}"

    if _was_found_stopped(last):
        return f"{id} was found stopped on {nodes}{at}{reason}"
    is_probe = last["task"] == "monitor" and not last["interval_ms"]
    if "manager" in status and is_probe and last["exit_code"] == _NOT_INSTALLED:
        return f'{id}: its probe returned "not installed" on {nodes}{at}{reason}'
    task = "live migration" if last["task"] in MOVES else last["task"]
    what = "its check" if task in _CHECK_TASKS else f"its {task}"
    return f"{id}: {what} failed on {nodes}{at}{reason}"


def _describe_recovery(failed: Sequence[StatusFailure], where: Sequence[str]) -> str:
    """Return what has become of a resource that the cluster counts as healthy on *where*."""
    last = _newest(failed)
    outcome = last.get("outcome") if last["node"] in where else None
    if outcome == "ignored":
        return "was not restarted, because on-fail is ignore."
    if outcome == "healed":
        return "has recovered there without a restart."

    runs_wherever_it_failed = {failure["node"] for failure in failed} <= {*where}
    if runs_wherever_it_failed:
        was_restarted = outcome == "restarted" and last["task"] in _CHECK_TASKS
        return "was restarted there." if was_restarted else "is now running there."

    nodes = ", ".join(where) if len(where) <= _NODES_MAX else f"{len(where)} other nodes"
    return f"is now running on {nodes}."
