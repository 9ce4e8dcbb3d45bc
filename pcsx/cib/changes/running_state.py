"""Define *running state*: what a cluster has observed or is doing, as opposed to its configuration.

| state                    | where it is kept                                                  |
|--------------------------|-------------------------------------------------------------------|
| transient attributes     | the status section                                                |
| fail counts              | the status section, among the transient attributes                |
| tickets                  | the status section                                                |
| agents' records          | cluster properties and permanent node attributes                  |
| DRBD's fences            | location constraints (`drbd_fences.py`)                           |
| drills, rolling updates  | permanent node attributes and constraints (`edit/procedures.py`)      |
| timers                   | the log, outside the CIB, so that no configuration can reach them |

Two rules follow. Whatever replaces the cluster manager under running services carries the status
over (`read`, `with_status`). Whatever replaces the configuration leaves the rest as it is
(`with_state_of`). The operation history is not running state, because probes rebuild it.

Besides the agents' records, the properties in which the cluster describes itself count as records.
A guest's current disk images are part of its definition, which `services/vm/image_rules.py` guards.
"""

from collections.abc import Callable, Collection, Iterator
from copy import deepcopy
from enum import Enum
from functools import cache
from typing import Final, NamedTuple

from lxml import etree

from pcsx.catalog.tables import RECORD_PREFIXES
from pcsx.cib.changes.agent_records import DATABASE_SET, RecordOwners
from pcsx.cib.document import Cib
from pcsx.cib.edit import nodes, procedures
from pcsx.cib.edit.tree import Element, edited, free_id, remove, section
from pcsx.cib.nodes.members import members_of
from pcsx.cib.properties import attributes
from pcsx.cib.properties.options import CLUSTER
from pcsx.cib.resources.drbd_fences import fences_of, with_fences_of
from pcsx.cib.security.controls import NODE_STATE_ATTRIBUTES
from pcsx.cib.state import tickets
from pcsx.cib.state.status import placed
from pcsx.common.lean import dataclass
from pcsx.common.watchdog_tests import LAST_TEST

CLUSTER_FACTS: Final = frozenset(
    (
        "cluster-name",
        "cluster-uuid",
        "cluster-infrastructure",
        "dc-version",
        "have-watchdog",
        "have-leases",
        "last-lrm-refresh",
        "arm-watchdog",  # a backup must not arm the watchdogs of machines that nobody has checked
    )
)
"""The properties in which a cluster describes itself."""
_REQUESTS: Final = frozenset(("shutdown", "terminate"))
"""The node attributes that ask for a node to be shut down or fenced, once."""
_RESTART_PREFIX: Final = "pcsx-restart-"
"""Begins the name of a restarting daemon's mark, and the id of the maintenance that it sets."""
_UNFENCING: Final = frozenset(("#node-unfenced", "#digests-all", "#digests-secure"))

type AgentNames = Callable[[], Collection[str]]
"""Returns the names of the properties and node attributes that agents are known to have written.

This finds the records of agents that `agent_records.py` does not know. It reads the change history,
so it is called only if needed.
"""


class TransientKind(Enum):
    """What a transient attribute holds."""

    VALUE = "value"
    """Set by an agent or an administrator: `pingd`, a promotion score, `standby`, `#health-*`."""
    FAILURE = "failure"
    """A fail count, or the time of the last failure."""
    UNFENCING = "unfencing"
    """When, and with which devices, the node was unfenced."""
    INTERNAL = "internal"
    """Belongs to one run of one cluster manager, and is never carried over."""


class NodeValue(NamedTuple):
    """A transient attribute of the node with the name *node*."""

    node: str
    name: str
    value: str


class RecordKey(NamedTuple):
    """Identifies a record: an attribute of *node*, or a cluster property if *node* is empty."""

    node: str
    name: str


class StateRecord(NamedTuple):
    """Running state in the configuration. *owner* is its resource, if it has a known one."""

    key: RecordKey
    value: str
    owner: str


class Replacement(NamedTuple):
    """A configuration that is ready to replace the current one."""

    cib: Cib
    kept: tuple[RecordKey, ...]
    """The records for which the new configuration had another value, which was not used."""
    adopted: tuple[str, ...]
    """The resources whose records were taken from it, because the cluster knew nothing of them."""
    fences: tuple[str, ...]
    """The fence constraints of DRBD that the new configuration lacked."""


@dataclass(frozen=True, slots=True)
class RunningState:
    """The running state in a CIB. Each field is sorted."""

    attributes: tuple[NodeValue, ...] = ()
    failures: tuple[NodeValue, ...] = ()
    unfencing: tuple[NodeValue, ...] = ()
    tickets: tuple[tuple[str, tickets.Pairs], ...] = ()


def kind_of(stored_name: str) -> TransientKind:
    """Classify a transient attribute, by its name in a CIB or as a daemon stores it."""
    _, name = placed(stored_name)
    if name.startswith(("fail-count-", "last-failure-")):
        return TransientKind.FAILURE
    if name in _UNFENCING:
        return TransientKind.UNFENCING
    # A request that was carried over would shut down or fence the node a second time.
    if name in _REQUESTS or name == "probe_complete":
        return TransientKind.INTERNAL
    if name.startswith("#") and not name.startswith("#health"):
        return TransientKind.INTERNAL
    return TransientKind.VALUE


def read(cib: Cib) -> RunningState:
    """Return the running state in *cib*, which can be ours or Pacemaker's."""
    names = {state.get("uname", "") for state in cib.tree.iterfind("status/node_state")}
    values = sorted(
        NodeValue(node, name, value)
        for node in names - {""}
        for name, value in attributes.transient_attributes(cib, node).items()
    )

    def of_kind(kind: TransientKind) -> tuple[NodeValue, ...]:
        return tuple(value for value in values if kind_of(value.name) is kind)

    states = sorted(tickets.states_of(cib).items())
    return RunningState(
        attributes=of_kind(TransientKind.VALUE),
        failures=of_kind(TransientKind.FAILURE),
        unfencing=of_kind(TransientKind.UNFENCING),
        tickets=tuple((id, tuple(sorted(state.items()))) for id, state in states),
    )


def with_status(cib: Cib, state: RunningState) -> Cib:
    """Return *cib* with the transient attributes, fail counts and tickets of *state* added.

    Nodes are matched by name, and those that *cib* does not have are skipped.
    """
    for node, name, value in (*state.attributes, *state.failures, *state.unfencing):
        cib = attributes.with_transient_attribute(cib, node, name, value)
    for id, pairs in state.tickets:
        dropped = () if tickets.LAST_GRANTED in dict(pairs) else (tickets.LAST_GRANTED,)
        cib = tickets.changed(cib, tickets.TicketChange(id, pairs, dropped), wall_s=0)
    return cib


def records_of(cib: Cib) -> dict[RecordKey, StateRecord]:
    """Return the records among the properties and permanent node attributes of *cib*."""
    owners = [RecordOwners(cib.tree)]
    return {
        key: StateRecord(key, pair.get("value", ""), owner)
        for key, pair in reversed(_pairs(cib.tree))
        if (owner := _owner(key, pair, owners)) is not None
    }


def with_state_of(cib: Cib, current: Cib, agent_names: AgentNames = tuple) -> Replacement:
    """Return the configuration *cib*, which is to replace *current*, with the state of *current*.

    *cib* may have been saved at any earlier time, or in another cluster.
    """
    return with_records_of(_with_procedures_of(cib, current), current, agent_names)


def with_records_of(cib: Cib, current: Cib, agent_names: AgentNames = tuple) -> Replacement:
    """Return *cib* with DRBD's fences and the records of *current*, each in its place.

    An old record would make its agent trust a server that has since fallen behind.
    """
    saved = _values(cib)
    live = _values(current)
    records = _find_records(cib, current, cache(agent_names))

    # The owner "" stands for a record that belongs to no known resource.
    known = {"", *RecordOwners(current.tree).resources, *(records.get(key) for key in live)}

    # For a resource that is new to this cluster, the saved records are all that is known of its
    # data. Without them, its agent would start over with whichever server it finds first.
    adopted = sorted(set(records.values()) - known)
    keys = {key for key, owner in records.items() if owner in known}

    # Even equal values are put back, since a new id would conflict with the agent's next write.
    result = edited(cib, lambda conf: _transplant(conf, current, keys))
    kept = sorted(key for key in keys if key in saved and saved[key] != live.get(key))
    result = with_fences_of(_mark_restored(result, adopted), current)
    fences = sorted(fences_of(result.tree).keys() - fences_of(cib.tree).keys())
    return Replacement(result, tuple(kept), tuple(adopted), tuple(fences))


def _find_records(cib: Cib, current: Cib, agent_names: AgentNames) -> dict[RecordKey, str]:
    """Return the owner of each record that one of the two CIBs has."""
    saved = _values(cib)
    live = _values(current)
    owners = [RecordOwners(current.tree), RecordOwners(cib.tree)]
    records = {}
    for key, pair in (*_pairs(cib.tree), *_pairs(current.tree)):
        if (owner := _owner(key, pair, owners)) is not None:
            records[key] = owner
        elif saved.get(key) != live.get(key):
            # Some agents put their node in standby, but that remains the administrator's setting.
            is_setting = key.name in (NODE_STATE_ATTRIBUTES if key.node else CLUSTER)
            if not is_setting and key.name in agent_names():
                records.setdefault(key, "")
    return records


def _owner(key: RecordKey, pair: Element, owners: list[RecordOwners]) -> str | None:
    """Return the owner of the record *key*, or None if its name is not that of a record."""
    if key.name in (_REQUESTS if key.node else CLUSTER_FACTS):
        return ""
    if key.name.startswith(RECORD_PREFIXES):  # without an owner, a saved value is never adopted
        return ""
    if key.node and any(
        word.startswith(_RESTART_PREFIX) for word in (key.name, pair.get("id", ""))
    ):
        return ""
    set_id = _set_of(pair).get("id", "")
    return next(filter(None, (known.record_owner(key.name, set_id) for known in owners)), None)


def _pairs(root: Element) -> list[tuple[RecordKey, Element]]:
    """Return all cluster properties and permanent node attributes."""
    properties = root.iterfind("configuration/crm_config/cluster_property_set/nvpair")
    return [(RecordKey("", pair.get("name", "")), pair) for pair in properties] + [
        (RecordKey(node.get("uname", ""), pair.get("name", "")), pair)
        for node in root.iterfind("configuration/nodes/node")
        for pair in node.iterfind("instance_attributes/nvpair")
    ]


def _values(cib: Cib) -> dict[RecordKey, str]:
    return {key: pair.get("value", "") for key, pair in reversed(_pairs(cib.tree))}


def _set_of(pair: Element) -> Element:
    block = pair.getparent()
    assert block is not None
    return block


def _transplant(conf: Element, current: Cib, keys: Collection[RecordKey]) -> None:
    """Replace the values *keys* in *conf* with those of *current*, at the positions they have."""
    blocks = []
    for key, pair in _pairs(conf.getroottree().getroot()):
        if key in keys:
            blocks.append(_set_of(pair))
            remove(pair)

    for key, pair in _pairs(current.tree):
        if key in keys and (target := _counterpart(conf, key.node, _set_of(pair))) is not None:
            copy = deepcopy(pair)
            copy.set("id", free_id(conf, pair.get("id", "")))
            target.insert(_set_of(pair).index(pair), copy)

    live_ids = {block.get("id") for block in _sets(current.tree)}
    for block in dict.fromkeys(blocks):
        if not len(block) and block.get("id") not in live_ids:
            remove(block)


def _sets(root: Element) -> Iterator[Element]:
    yield from root.iterfind("configuration/crm_config/cluster_property_set")
    yield from root.iterfind("configuration/nodes/node/instance_attributes")


def _counterpart(conf: Element, node: str, source: Element) -> Element | None:
    """Return the set of *conf* for the values of the set *source*; None if *node* is missing.

    Agents look for a property in a set with a certain id, but for a node attribute in any set.
    """
    entries = (entry for entry in conf.iterfind("nodes/node") if entry.get("uname") == node)
    parent = next(entries, None) if node else section(conf, "crm_config")
    if parent is None:
        return None
    blocks = parent.findall(str(source.tag))
    suitable = [block for block in blocks if block.get("id") == source.get("id")]
    if node:
        suitable += [block for block in blocks if block.get("id") and block.find("rule") is None]
    if suitable:
        return suitable[0]
    block = etree.Element(str(source.tag), id=free_id(conf, source.get("id", "")))
    parent.insert(len(list(source.itersiblings(preceding=True))), block)
    return block


def _mark_restored(cib: Cib, owners: Collection[str]) -> Cib:
    """Tell the PostgreSQL agent that the records of *owners* are copies of unknown age.

    The database may have failed over to any of the nodes since, so the agent waits for them all.
    """
    members = ",".join(sorted(name for _, name in members_of(cib)))
    for owner in owners:
        if record := attributes.property_of(cib, f"{owner}-record", DATABASE_SET):
            value = f"nodes={members} {record}"
            cib = attributes.with_property(cib, f"{owner}-record-restored", value, DATABASE_SET)
    return cib


def _with_procedures_of(cib: Cib, current: Cib) -> Cib:
    """Return *cib* with the drill, rolling update and watchdog tests of *current*.

    A saved turn or drill constraint has no process left to end it. Conversely, losing the current
    turn would start services on a node in mid-update, and losing a failed test would hide it.
    """
    # A rolling update puts its node in standby, so that setting belongs to the turn.
    drained = {turn.node for turn in procedures.turns(cib) if not turn.was_standby}
    drained |= {turn.node for turn in procedures.turns(current)}
    saved_by_node = nodes.attributes(cib)
    current_by_node = nodes.attributes(current)
    for node in dict.fromkeys((*saved_by_node, *nodes.remote_names(cib))):
        saved = saved_by_node.get(node, {})
        values = current_by_node.get(node, {})
        prefixes = (procedures.TURN, procedures.DRILL_PREFIX, LAST_TEST)
        names = [name for name in saved | values if name.startswith(prefixes)]
        if node in drained:
            names.append("standby")

        changed = [name for name in names if saved.get(name) != values.get(name)]
        if changed:
            cib = nodes.set_attributes(cib, node, {name: values.get(name, "") for name in changed})

    current_ids = {
        location.get("id")
        for location in current.tree.iterfind("configuration/constraints/rsc_location")
    }

    def remove_saved_drill(conf: Element) -> None:
        for location in conf.findall("constraints/rsc_location"):
            id = location.get("id", "")
            if id.startswith(procedures.DRILL_PREFIX) and id not in current_ids:
                remove(location)

    return edited(cib, remove_saved_drill) if procedures.is_drilling(cib) else cib
