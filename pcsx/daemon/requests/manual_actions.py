"""Keeps retries out of the way while an administrator runs a failed resource's agent manually."""

from typing import Final

from pcsx.cib.state.start_failures import (
    MANUAL_ACTION,
    RETRIES_PAUSED,
    START_FAILURES,
    StartFailures,
)
from pcsx.cib.state.transient import Update
from pcsx.daemon.effects import Effect
from pcsx.daemon.member.member import Member
from pcsx.protocol import RunAgent
from pcsx.values import Now

PAUSE_S: Final = 60
"""How long retries wait for the administrator's next command."""
_CHANGING_TASKS: Final = ("start", "stop", "promote", "demote")


def begin_manual_action(member: Member, request: RunAgent, now: Now) -> list[Effect]:
    """Tell the DC to start nothing beside *request*, if its resource has failed."""
    nodes = member.cluster_state.node_table.nodes.values()
    id = request.resource
    has_failed = any(START_FAILURES + id in node.attributes for node in nodes)
    if not has_failed or request.task not in _CHANGING_TASKS:
        return []
    until_s = now.wall_s + request.timeout_ms // 1000 + PAUSE_S
    return member.set_attributes(Update(member.me, MANUAL_ACTION + id, str(until_s)), now)


def end_manual_action(member: Member, request: RunAgent, rc: int, now: Now) -> list[Effect]:
    """Pause the retries. After a successful start, retry at once, so that the probes find it."""
    id = request.resource
    attributes = member.local.attributes
    if member.gone or MANUAL_ACTION + id not in attributes or request.task not in _CHANGING_TASKS:
        return []
    is_started = request.task == "start" and rc == 0
    values = {RETRIES_PAUSED + id: "" if is_started else str(now.wall_s + PAUSE_S)}
    if is_started and (failures := StartFailures.parse(attributes.get(START_FAILURES + id, ""))):
        values[START_FAILURES + id] = failures._replace(is_ready=True).value
    values[MANUAL_ACTION + id] = ""
    updates = (Update(member.me, name, value) for name, value in values.items())
    return [effect for update in updates for effect in member.set_attributes(update, now)]
