"""What completion and error highlighting know about the cluster: configured ids, nodes, agents.

The facts are read whenever the configuration (or a working copy) changes, so that a keystroke only
looks them up. Completion may wait for an agent's metadata; highlighting uses only the cache.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import field
from typing import Final

from pcsx.cib.elements import WORDS
from pcsx.common.lean import dataclass
from pcsx.errors import PcsxError
lazy from pcsx.agents.metadata import AgentDescription
lazy from pcsx.agents.names import AgentName, parse_agent
lazy from pcsx.cib.editable import Element
lazy from pcsx.shell.agents.lookup import Agents


@dataclass(frozen=True, slots=True)
class KnownObject:
    """An object with an id: its *kind*, a short description, and the object that contains it."""

    id: str
    kind: str
    text: str
    inside: str = ""
    agent: str = ""


RESOURCES: Final = frozenset(("primitive", "device", "group", "clone", "bundle"))
CONSTRAINTS: Final = frozenset(("location", "colocation", "order", "ticket"))


@dataclass(slots=True)
class CompletionFacts:
    """The configured *objects* by id, the state of the *nodes* by name, and the agents."""

    objects: dict[str, KnownObject] = field(default_factory=dict)
    nodes: dict[str, str] = field(default_factory=dict)
    agents: Agents | None = None
    changes: Callable[[], dict[str, str]] = dict
    """Returns the recorded changes and their commands, newest first."""
    _names: list[AgentName] | None = None
    _metadata: dict[str, AgentDescription | None] = field(default_factory=dict)

    def load(self, configuration: Element, states: Mapping[str, str] | None = None) -> None:
        """Read the ids and nodes of *configuration*; *states* has the state of each node."""
        self.objects = {
            configured.id: configured for configured in _walk_objects(configuration, "")
        }
        known = states or {}
        self.nodes = {
            configured.id: known.get(configured.id, "node")
            for configured in self.objects.values()
            if configured.kind == "node"
        }

    def of_kinds(self, *kinds: str) -> list[KnownObject]:
        """Return the objects of these *kinds*, in the order of the configuration."""
        return [configured for configured in self.objects.values() if configured.kind in kinds]

    # --- agents

    def agent_names(self, *, may_query: bool = True) -> list[AgentName]:
        """Return all agents. Without *may_query*, return them only if they are cached."""
        if self._names is None and not may_query:
            return []
        if self._names is None:
            try:
                self._names = self.agents.names() if self.agents is not None else []
            except PcsxError:
                self._names = []
        return self._names

    def resolve(self, text: str) -> AgentName | None:
        """Return the agent that *text* names, in full or by its type (`ocf:heartbeat` first)."""
        if ":" in text:
            full_name = parse_agent(text)
            return full_name or parse_agent(f"ocf:{text}")
        matches = [name for name in self._names or () if name.type == text]
        order = {"heartbeat": 0, "pacemaker": 1}
        matches.sort(key=lambda name: (name.standard != "ocf", order.get(name.provider, 2)))
        if matches:
            return matches[0]
        return parse_agent(f"ocf:heartbeat:{text}")

    def metadata(self, text: str, *, may_query: bool) -> AgentDescription | None:
        """Return the metadata of agent *text*. Without *may_query*, use only the cache."""
        if text not in self._metadata:
            if not may_query or self.agents is None:
                return None
            self.agent_names()
            name = self.resolve(text)
            try:
                self._metadata[text] = None if name is None else self.agents.metadata(name)
            except PcsxError:
                self._metadata[text] = None
        return self._metadata[text]

    @property
    def agents_known(self) -> int:
        """Return the size of the metadata cache. When it grows, earlier advice may be outdated."""
        return len(self._metadata)

    def agent_of(self, id: str) -> str:
        """Return the agent of the resource or template *id*, or an empty string."""
        configured = self.objects.get(id)
        return configured.agent if configured is not None else ""


def _walk_objects(element: Element, parent_id: str) -> Iterator[KnownObject]:
    for child in element.children:
        id = (child.get("uname") if child.tag == "node" else "") or child.get("id")
        kind = WORDS.get(child.tag, "")
        if kind and id:
            configured = _describe_object(child, id, kind, parent_id)
            yield configured
            inner_parent_id = id if configured.kind in RESOURCES else parent_id
            yield from _walk_objects(child, inner_parent_id)
        else:
            yield from _walk_objects(child, parent_id)


def _describe_object(element: Element, id: str, kind: str, inside: str) -> KnownObject:
    agent = ""
    text = kind
    if kind in ("primitive", "template"):
        parts = (element.get("class"), element.get("provider"), element.get("type"))
        agent = ":".join(part for part in parts if part)
        if kind == "primitive" and element.get("class") == "stonith":
            kind = "device"
        text = agent or f"@{element.get('template')}"
    elif kind == "ticket":
        text = f"ticket {element.get('ticket')}"
    elif kind == "operation":
        text = f"{element.get('name')} of {inside}"
    elif kind == "group":
        text = "group of " + ", ".join(
            c.get("id") for c in element.children if c.tag == "primitive"
        )
    elif kind in ("location", "colocation", "order"):
        operands = [element.get(name) for name in _CONSTRAINT_OPERANDS]
        text = f"{kind} " + " ".join(operand for operand in operands if operand)

    if inside and kind in RESOURCES:
        text += f", in {inside}"
    return KnownObject(id, kind, text, inside, agent)


_CONSTRAINT_OPERANDS: Final = ("rsc", "first", "then", "node", "with-rsc", "score")
