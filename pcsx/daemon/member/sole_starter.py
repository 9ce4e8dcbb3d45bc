"""Keeps everybody but the cluster from starting a service on this node.

A systemd unit gets a start guard (`common/start_guards.py`). Containers and guests have no such
thing, so the search that finds a second copy of them kills it (`Executor`).
"""

from collections import Counter
from collections.abc import Mapping
from typing import Final

from pcsx.agents.invoke import start_record_path
from pcsx.cib.document import Cib, by_sections
from pcsx.cib.evaluate import RuleContext
from pcsx.cib.resources.discovery import find_undiscovered
from pcsx.cib.resources.left_alone import left_alone, meta_values, nodes_left_alone
from pcsx.daemon.effects import Effect, GuardUnits
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.member.guarded_units import ResourceUnit, UnitRole, list_units
from pcsx.daemon.ports.part import CibApplied, MemberPart, MessageHandler, NewsHandler
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.duplicates import runs_under_control
from pcsx.daemon.state.ledger import Admitted
from pcsx.daemon.state.messages import AttributesChanged
from pcsx.daemon.state.node_states import RUNS_PACEMAKER
from pcsx.readiness.start_checks import SKIP
from pcsx.status.extra_copies import SKIPPED
from pcsx.values import Now, parse_bool

REPAIR_INTERVAL_MS: Final = 60_000
"""Interval at which the guards are restored, in case another program has deleted them."""


class SoleStarter(MemberPart):
    """Decides which units are guarded here, and which copies are extra, during the run *boot*."""

    def __init__(self, cluster_state: ClusterState, local: LocalNode, boot: int) -> None:
        self._cluster_state = cluster_state
        self._local = local
        self._boot = boot
        self._guards: GuardUnits | None = None
        self._due_ms: int | None = None

    @property
    def deadline_ms(self) -> int | None:
        """Return when the guards are restored."""
        return self._due_ms

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of a new configuration, and of this node's admission."""
        return dict.fromkeys((CibApplied, Admitted), lambda _news, now: self._update_guards(now))

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handler of the attributes that suspend the cluster's control."""
        return {AttributesChanged: self._on_attributes}

    def _on_attributes(self, _sender: int, change: AttributesChanged, now: Now) -> list[Effect]:
        if any(name in ("maintenance", RUNS_PACEMAKER) for name, _ in change.attributes):
            return self._update_guards(now)
        return []

    def tick(self, now: Now) -> list[Effect]:
        """Have all guards written again."""
        self._guards = None
        self._due_ms = None
        return self._update_guards(now)

    def _update_guards(self, now: Now) -> list[Effect]:
        # Until then, the log is being replayed. An old configuration may lack a unit or be in
        # maintenance, and the booting machine would start a second copy.
        state = self._cluster_state
        if not state.ledger.boots.is_admitted(state.me, self._boot):
            return []

        guards = self._choose_guards(now)
        if guards == self._guards:
            return []

        self._guards = guards
        self._due_ms = now.ms + REPAIR_INTERVAL_MS if guards.units else None
        return [guards]

    def _choose_guards(self, now: Now) -> GuardUnits:
        state = self._cluster_state
        cib = state.ledger.replica.cib
        units = list_units(cib)

        # Pacemaker must be able to start its units at boot, before this daemon runs.
        if not units or state.beside_pacemaker:
            return GuardUnits(frozenset(), lifted=frozenset())

        resources = {entry.resource for entry in units}
        undiscovered = find_undiscovered(cib, resources, self._describe_node(cib, now))
        local_units = [entry for entry in units if entry.resource not in undiscovered]
        guarded = frozenset(entry.unit for entry in local_units) - _list_exempt_units(cib)

        is_in_maintenance = parse_bool(self._local.attributes.get("maintenance", ""))
        if is_in_maintenance or nodes_left_alone(cib, [str(state.name)]):
            return GuardUnits(guarded, lifted=guarded)

        unmanaged = set(left_alone(cib))
        lifted = guarded & {entry.unit for entry in units if entry.resource in unmanaged}

        host = self._local.executor.host
        start_records = frozenset(
            (entry.unit, start_record_path(entry.resource, host))
            for entry in local_units
            if entry.role is UnitRole.INDIRECT and entry.unit in guarded - lifted
        )
        return GuardUnits(guarded, lifted, start_records)

    def _describe_node(self, cib: Cib, now: Now) -> RuleContext:
        state = self._cluster_state
        pairs = cib.tree.iterfind(f"configuration/nodes/node[@id='{state.me}']//nvpair")
        permanent = {pair.get("name", ""): pair.get("value", "") for pair in pairs}
        built_in = {"#uname": str(state.name), "#id": str(state.me), "#kind": "cluster"}
        return RuleContext(now.wall, permanent | self._local.attributes | built_in)

    def is_extra_copy(self, resource: str) -> bool:
        """Return whether *resource* belongs to another node, if it is found running here."""
        state = self._cluster_state
        cib = state.effective_cib
        if resource not in _list_single_resources(cib):
            return False

        # An administrator may have moved it here, and the other node's history is then outdated.
        if self._local.unmanaged(cib, [resource]):
            return False

        others = (id for id in state.members if id != state.me and state.is_online(id))
        return any(
            runs_under_control(state.node_table.nodes[id].history, resource)
            and not nodes_left_alone(cib, [state.name_of(id)])
            for id in others
        )


@by_sections("resources", "rsc_defaults")
def _list_exempt_units(cib: Cib) -> frozenset[str]:
    """Return the units that get no guard. Of a unit's resources, the most lenient one decides."""
    units = list_units(cib)
    single = _list_single_resources(cib)
    unchecked = _list_unchecked_resources(cib)
    user_counts = Counter(entry.unit for entry in units)

    def is_exempt(entry: ResourceUnit) -> bool:
        # A database runs on all nodes too, but its unit would start a former primary as a primary.
        if entry.role is UnitRole.RIVAL and entry.keeps_data:
            return entry.resource in unchecked

        # Such a unit's permit can follow only one resource.
        if entry.role is UnitRole.INDIRECT and user_counts[entry.unit] > 1:
            return True
        return entry.resource not in single

    return frozenset(entry.unit for entry in units if is_exempt(entry))


@by_sections("resources", "rsc_defaults")
def _list_unchecked_resources(cib: Cib) -> frozenset[str]:
    """Return the primitives of which the user allows copies."""
    return frozenset(
        element.get("id", "")
        for element, values in meta_values(cib, SKIP)
        if SKIPPED in " ".join(values).replace(",", " ").split()
    )


@by_sections("resources", "rsc_defaults")
def _list_single_resources(cib: Cib) -> frozenset[str]:
    """Return the primitives that must not run on a second node, unless the user allows that."""
    uncloned = {
        element.get("id", "")
        for element in cib.tree.iterfind("configuration/resources//primitive")
        if next(element.iterancestors("clone", "master", "bundle"), None) is None
    }
    return frozenset(uncloned - _list_unchecked_resources(cib))
