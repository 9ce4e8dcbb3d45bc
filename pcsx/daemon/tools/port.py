"""Input and result of the tools."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import field
from datetime import UTC, datetime
from typing import Any, Final

from pcsx.cib import Cib
from pcsx.cib.status import SET
from pcsx.daemon.executor.attributes import AttributeEvent
from pcsx.daemon.state.node_states import PRIVATE
from pcsx.daemon.state.records import OpRecord
from pcsx.lean import dataclass
from pcsx.protocol import Request

OK: Final = 0
ERROR: Final = 1
UNSUPPORTED: Final = 3
USAGE: Final = 64
NO_SUCH: Final = 105
NO_QUORUM: Final = 106
EXISTS: Final = 108
FAILED: Final = "Error performing operation"

NO_SUCH_TEXT: Final = "No such device or address"

VERSION: Final = "3.0.2"
"""The release of Pacemaker whose tools these imitate."""


@dataclass(frozen=True, slots=True)
class NodeFacts:
    """A node as agents see it. *attributes* are the transient ones."""

    id: int
    name: str
    online: bool
    attributes: Mapping[str, str]
    keys: Mapping[str, str] = field(default_factory=dict)
    """Stored names of the attributes that are private or in a set of their own."""
    clean: bool = True
    standby: bool = False
    maintenance: bool = False
    dc: bool = False

    def kept(self, name: str, *, private: bool = False, block: str = "") -> str:
        """Return the stored name of an attribute. A known one stays private or in its set."""
        if name in self.attributes:
            return self.keys.get(name, name)
        if private:
            return PRIVATE + name
        return f"{SET}{block}:{name}" if block else name


@dataclass(frozen=True, slots=True)
class Running:
    """A resource on a node. The role is in Pacemaker's words."""

    resource: str
    agent: tuple[str, str, str]
    node: str
    role: str
    failed: bool = False


@dataclass(frozen=True, slots=True)
class ToolFacts:
    """The state that the tools read. *document* is read only if a call needs it."""

    me: str
    nodes: tuple[NodeFacts, ...]
    quorate: bool
    cib: Cib
    document: Callable[[], Cib]
    running: Callable[[], tuple[Running, ...]]
    records: Callable[[], tuple[tuple[str, OpRecord], ...]] = tuple
    """Operations on resources, each with the name of its node."""
    fencings: Callable[[], tuple[Mapping[str, Any], ...]] = tuple
    """Recorded fencings in the form of `answers.fencing_of`, the oldest first."""
    devices: Callable[[str], tuple[str, ...]] = lambda target: ()
    """The fence devices that can fence the given node; without a node: all devices."""
    remotes: tuple[NodeFacts, ...] = ()
    """The remote nodes."""
    wall: datetime = datetime(1970, 1, 1, tzinfo=UTC)
    """The time of the call."""

    def node(self, name: str) -> NodeFacts | None:
        """Return the node called *name*, or None."""
        return next((node for node in (*self.nodes, *self.remotes) if node.name == name), None)


@dataclass(frozen=True, slots=True)
class ToolResult:
    """The result of a call: exit status, output, and changes to make before it is returned."""

    status: int = OK
    stdout: str = ""
    stderr: str = ""
    transient: tuple[AttributeEvent, ...] = ()
    cib: Cib | None = None
    """The changed configuration."""
    then: Request | None = None
    """A request that must succeed before the answer is given."""


class Wrong(Exception):
    """The arguments are invalid; the text says why."""


def no_such(text: str) -> ToolResult:
    """Return the result of a call for an object that does not exist."""
    return ToolResult(NO_SUCH, stderr=f"{text}\n")


def not_found(kind: str, name: str) -> ToolResult:
    """Return the error of Pacemaker's `crm_resource` for an unknown *name*."""
    text = f"crm_resource: {kind} '{name}' not found\n{FAILED}: No such object"
    return no_such(text)


def no_node(name: str) -> ToolResult:
    """Return the error of Pacemaker's attribute tools for an unknown node."""
    return no_such(f"crm_attribute: Could not map name={name} to a UUID")
