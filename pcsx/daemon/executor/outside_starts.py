"""Decides how a member or a remote node keeps others than the cluster from starting a service.

A systemd unit gets a start guard (`common/start_guards.py`). Containers and guests have no such
thing, so the search that finds a second copy of them kills it (`Executor`).
"""

from collections import Counter
from collections.abc import Mapping
from typing import Final, NamedTuple

from pcsx.agents.invoke import Host, start_record_path
from pcsx.catalog.model import parse_key
from pcsx.catalog.tables import KILLED_COPY_AGENTS
from pcsx.cib.document import Cib, by_sections
from pcsx.cib.edit.read import agents_everywhere
from pcsx.cib.evaluate import RuleContext
from pcsx.cib.nodes.remote import NodeKind
from pcsx.cib.resources.discovery import find_undiscovered
from pcsx.cib.resources.left_alone import left_alone, meta_values, nodes_left_alone
from pcsx.daemon.effects import GuardUnits
from pcsx.daemon.executor.guarded_units import ResourceUnit, UnitRole, list_units
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.duplicates import runs_under_control
from pcsx.readiness.start_checks import SKIP
from pcsx.status.extra_copies import SKIPPED
from pcsx.values import Now, parse_bool

REPAIR_INTERVAL_MS: Final = 60_000
"""Interval at which the guards are restored, in case another program has deleted them."""


class GuardChoice(NamedTuple):
    """The guards of one node, as in `GuardUnits`, but sorted and without that node's paths."""

    units: tuple[str, ...] = ()
    lifted: tuple[str, ...] = ()
    indirect: tuple[tuple[str, str], ...] = ()
    """Each guarded unit that an agent starts, with the agent's resource."""
    managed_units: tuple[str, ...] = ()
    resource_units: tuple[str, ...] = ()

    def to_effect(self, host: Host) -> GuardUnits:
        """Return the effect that installs these guards on *host*."""
        records = ((unit, start_record_path(resource, host)) for unit, resource in self.indirect)
        return GuardUnits(
            frozenset(self.units),
            lifted=frozenset(self.lifted),
            start_records=frozenset(records),
            managed_units=frozenset(self.managed_units),
            resource_units=frozenset(self.resource_units),
        )


NO_GUARDS: Final = GuardChoice()


def choose_guards(
    state: ClusterState, node: int, attributes: Mapping[str, str], now: Now
) -> GuardChoice:
    """Return the guards of *node*, which has the transient *attributes*."""
    cib = state.ledger.replica.cib
    units = list_units(cib)
    unguarded = GuardChoice(
        managed_units=tuple(sorted({entry.unit for entry in units if entry.role is UnitRole.OWN})),
        resource_units=tuple(sorted({entry.unit for entry in units})),
    )

    # Pacemaker must be able to start its units at boot, before this daemon runs.
    if not units or state.beside_pacemaker:
        return unguarded

    resources = {entry.resource for entry in units}
    undiscovered = find_undiscovered(cib, resources, _describe_node(state, node, attributes, now))
    local_units = [entry for entry in units if entry.resource not in undiscovered]
    guarded = {entry.unit for entry in local_units} - _list_exempt_units(cib)

    if _is_in_maintenance(state, node, attributes):
        lifted = guarded
    else:
        unmanaged = set(left_alone(cib))
        lifted = guarded & {entry.unit for entry in units if entry.resource in unmanaged}

    indirect = (
        (entry.unit, entry.resource)
        for entry in local_units
        if entry.role is UnitRole.INDIRECT and entry.unit in guarded - lifted
    )
    return unguarded._replace(
        units=tuple(sorted(guarded)), lifted=tuple(sorted(lifted)), indirect=tuple(sorted(indirect))
    )


def _is_in_maintenance(state: ClusterState, node: int, attributes: Mapping[str, str]) -> bool:
    """Return whether the cluster leaves *node* alone, which has the transient *attributes*."""
    if parse_bool(attributes.get("maintenance", "")):
        return True
    return bool(nodes_left_alone(state.ledger.replica.cib, [state.name_of(node)]))


def _describe_node(
    state: ClusterState, node: int, attributes: Mapping[str, str], now: Now
) -> RuleContext:
    name = state.name_of(node)
    built_in = {"#uname": name, "#id": str(node), "#kind": "cluster"}
    if implied := state.implied.get(name):
        built_in["#id"] = name
        built_in["#kind"] = "remote" if implied.kind is NodeKind.REMOTE else "container"

    permanent = {
        pair.get("name", ""): pair.get("value", "")
        for element in state.ledger.replica.cib.tree.iterfind("configuration/nodes/node")
        if element.get("uname") == name
        for pair in element.iter("nvpair")
    }
    return RuleContext(now.wall, {**permanent, **attributes, **built_in})


def is_extra_copy(state: ClusterState, node: int, resource: str) -> bool:
    """Return whether the managed *resource* belongs elsewhere, if it is found running on *node*."""
    cib = state.effective_cib
    if resource not in _list_single_resources(cib):
        return False

    return any(
        runs_under_control(other.history, resource)
        and not nodes_left_alone(cib, [state.name_of(id)])
        for id, other in state.node_table.nodes.items()
        if id != node and _is_reporting(state, id)
    )


def _is_reporting(state: ClusterState, node: int) -> bool:
    """Return whether the history of *node* is current. A lost node may run nothing any more."""
    if node not in state.ledger.remotes.by_id:
        return state.is_online(node)

    remote = state.node_table.nodes[node]
    return remote.present and not state.ledger.boots.is_over(node, remote.boot.counter)


def list_foreign_copies(
    state: ClusterState, node: int, attributes: Mapping[str, str]
) -> tuple[str, ...]:
    """Return the stacks and guests that the remote *node* kills if a search finds them there."""
    if state.beside_pacemaker or _is_in_maintenance(state, node, attributes):
        return ()

    candidates = _list_killed_resources(state.ledger.replica.cib)
    return tuple(id for id in candidates if is_extra_copy(state, node, id))


@by_sections("resources", "rsc_defaults")
def _list_killed_resources(cib: Cib) -> tuple[str, ...]:
    """Return the managed primitives of which a second copy is killed."""
    ids = {id for id, agent in agents_everywhere(cib) if parse_key(agent) in KILLED_COPY_AGENTS}
    return tuple(sorted(ids - set(left_alone(cib))))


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
