"""Predict the CIB that the next cluster manager will have once it has probed the services.

The next manager has no operation history. It knows only where its probes find each resource, and
the running state that was carried over. Scheduling that CIB shows what it would do, before anything
has been changed.
"""

from collections.abc import Collection, Iterator, Mapping
from typing import Final

from pcsx.cib.changes import running_state
from pcsx.cib.document import Cib
from pcsx.cib.pacemaker.handover import ProbeResult, with_probes
from pcsx.pe.actions.changes import current_digest_parameters
from pcsx.pe.digests import digest_of
from pcsx.pe.model import Bundle, Node, Primitive, Role, WorkingSet
from pcsx.pe.probing.reprobes import history_name
from pcsx.shell.output.running import read_now

_RUNNING: Final = 0
_NOT_INSTALLED: Final = 5
_STOPPED: Final = 7
_PROMOTED: Final = 8
_CANNOT_RUN: Final = ("2", "3", "4", "5", "6")
"""The exit codes with which an agent rules out a node, or all nodes."""


def as_probed(configuration: Cib, observed: Cib, unusable: Collection[str] = ()) -> Cib:
    """Return *configuration* with the status that probes of the cluster *observed* would give.

    The next manager cannot run the agents of the resources *unusable*.
    """
    work = read_now(observed)
    missing = dict.fromkeys(unusable, _NOT_INSTALLED)
    probes = {
        node.name: list(_probes(work, node, _failed_probes(observed, node.name) | missing))
        for node in work.nodes
        if node.online and not node.is_lost
    }
    probed = with_probes(configuration, probes)
    return running_state.with_status(probed, running_state.read(observed))


def _failed_probes(observed: Cib, node: str) -> dict[str, int]:
    """Return the exit codes of the probes that found *node* unable to run their resources.

    The next probe will find the same. Other failures are known only by their fail counts.
    """
    return {
        history.get("id", ""): int(probe.get("rc-code", ""))
        for state in observed.tree.iterfind("status/node_state")
        if state.get("uname") == node
        for history in state.iterfind("lrm/lrm_resources/lrm_resource")
        for probe in history.iterfind("lrm_rsc_op[@operation='monitor'][@interval='0']")
        if probe.get("rc-code") in _CANNOT_RUN and history.find("*[@operation='start']") is None
    }


def _probes(work: WorkingSet, node: Node, failures: Mapping[str, int]) -> Iterator[ProbeResult]:
    """Yield the probe of each resource on *node*. Bundles are stopped during a takeover."""
    instances: dict[str, list[Primitive]] = {}
    for top in work.resources:
        if not (top.removed or isinstance(top, Bundle)):
            for primitive in top.primitives():
                instances.setdefault(history_name(primitive), []).append(primitive)
    for name, siblings in instances.items():
        primitive = next((rsc for rsc in siblings if node in rsc.active), siblings[0])
        rc = failures.get(name) or failures.get(primitive.base_id) or _probe_result(primitive, node)
        params, _ = current_digest_parameters(work, primitive, node, "monitor", 0)
        yield ProbeResult(name, primitive.agent, rc, digest_of(params))


def _probe_result(primitive: Primitive, node: Node) -> int:
    # A fence device runs only inside the manager that has started it.
    if node not in primitive.active or primitive.is_fence_device:
        return _STOPPED
    return _PROMOTED if primitive.role == Role.PROMOTED else _RUNNING
