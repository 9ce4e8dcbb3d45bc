"""Decides when a node takes its turn in a rolling update, and which phase comes next."""

from __future__ import annotations

from pcsx.cib.edit.upkeep import DRAINING, FAILED, REBOOTING, RETURNING, RUNNING
from pcsx.shell.upkeep import hindrances
from pcsx.shell.upkeep.hindrances import Hindrance, Status


def refusal(status: Status, me: str) -> Hindrance | None:
    """Return why the node *me* does not even wait for its turn: only a person can change that."""
    failed = [turn for turn in status["rolling"] if turn["phase"] == FAILED]
    if found := hindrances.of_turns({**status, "rolling": failed}, but=me):
        return found
    if hindrances.node_of(status, me).get("maintenance"):
        why = f"{me} is in maintenance, so its services cannot move"
        return Hindrance(why, f"pcsx node unmaintenance {me}")
    return None


def wait_reason(status: Status, me: str) -> Hindrance | None:
    """Return why the node *me* cannot take its turn yet."""
    node = hindrances.node_of(status, me)
    if found := hindrances.of_turns(status, but=me) or hindrances.of_services(status):
        return found
    if not node.get("online"):
        return Hindrance(f"{me} is not online")
    # A node in standby is not a part of the reserve. It only must not be needed for quorum.
    spare = [each["name"] for each in status["reserve"]["nodes"] if each["survives"]]
    return None if node["standby"] and me in spare else hindrances.of_reserve(status)


def next_phase(phase: str, *, reboots: bool) -> str | None:
    """Return the phase after *phase* has succeeded, or None if the turn ends."""
    after_command = REBOOTING if reboots else RETURNING
    return {DRAINING: RUNNING, RUNNING: after_command, REBOOTING: RETURNING}.get(phase)
