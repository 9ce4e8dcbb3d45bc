"""Probes resources on all nodes when their maintenance ends, before any other action on them.

An administrator may have moved an unmanaged resource by hand, so its history cannot be trusted. The
DC remembers each *scope* (a resource, a node or the whole cluster) that is unmanaged
(`pe/probing/reprobe_scopes.py`). When a plan shows that a scope is managed again, that plan is
discarded, and the next ones contain the probes. The scopes are stored as an attribute on every node
until the probes have finished, so that a new DC finds them.
"""

from collections.abc import Collection
from dataclasses import replace

from pcsx.cib.document import Cib
from pcsx.cib.nodes.remote import NodeKind
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.cib.resources.left_alone import left_alone, nodes_left_alone
from pcsx.cib.state.status import Situation
from pcsx.daemon.ports.controller import MulticastOrder
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import AttributesChanged
from pcsx.daemon.state.node_states import NodeStatusTable
from pcsx.pe.probing import reprobe_scopes as scopes
from pcsx.pe.transition import Transition
from pcsx.values import Now, parse_bool


class Reprobes:
    """The scopes whose histories cannot be trusted, and the progress of their probes."""

    def __init__(self, cluster_state: ClusterState) -> None:
        self._cluster_state = cluster_state
        self._unverified: set[str] = set()
        """The scopes that are unmanaged, or were and have not been probed since."""
        self._due: set[str] = set()
        """The unverified scopes that are managed again, and so must be probed."""
        self._done: set[str] = set()
        """`NODE/RESOURCE` of the probes that have ended since the last scope became due."""
        self._ordered: dict[tuple[int, int, int], str] = {}
        """`NODE/RESOURCE` of each probe without a result, by term, transition and action."""
        self._is_complete_plan = False
        """Whether the plan that is being computed contains all probes that are still missing."""
        self._configured: tuple[Cib | None, frozenset[str]] = (None, frozenset())
        """The cache of `_configured_scopes`: a CIB and its scopes."""
        self._seen: frozenset[str] = frozenset()
        """The scopes that were unmanaged at the last event."""
        self._stored: dict[int, str] = {}
        """The attribute that was last sent to each node since its status."""

    def clear(self) -> None:
        """Forget the progress, because this node is no longer the DC. The next DC probes again."""
        self._due.clear()
        self._unverified.clear()
        self._seen = frozenset()
        self._configured = (None, frozenset())
        self._stored.clear()

    def nodes_changed(self) -> None:
        """Read the nodes' attributes again, because a node that has joined may know more scopes."""
        self._stored.clear()

    def update_scopes(self, now: Now) -> list[MulticastOrder]:
        """Track changes of the unmanaged scopes, and store the scopes on all nodes."""
        # Plans alone would miss a maintenance that begins and ends between two of them.
        seen = self._configured_scopes(now) | self._transient_scopes()
        changed = seen ^ self._seen
        self._seen = seen
        self._unverified |= changed
        self._due -= changed

        # Adopt the scopes of each node whose attribute has not been read yet.
        nodes = self._present_nodes()
        for id, node in nodes.items():
            if id not in self._stored:
                self._stored[id] = stored = node.attributes.get(scopes.UNVERIFIED, "")
                self._unverified.update(stored.split())

        # Send the combined scopes to the nodes that have a different value.
        value = " ".join(sorted(self._unverified))
        outdated = [id for id in nodes if self._stored[id] != value]
        self._stored |= dict.fromkeys(outdated, value)
        pairs = ((scopes.UNVERIFIED, value),)
        return [MulticastOrder(AttributesChanged(id, pairs)) for id in outdated]

    def annotate(self, situation: Situation, *, is_busy: bool) -> Situation:
        """Return the scheduler's input *situation* with a request for the probes that are due.

        *is_busy*: operations are still running, so the plan omits the probes of related resources.
        """
        self._is_complete_plan = not is_busy
        if not self._due:
            return situation
        state = self._cluster_state
        absent = (id for id, node in state.node_table.nodes.items() if not node.present)
        done = self._done | {scopes.node_scope(state.name_of(id)) for id in absent}
        request = [(scopes.DUE, " ".join(sorted(self._due))), (scopes.DONE, " ".join(sorted(done)))]
        return replace(situation, attributes=(*situation.attributes, *request))

    def accept(self, transition: Transition, unmanaged: Collection[str]) -> bool:
        """Return whether *transition*, which treats the scopes *unmanaged* as such, may run.

        It must not if it manages a scope again without probes: it would start a second copy of a
        service that was moved by hand.
        """
        self._unverified.update(unmanaged)
        self._due.difference_update(unmanaged)
        if released := self._unverified.difference(unmanaged, self._due):
            self._due |= released
            # Earlier probes may have run before the administrator had finished.
            self._done.clear()
            self._ordered.clear()
            return False

        if self._due and self._is_complete_plan and not self._has_probes_left(transition):
            self._unverified -= self._due
            self._due.clear()
        return True

    def _has_probes_left(self, transition: Transition) -> bool:
        """Return whether *transition* has reprobes, or skips them on a node that it fences.

        If a cleanup spares that node, its history would go on showing a service that was stopped
        by hand, and the service would never be started.
        """
        state = self._cluster_state
        fenced = {state.id_of(a.node or "") for a in transition.actions if a.task == "stonith"}
        return has_reprobes(transition) or not fenced.isdisjoint(self._present_nodes())

    def begin(self, transition: Transition, term: int, number: int) -> None:
        """Record the probes of *transition*, which begins with this *term* and *number*."""
        if not self._due:
            return
        for action in transition.actions:
            if action.is_probe and action.meta_value(scopes.PURPOSE):
                self._ordered[term, number, action.id] = f"{action.node}/{action.resource}"

    def finish(self, term: int, transition: int, action: int) -> None:
        """Note that an action has a result, if it is one of the probes."""
        if (probe := self._ordered.pop((term, transition, action), None)) is not None:
            self._done.add(probe)

    def _present_nodes(self) -> dict[int, NodeStatusTable]:
        nodes = self._cluster_state.node_table.nodes
        return {id: nodes[id] for id in sorted(nodes) if nodes[id].present}

    def _configured_scopes(self, now: Now) -> frozenset[str]:
        """Return the scopes that the configuration may make unmanaged, ignoring its rules."""
        state = self._cluster_state
        cib = state.ledger.replica.cib
        if self._configured[0] is not cib:
            names = {id.removesuffix("/") for id in left_alone(cib)}
            if not state.options.maintenance_mode:
                nodes = [str(node.name) for node in state.config.nodes]
                nodes += [
                    name for name, node in state.implied.items() if node.kind is not NodeKind.BUNDLE
                ]
                names.update(map(scopes.node_scope, nodes_left_alone(cib, nodes)))
            elif cluster_options(cib, now.wall).maintenance_mode:
                names.add(scopes.CLUSTER)
            self._configured = (cib, frozenset(names))
        return self._configured[1]

    def _transient_scopes(self) -> set[str]:
        state = self._cluster_state
        return {
            scopes.node_scope(state.name_of(id))
            for id, node in state.node_table.nodes.items()
            if parse_bool(node.attributes.get("maintenance", ""))
        }


def has_reprobes(transition: Transition) -> bool:
    """Return whether *transition* probes resources after their maintenance."""
    probes = (action for action in transition.actions if action.is_probe)
    return any(probe.meta_value(scopes.PURPOSE) for probe in probes)
