"""Compares the result of a repeated probe with this node's operation history.

Resources are probed again after maintenance, and in the search for *extra copies*: instances that
run although the cluster did not start them (`pe/probing/reprobe_scopes.py`). These functions decide
whether such a probe contradicts the history.
"""

import json
from collections.abc import Mapping
from typing import Final

from pcsx.agents.outcome import GENERIC, NOT_RUNNING, OK, RUNNING_PROMOTED, plain
from pcsx.daemon.state.extra_copies import EXTRA_COPIES, PROMOTED, STARTED, copies_in
from pcsx.daemon.state.messages import Pairs
from pcsx.daemon.state.node_states import DONE, PENDING, NodeHistory, failed
from pcsx.daemon.state.records import OpRecord
from pcsx.pe.probing import reprobe_scopes as scopes

_STATE_AFTER: Final = {
    "start": OK,
    "migrate_from": OK,
    "demote": OK,
    "promote": RUNNING_PROMOTED,
    "stop": NOT_RUNNING,
}
"""The exit code with which a probe confirms the state after each successful task."""
_STATES: Final = (OK, NOT_RUNNING, RUNNING_PROMOTED)
_CANNOT_WORK_HERE: Final = range(2, 7)
"""The exit codes of an agent that lacks a program, a file, a permission or a valid configuration.
"""


def recorded_state(history: NodeHistory, resource: str) -> int | None:
    """Return the exit code of a probe that confirms the last one-off operation; None if unknown."""
    last = history.slots(resource).get(f"{resource}_last_0")
    if last is None or last.status == PENDING or failed(last):
        return None
    return plain(last.rc) if last.task == "monitor" else _STATE_AFTER.get(last.task)


def is_confirmed(history: NodeHistory, probe: OpRecord) -> bool:
    """Return whether *probe* gives no reason to change the history of its resource.

    Such a probe is not recorded. It would replace the record of the start, and with it the digest
    by which the scheduler restarts a resource whose parameters were changed during maintenance.
    """
    state = recorded_state(history, probe.resource)
    if state == NOT_RUNNING:
        return is_stopped(history, probe)
    return probe.status == DONE and plain(probe.rc) == state


def is_stopped(history: NodeHistory, probe: OpRecord) -> bool:
    """Return whether *probe* confirms that a resource which was stopped here still is."""
    if _has_found_remains(probe):
        return False
    if probe.rc in _CANNOT_WORK_HERE:
        # The files of a passive node may be on a file system that is mounted elsewhere. A record
        # would ban the resource from this node, or even stop it everywhere.
        return True
    if _has_failed_before(history, probe):
        # The agent always fails here while the resource is stopped. A record would make it active
        # on two nodes, and restart the healthy copy at the end of every maintenance.
        return True
    return probe.status == DONE and plain(probe.rc) == NOT_RUNNING


def _has_found_remains(probe: OpRecord) -> bool:
    """Return whether *probe* found a unit stopped, but other parts of its service running."""
    return probe.agent[0] == "systemd" and (probe.status, probe.rc) == (DONE, GENERIC)


def _has_failed_before(history: NodeHistory, probe: OpRecord) -> bool:
    """Return whether the last failure here is an earlier probe with the same exit code."""
    failure = history.slots(probe.resource).get(f"{probe.resource}_last_failure_0")
    if failure is None or probe.status != DONE:
        return False
    return (failure.key, failure.rc, failure.status) == (probe.key, probe.rc, probe.status)


def is_conclusive(probe: OpRecord) -> bool:
    """Return whether *probe* found its resource either healthy or cleanly stopped."""
    return probe.status == DONE and plain(probe.rc) in _STATES


def is_unverified(attributes: Mapping[str, str], node: str, resource: str) -> bool:
    """Return whether the DC has told *node* that *resource* is or was unmanaged."""
    matching_scopes = (scopes.CLUSTER, scopes.node_scope(node), resource.partition(":")[0])
    return not set(attributes.get(scopes.UNVERIFIED, "").split()).isdisjoint(matching_scopes)


def extra_role(history: NodeHistory, probe: OpRecord) -> str | None:
    """Return the unexpected role that *probe* found; empty if none, None if unknown.

    An error is no evidence of a copy: many agents fail on a node that lacks their file system.
    """
    code = plain(probe.rc)
    resource = probe.resource
    was_stopped = not history.may_run(resource)
    if was_stopped and _has_found_remains(probe):
        return STARTED
    if not is_conclusive(probe):
        return None
    if code == RUNNING_PROMOTED and (was_stopped or recorded_state(history, resource) == OK):
        return PROMOTED
    return STARTED if was_stopped and code == OK else ""


def with_extra_copy(attributes: Mapping[str, str], resource: str, role: str) -> Pairs:
    """Return the attribute that reports an extra copy in *role* (empty: none), if it changes."""
    copies = copies_in(attributes)
    if copies.get(resource, "") == role:
        return ()
    copies = {name: value for name, value in (copies | {resource: role}).items() if value}
    return ((EXTRA_COPIES, json.dumps(copies, sort_keys=True) if copies else ""),)
