"""Choose the actions that the web UI offers for a service or a node, from its present state.

`user_actions.py` has the command of each. An action is offered only where it would change anything.
"""

from collections.abc import Sequence

from pcsx.common.status_model import JobStatus, StatusNode, StatusPrimitive, StatusResource
from pcsx.shell.web.overview_model import NodeAction, ServiceAction


def list_service_actions(
    resource: StatusResource,
    primitives: Sequence[StatusPrimitive],
    jobs: Sequence[JobStatus],
    *,
    has_failures: bool,
) -> list[ServiceAction]:
    """Return the actions for the top-level *resource*, which consists of the *primitives*."""
    is_active = any(primitive["nodes"] for primitive in primitives)
    is_disabled = [primitive["disabled"] for primitive in primitives]
    has_failed = any(primitive["failed"] or primitive["blocked"] for primitive in primitives)

    # The cluster starts, stops and moves nothing that it does not manage.
    is_managed = resource["managed"]
    conditions: dict[ServiceAction, bool] = {
        "move": is_managed and is_active and resource["kind"] != "clone",
        "start": is_managed and any(is_disabled),
        "stop": is_managed and not all(is_disabled),
        "restart": is_managed and is_active and not jobs,
        "cleanup": has_failures or has_failed,
        "run-job": len(jobs) == 1 and is_active,
        "clear-job": len(jobs) == 1 and bool(jobs[0]["troubled_runs"]),
    }
    return [action for action, is_offered in conditions.items() if is_offered]


def list_node_actions(node: StatusNode, *, may_be_running: bool) -> list[NodeAction]:
    """Return the actions for *node*. If it is offline, it *may_be_running* services still."""
    conditions: dict[NodeAction, bool] = {
        "standby": node["online"] and not node["standby"],
        "unstandby": node["standby"],
        "confirm-off": may_be_running and node["type"] == "member",
    }
    return [action for action, is_offered in conditions.items() if is_offered]
