"""Read-only views of the status section: node states, operation histories and tickets.

Histories are the largest part of a large CIB, so these classes read the tree lazily. Unlike the
other objects, they convert numbers at once, because nothing needs the original text.
"""

from collections.abc import Callable, Iterator
from typing import ClassVar, Final

from lxml import etree

from pcsx.cib.objects.base import XmlObject, attribute, attributes_of, many, one
from pcsx.cib.objects.nvpairs import InstanceAttributes, Utilization


def _integer(text: str | None, missing: int) -> int:
    if text is None:
        return missing
    try:
        return int(text)
    except ValueError:
        return missing


UNKNOWN_TRANSITION: Final = (-1, -1, "")


def transition_of(magic: str) -> tuple[int, int, str]:
    """Return (transition number, expected exit code, uuid) of a transition key or magic."""
    parts = magic.rpartition(";")[2].split(":", 3)
    if len(parts) != 4:
        return UNKNOWN_TRANSITION
    try:
        return int(parts[1]), int(parts[2]), parts[3]
    except ValueError:
        return UNKNOWN_TRANSITION


class HistoryOperation:
    """An operation that has run or is running (*status* -1), with its result.

    It never changes. Frequently used fields are read immediately, others on request.
    """

    __slots__ = (
        "_element",
        "call_id",
        "changed_s",
        "exit_code",
        "expected",
        "id",
        "interval_ms",
        "status",
        "task",
        "transition",
        "uuid",
    )
    tag: ClassVar[str] = "lrm_rsc_op"

    def __init__(self, element: etree._Element) -> None:
        get: Callable[[str], str | None] = element.get
        self._element = element
        self.id = get("id") or ""
        self.task = get("operation") or ""
        self.interval_ms = _integer(get("interval"), 0)
        self.status = _integer(get("op-status"), -2)
        """Pacemaker's op-status; -2 if it is missing or invalid."""
        self.exit_code = _integer(get("rc-code"), -1)
        """-1 if it is missing or invalid."""
        self.call_id = _integer(get("call-id"), -1)
        key = get("transition-key") or get("transition-magic")
        self.transition, self.expected, self.uuid = (
            transition_of(key) if key else UNKNOWN_TRANSITION
        )
        self.changed_s = _integer(get("last-rc-change"), -1)
        """last-rc-change; -1 if it is missing."""

    def __eq__(self, other: object) -> bool:
        """Return whether both objects represent the same entry."""
        return isinstance(other, HistoryOperation) and self._element is other._element

    def __hash__(self) -> int:
        return hash(self._element)

    @property
    def attributes(self) -> dict[str, str]:
        """Return all attributes as text."""
        return attributes_of(self._element)

    def get(self, name: str, default: str = "") -> str:
        """Return the attribute *name*, or *default*."""
        text: str | None = self._element.get(name)
        return default if text is None else text


class ResourceOperations:
    """A node's record of a resource. It never changes; operations are read on request."""

    __slots__ = ("_element", "_is_plain_probe", "_operations", "id")
    tag: ClassVar[str] = "lrm_resource"

    def __init__(self, element: etree._Element) -> None:
        self._element = element
        self._operations: tuple[HistoryOperation, ...] | None = None
        self._is_plain_probe: bool | None = None
        self.id: str = element.get("id") or ""

    def has_same_text(self, other: ResourceOperations) -> bool:
        """Return whether both have the same XML text."""
        if self._element is other._element:
            return True
        own_text: bytes = etree.tostring(self._element)
        other_text: bytes = etree.tostring(other._element)
        return own_text == other_text

    @property
    def operations(self) -> tuple[HistoryOperation, ...]:
        """Return the operations in the order of the CIB."""
        if self._operations is None:
            self._operations = tuple(
                HistoryOperation(child) for child in self._element if child.tag == "lrm_rsc_op"
            )
        return self._operations

    @property
    def is_empty(self) -> bool:
        """Return whether the history has no operations."""
        return self._element.find("lrm_rsc_op") is None

    @property
    def is_plain_probe(self) -> bool:
        """Return whether the history is a single probe with the result *not running*.

        This is by far the most common history. A probe recorded as the last failure does not count,
        because it may clear a fail count.
        """
        if self._is_plain_probe is None:
            self._is_plain_probe = self._has_only_plain_probe()
        return self._is_plain_probe

    def _has_only_plain_probe(self) -> bool:
        if len(self._element) != 1:
            return False
        get: Callable[[str], str | None] = self._element[0].get
        return (
            get("rc-code") == "7"
            and get("operation") == "monitor"
            and get("op-status") == "0"
            and get("interval") in (None, "0")
            and not (get("id") or "").endswith("_last_failure_0")
        )

    @property
    def attributes(self) -> dict[str, str]:
        """Return the attributes of the element."""
        return attributes_of(self._element)

    @property
    def agent(self) -> tuple[str, str, str]:
        """Return class, provider and type of the agent, empty if missing."""
        get: Callable[[str], str | None] = self._element.get
        return (get("class") or "", get("provider") or "", get("type") or "")

    def get(self, name: str, default: str = "") -> str:
        """Return the attribute *name*, or *default*."""
        text: str | None = self._element.get(name)
        return default if text is None else text


class ExecutorHistory:
    """The resource histories that a node's executor reported, created lazily.

    If *chosen* is given, only those histories are visible.
    """

    __slots__ = ("_chosen", "_element")
    tag: ClassVar[str] = "lrm"

    def __init__(
        self, element: etree._Element, chosen: tuple[ResourceOperations, ...] | None = None
    ) -> None:
        self._element = element
        self._chosen = chosen

    def choosing(self, histories: tuple[ResourceOperations, ...]) -> ExecutorHistory:
        """Return a copy that has only *histories*."""
        return ExecutorHistory(self._element, histories)

    @classmethod
    def from_xml(cls, element: etree._Element) -> ExecutorHistory:
        """Create the object from *element*."""
        return cls(element)

    def histories(self) -> Iterator[ResourceOperations]:
        """Return the histories of all resources, in the order of the CIB."""
        if self._chosen is None:  # cached: they are read more than once
            elements = self._element.iterfind("lrm_resources/lrm_resource")
            self._chosen = tuple(map(ResourceOperations, elements))
        return iter(self._chosen)


class TransientAttributes(XmlObject):
    """Node attributes and capacity that are deleted when the node leaves."""

    tag: ClassVar[str] = "transient_attributes"
    id: str | None = attribute()
    attributes: tuple[InstanceAttributes, ...] = many(InstanceAttributes)
    utilization: tuple[Utilization, ...] = many(Utilization)


class NodeState(XmlObject):
    """The present state of a node."""

    tag: ClassVar[str] = "node_state"
    id: str | None = attribute()
    uname: str | None = attribute()
    in_ccm: str | None = attribute("in_ccm")
    crmd: str | None = attribute()
    join: str | None = attribute()
    expected: str | None = attribute()
    node_fenced: str | None = attribute("node_fenced")
    node_in_maintenance: str | None = attribute("node_in_maintenance")
    transient: tuple[TransientAttributes, ...] = many(TransientAttributes)
    lrm: ExecutorHistory | None = one(ExecutorHistory)  # type: ignore[arg-type]

    @property
    def histories(self) -> Iterator[ResourceOperations]:
        """Return the histories of all resources, in the order of the CIB."""
        return self.lrm.histories() if self.lrm is not None else iter(())


class TicketState(XmlObject):
    """The state of a ticket. *extra* has its other attributes."""

    tag: ClassVar[str] = "ticket_state"
    id: str | None = attribute()
    granted: str | None = attribute()
    last_granted: str | None = attribute()
    standby: str | None = attribute()
