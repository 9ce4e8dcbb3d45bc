"""The interface between one of the Pacemaker-compatible tools and its environment.

`ToolFacts` is a tool's input and `ToolResult` its output. `CallerHost` gives it access to the
caller's machine.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import field
from datetime import UTC, datetime
from typing import Protocol

from pcsx.cib.document import Cib
from pcsx.cib.state.status import SET
from pcsx.cib.state.transient import PRIVATE, AttributeChange
from pcsx.common.lean import dataclass
from pcsx.tools.exits import OK
from pcsx.tools.markup import text_of
lazy from pcsx.common.status_model import FencingCase
lazy from pcsx.pe.model import WorkingSet
lazy from pcsx.protocol import Request, RunAgent
lazy from pcsx.replies import AgentReply


@dataclass(frozen=True, slots=True)
class NodeFacts:
    """A node as the tools see it. *attributes* are the transient ones."""

    id: int
    name: str
    online: bool
    attributes: Mapping[str, str]
    keys: Mapping[str, str] = field(default_factory=dict)
    """Stored names of the attributes that are private or in a set of their own."""
    dc: bool = False
    hosts: tuple[str, ...] = ()
    """The address of each link."""

    def storage_name(self, name: str, *, private: bool = False, block: str = "") -> str:
        """Return the name under which an attribute is stored. An existing one keeps its form."""
        if name in self.attributes:
            return self.keys.get(name, name)
        if private:
            return PRIVATE + name
        return f"{SET}{block}:{name}" if block else name


@dataclass(frozen=True, slots=True)
class Running:
    """A resource on a node."""

    resource: str
    node: str
    promoted: bool = False


@dataclass(frozen=True, slots=True)
class ToolFacts:
    """The state of a running cluster or of a CIB file.

    The callable fields are computed on demand.
    """

    me: str
    nodes: tuple[NodeFacts, ...]
    quorate: bool
    cib: Cib
    """The configuration on which changes are based. For a file, it includes the status section."""
    document: Callable[[], Cib]
    """The configuration with the status section."""
    running: Callable[[], tuple[Running, ...]]
    fencings: Callable[[], tuple[FencingCase, ...]] = tuple
    """Recorded fencings in the form of `answers.fencing_of`, the oldest first."""
    devices: Callable[[str], tuple[str, ...]] = lambda target: ()
    """The fence devices that can fence the given node; without a node: all devices."""
    agent_names: Callable[[], Collection[str]] = tuple
    """The properties and node attributes that agents have written, as far as the history knows."""
    remotes: tuple[NodeFacts, ...] = ()
    """The remote nodes."""
    wall: datetime = datetime(1970, 1, 1, tzinfo=UTC)
    """The time of the call."""
    file: str = ""
    """The path of the file; empty for a running cluster."""
    work: WorkingSet | None = None
    """The working set of `document`, if it was read already."""
    lineage: int = 0
    """The id of the cluster's log, which `force-new` changes."""
    failure_timeout_ms: int = 0
    """How long a node may be silent before it counts as failed."""

    def node(self, name: str) -> NodeFacts | None:
        """Return the node called *name*, ignoring case, or None."""
        matching = [
            node for node in (*self.nodes, *self.remotes) if node.name.lower() == name.lower()
        ]
        return min(matching, key=lambda node: node.name != name, default=None)


@dataclass(frozen=True, slots=True)
class ToolResult:
    """The result of a call: exit status, output, and the changes to apply before returning."""

    status: int = OK
    stdout: str = ""
    stderr: str = ""
    xml: Sequence[str] = ()
    """The lines that replace `stdout` with --output-as=xml."""
    transient: tuple[AttributeChange, ...] = ()
    cib: Cib | None = None
    """The changed configuration."""
    then: Request | None = None
    """A request to the daemon that must succeed before the result is returned."""
    after: Callable[[Mapping[str, object]], ToolResult] | None = None
    """Builds the final result from the response to `then`."""
    request: str = ""
    """The command line, set once the output has been wrapped in a complete XML document."""


def shown(lines: Iterable[str], xml: Iterable[str] = (), status: int = OK) -> ToolResult:
    """Return a result that prints *lines* as text, or else *xml*."""
    return ToolResult(status, text_of(lines), xml=tuple(xml))


class CallerHost(Protocol):
    """The machine and the process of the caller."""

    is_terminal: bool
    """Whether the output goes to a terminal."""

    @property
    def file(self) -> str | None:
        """Return the file that replaces the running cluster, or None."""

    def now(self) -> datetime:
        """Return the current time."""

    def facts(self) -> ToolFacts:
        """Return the state of the file, or what a client can read of the running cluster."""

    def read(self, path: str) -> bytes:
        """Return the XML in a file, or on standard input for `-`, as UTF-8."""

    def write(self, path: str, text: str, *, mode: int = 0o644) -> None:
        """Write a file."""

    def call(self, name: str, words: Sequence[str], *, file: str = "") -> ToolResult:
        """Run a tool, on *file* if one is named, and make its changes."""

    def command(self, *words: str, captured: bool = True) -> ToolResult:
        """Run a pcsx command. Unless *captured*, its output goes straight to the terminal."""

    def metadata(self, agent: str) -> str:
        """Return the metadata of an agent unchanged."""

    def run_agent(self, request: RunAgent) -> AgentReply:
        """Run an agent on this machine; return the answer to *request*."""

    def corosync_keys(self) -> Mapping[str, str]:
        """Return the keys that Corosync's libraries get, each with its type, and their values."""

    def sleep(self, duration_ms: int) -> None:
        """Sleep for *duration_ms*."""

    def repeat(self, page: Callable[[], str], path: str, every_ms: int, pid_file: str) -> None:
        """Start a background process that writes *page* to *path* every *every_ms*."""
