"""Decide when a node may start its rolling update, and which phase comes next.

Only one node is updated at a time; that node holds the *turn*.
"""

from pcsx.cib.edit.procedures import DRAINING, FAILED, REBOOTING, RETURNING, RUNNING
from pcsx.common.status_model import Status, node_named
from pcsx.shell.procedures import blockers
from pcsx.shell.procedures.blockers import Blocker, ProcedureStatus


def refusal_reason(status: Status, me: str) -> Blocker | None:
    """Return why the node *me* must fail instead of wait, as only an administrator can help."""
    failed = [turn for turn in status["rolling"] if turn["phase"] == FAILED]
    if blocker := blockers.find_active_update(status | {"rolling": failed}, but=me):
        return blocker
    if (node := node_named(status, me)) and node["maintenance"]:
        why = f"{me} is in maintenance, so its services cannot be moved"
        return Blocker(why, f"pcsx node unmaintenance {me}")
    return None


def wait_reason(status: ProcedureStatus, me: str) -> Blocker | None:
    """Return why the node *me* has to keep waiting for its turn, or None."""
    node = node_named(status, me)
    if blocker := blockers.find_active_update(status, but=me) or blockers.find_critical_problem(
        status
    ):
        return blocker
    if node is None or not node["online"]:
        return Blocker(f"{me} is not online")
    # A node in standby is not a failover target, so updating it is safe as long as the cluster
    # survives losing it, that is, does not need its vote for quorum.
    dispensable = [entry["name"] for entry in status["reserve"]["nodes"] if entry["survives"]]
    return (
        None if node["standby"] and me in dispensable else blockers.find_readiness_problem(status)
    )


def next_phase(phase: str, *, reboots: bool) -> str | None:
    """Return the phase that follows a successful *phase*, or None if the update is complete."""
    after_command = REBOOTING if reboots else RETURNING
    return {DRAINING: RUNNING, RUNNING: after_command, REBOOTING: RETURNING}.get(phase)
