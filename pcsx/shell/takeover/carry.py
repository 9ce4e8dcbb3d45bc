"""Carry the running state (`cib/changes/running_state.py`) from one cluster manager to the other.

Agents' records are part of the configuration, and travel with it. The rest is written with
Pacemaker's tools, which pcsx provides too.
"""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from pcsx.cib.changes.running_state import NodeValue, RunningState


class ToolCommand(NamedTuple):
    """A call of one of Pacemaker's tools."""

    tool: str
    words: tuple[str, ...]


def commands_to_set(
    wanted: RunningState, present: RunningState, nodes: Collection[str]
) -> Iterator[ToolCommand]:
    """Yield the commands that give a manager with the state *present* the *wanted* one.

    Attributes are set only on *nodes*, because those of an offline node are void.
    """
    known = set(_values(present))
    for node, name, value in _values(wanted):
        if node in nodes and (node, name, value) not in known:
            yield _attribute_command(node, name, f"--update={value}")
    present_tickets = dict(present.tickets)
    for id, pairs in wanted.tickets:
        for name, value in pairs:
            if (name, value) not in present_tickets.get(id, ()):
                words = (f"--ticket={id}", f"--set-attr={name}", f"--attr-value={value}", "--force")
                yield ToolCommand("crm_ticket", words)


def commands_to_delete(
    wanted: RunningState, present: RunningState, nodes: Collection[str]
) -> Iterator[ToolCommand]:
    """Yield the commands that delete what *present* has and *wanted* does not.

    A ticket that was revoked in the meantime must not stay granted: it may be in use elsewhere.
    """
    kept = {(value.node, value.name) for value in _values(wanted)}
    for node, name, _ in _values(present):
        if node in nodes and (node, name) not in kept:
            yield _attribute_command(node, name, "--delete")
    wanted_tickets = dict(wanted.tickets)
    for id, pairs in present.tickets:
        for name, _ in pairs:
            if name not in dict(wanted_tickets.get(id, ())):
                words = (f"--ticket={id}", f"--delete-attr={name}", "--force")
                yield ToolCommand("crm_ticket", words)


def lacks_attributes(present: RunningState, wanted: RunningState, nodes: Collection[str]) -> bool:
    """Return whether *present* lacks an attribute of *wanted*. A probe may have set a new value."""
    known = {(value.node, value.name) for value in _values(present)}
    return any(node in nodes and (node, name) not in known for node, name, _ in _values(wanted))


def _values(state: RunningState) -> tuple[NodeValue, ...]:
    return (*state.attributes, *state.failures, *state.unfencing)


def _attribute_command(node: str, name: str, change: str) -> ToolCommand:
    words = (f"--node={node}", f"--name={name}", "--lifetime=reboot", change)
    return ToolCommand("crm_attribute", words)
