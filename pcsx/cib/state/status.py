"""Build the CIB's status section from the states that the nodes reported.

The daemon keeps one `NodeStateRecord` per node and does not use XML. `Situation.document` adds them
to the committed configuration, which gives the CIB that the scheduler, the shell and Pacemaker's
tools read. Where Pacemaker 3 writes timestamps, this module writes true or false, because the tools
of Pacemaker 2.1 would otherwise show the node as offline.
"""

from collections.abc import Iterable
from dataclasses import replace
from functools import partial

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.state.tickets import Pairs, tickets_element
from pcsx.common.lean import dataclass
from pcsx.values import NOT_IN_XML

LOST = "#lost"
"""A transient attribute of a lost node whose resources must not be recovered yet."""

UNSEEN = "#unseen"
"""A transient attribute of a remote node that may be running resources that no member knows of.

The value is one of the next two.
"""
NOT_CONNECTED = "not-connected"
UNREACHABLE = "unreachable"

KEPT_OFF = "#kept-off:"
"""Prefix of the transient attributes that ban a resource after it caused repeated fencing.

The resource's id follows the prefix.
"""

NEVER_STARTED = "#never-started:"
"""Prefix of a node's attribute for a resource that failed there without having been started.

The resource's name in the history follows. The value is one of the next three.
"""
PROBE_FAILED = "probe-failed"
FOUND_RUNNING = "found-running"
AWAITS_PROBE = "awaits-probe"
"""A failed probe has been cleaned up, and the next one has not ended yet."""

KEPT_OUT = "#kept-out:"
"""Prefix of the attributes that name a broken standby that was powered off. See `KEPT_OFF`.

The node's name follows. The value is `PROBE_FAILED` or `FOUND_RUNNING`, and then the ids of the
resources that failed there.
"""

HOLDS_QUORUM = "#holds-quorum"
"""A transient attribute of a node that has a failure, but whose vote is needed for quorum."""

WATCHDOG_ONLY = "#watchdog-only"
"""A transient attribute of a node that has a failure, but can be fenced only once it is lost."""

LEASE = "#lease"
"""The transient attribute with a node's `LeaseStatus`."""
LEASE_GAPS = "#lease-gaps"
"""The transient attribute with the primitives that a node's lease fails to cover, and why."""

NO_WATCHDOG = "#no-watchdog"
"""Only a watchdog could fence the node, and it has none: `true`, or `STILL_ARMING`."""
STILL_ARMING = "arming"
WILL_FAIL = "#will-fail"
"""A transient attribute with the ids of the primitives whose readiness checks failed on the node.

It has no reasons, because they can quote parameters that the reader is not allowed to see.
"""

UNREACHABLE = "#unreachable"
"""A transient attribute with the virtual IPs that came to the node, and did not answer there."""

LAST_NODE_OF = "#last-node-of"
"""A transient attribute with the ids of the stopped primitives that ran here before a restart."""

DATA_ON = "#data-on:"
"""Prefix of the transient attribute that names the only node with a primitive's local data.

The primitive's id follows. Every member has it, because that node may be offline.
"""

WAITS_FOR_STORAGE = "#waits-for-storage"
"""A transient attribute with the ids of suspended storage, and of the primitives that use it."""

REPLICA = "#replica:"
"""Prefix of the transient attribute with the `ReplicaState` of a primitive, as JSON."""

FACT = "pcsx-fact"
"""An attribute of an `lrm_rsc_op`, with what the scheduler must know beside the result.

The value is one of the next two.
"""
UNPROBED = "unprobed"
"""The pending probe stands for a resource that may be running (`pe/probing/unknown.py`)."""
MAY_BE_PROMOTED = "may-be-promoted"
"""The instance has failed to stop, and has not been seen demoted since."""

AS_PACEMAKER = "pcsx-as-pacemaker"
"""An attribute of a CIB that is scheduled only to predict what Pacemaker would do."""

REMOVALS = "pcsx_removals"
"""The element of the status section that describes removed resources (`removals.py`).

They are text in its `value`, so that a script's XPath query does not find them as resources.
"""

SET = "#set:"
"""Prefix of transient attributes in a set of their own: `#set:ID:NAME`."""


@dataclass(frozen=True, slots=True)
class OperationRecord:
    """An `lrm_rsc_op`. *attributes* are its XML attributes in their order."""

    id: str
    attributes: tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class ResourceHistory:
    """The operation history of one resource on one node."""

    id: str
    agent: tuple[str, str, str]
    operations: tuple[OperationRecord, ...]
    lock_s: int = 0
    """When (epoch seconds) the resource was locked to this node by its shutdown; 0 if never."""
    container: str = ""
    """For a connection that is no longer configured: the resource in which its node runs."""


@dataclass(frozen=True, slots=True)
class NodeStateRecord:
    """A `node_state`: membership, transient attributes and operation histories."""

    id: str
    uname: str
    in_ccm: bool
    online: bool
    join: str
    expected: str
    attributes: tuple[tuple[str, str], ...] = ()
    resources: tuple[ResourceHistory, ...] = ()
    remote: bool = False
    """A remote node: *online*, *join* and *expected* are not written."""
    fenced: bool = False
    """The remote node is known to be down: every known instance of its daemon has exited."""


@dataclass(frozen=True, slots=True)
class Situation:
    """Everything needed to build a CIB with its status section.

    Unchanged parts are the same objects in the next situation, down to each history.
    """

    configuration: Cib
    states: tuple[NodeStateRecord, ...]
    attributes: tuple[tuple[str, str], ...] = ()
    """Attributes of the root, in addition to those of the configuration."""
    tickets: tuple[tuple[str, Pairs], ...] = ()
    """The tickets with a known state, by name, with their attributes."""
    removals: str = ""
    """The removals that are still being carried out, as text."""

    def document(self, cache: HistoryCache | None = None) -> Cib:
        """Return the CIB built from these parts."""
        build_nodes = cache.build_nodes if cache else partial(map, node_element)
        sections = [*build_nodes(self.states), *removals_elements(self.removals)]
        if (tickets := tickets_element(self.tickets)) is not None:
            sections.append(tickets)

        def replace_status(tree: etree._Element) -> None:
            for old in tree.findall("status"):
                tree.remove(old)
            for name, value in self.attributes:
                tree.set(name.replace("_", "-"), value)
            etree.SubElement(tree, "status").extend(sections)

        return self.configuration.edited(replace_status)


class HistoryCache:
    """The XML text of the histories in the last document. Parsing it is faster than building it."""

    def __init__(self) -> None:
        self._texts: dict[tuple[str, str], tuple[ResourceHistory, bytes]] = {}
        """Each history and its text, by node and resource."""

    def build_nodes(self, states: Iterable[NodeStateRecord]) -> list[etree._Element]:
        """Return the `node_element` of each of *states*, and forget all other histories."""
        before = self._texts
        self._texts = {}
        elements = []
        for state in states:
            texts = []
            for history in state.resources:
                cached = before.get(key := (state.id, history.id))
                if cached is None or cached[0] is not history:
                    cached = history, etree.tostring(history_element(history))
                self._texts[key] = cached
                texts.append(cached[1])
            element = node_element(replace(state, resources=()))
            text = b"".join((b"<lrm_resources>", *texts, b"</lrm_resources>"))
            element[-1][:] = [etree.fromstring(text, etree.XMLParser(huge_tree=True))]
            elements.append(element)
        return elements


def removals_elements(text: str) -> list[etree._Element]:
    """Return the element for `Situation.removals`, or none if *text* is empty."""
    return [etree.Element(REMOVALS, value=text)] if text else []


HELD = {"maintenance": "true", LOST: "true"}
"""The attributes of a lost node whose resources are not moved yet."""


def left_alone(state: NodeStateRecord) -> NodeStateRecord:
    """Return the *state* of a lost node, changed so that its resources are not moved yet."""
    attributes = {**dict(state.attributes), **HELD}
    return replace(
        state,
        in_ccm=True,
        online=True,
        join="member",
        expected="member",
        attributes=tuple(sorted(attributes.items())),
    )


def bare(cib: Cib) -> Cib:
    """Return *cib* without its status section."""

    def change(tree: etree._Element) -> None:
        for old in tree.findall("status"):
            tree.remove(old)

    return cib.edited(change)


def node_element(state: NodeStateRecord) -> etree._Element:
    """Return *state* as a new `node_state` element."""
    element = etree.Element("node_state")
    in_ccm = ("in_ccm", "true" if state.in_ccm else "false")
    membership: tuple[tuple[str, str], ...] = (
        ("crmd", "online" if state.online else "offline"),
        ("join", state.join),
        ("expected", state.expected),
    )
    if state.remote:
        element.set("remote_node", "true")
        membership = (("node_fenced", "1" if state.fenced else "0"),)
    for name, value in (
        ("id", state.id),
        ("uname", state.uname),
        in_ccm,
        *membership,
        ("crm-debug-origin", "pcsx"),
    ):
        element.set(name, value)

    transient = etree.SubElement(element, "transient_attributes", id=state.id)
    blocks: dict[str, etree._Element] = {}
    for stored_name, value in state.attributes:
        block, name = placed(stored_name)
        id = _sanitize_id(block or f"status-{state.id}")
        if id not in blocks:
            blocks[id] = etree.SubElement(transient, "instance_attributes", id=id)
        _add_sanitized(
            blocks[id], "nvpair", {"id": _sanitize_id(f"{id}-{name}"), "name": name, "value": value}
        )

    lrm = etree.SubElement(element, "lrm", id=state.id)
    resources = etree.SubElement(lrm, "lrm_resources")
    resources.extend(history_element(resource) for resource in state.resources)
    return element


def history_element(resource: ResourceHistory) -> etree._Element:
    """Return *resource* as a new `lrm_resource` element."""
    id, kind, provider, type_ = (NOT_IN_XML.sub("?", x) for x in (resource.id, *resource.agent))
    entry = etree.Element("lrm_resource", {"id": id, "class": kind})
    if provider:
        entry.set("provider", provider)
    entry.set("type", type_)
    if resource.lock_s:
        entry.set("shutdown-lock", str(resource.lock_s))
    if resource.container:
        entry.set("container", resource.container)
    for operation in resource.operations:
        _add_sanitized(entry, "lrm_rsc_op", {"id": operation.id, **dict(operation.attributes)})
    return entry


def _add_sanitized(parent: etree._Element, tag: str, attributes: dict[str, str]) -> None:
    """Add an element with attributes reported by a node. Characters invalid in XML become `?`."""
    try:
        etree.SubElement(parent, tag, attributes)
    except ValueError:
        clean = {name: NOT_IN_XML.sub("?", value) for name, value in attributes.items()}
        etree.SubElement(parent, tag, clean)


def placed(stored_name: str) -> tuple[str, str]:
    """Split a stored attribute name into its set's id (empty by default) and the plain name."""
    if not stored_name.startswith(SET):
        return "", stored_name
    block, _, name = stored_name.removeprefix(SET).partition(":")
    return block, name


def _sanitize_id(text: str) -> str:
    return "".join(char if char.isalnum() or char in "-_." else "." for char in text)
