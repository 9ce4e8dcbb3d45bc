"""The remote nodes of a cluster as committed in the log: their ids, names and public keys.

Remote nodes run resources without being cluster members, as with Pacemaker Remote.
"""

from collections.abc import Iterable
from dataclasses import field, replace
from typing import Any, Final, NamedTuple

from pcsx.cib.document import Cib
from pcsx.cib.edit.read import agent_of, every_parameter
from pcsx.cib.nodes.remote import CONNECTION, NodeKind, implied_nodes
from pcsx.common.lean import dataclass

REMOTES_FROM: Final = 1 << 20
"""The ids of remote nodes begin here, far above those of cluster nodes."""


@dataclass(frozen=True, slots=True)
class RemoteAdded:
    """Log entry: the machine with the public *key* is the remote node *name*.

    Its id is `REMOTES_FROM` plus the entry's index.
    """

    name: str
    key: bytes
    by: str


@dataclass(frozen=True, slots=True)
class RemoteKeyAdded:
    """Log entry: the remote *node* has the public *key* in its second cipher suite."""

    node: int
    key: bytes


@dataclass(frozen=True, slots=True)
class RemoteRemoved:
    """Log entry: the remote *node* was removed from the cluster."""

    node: int
    by: str


@dataclass(frozen=True, slots=True)
class RemoteEntry:
    """A remote node: its id for messages and fencing, its name, and its public key."""

    id: int
    name: str
    key: bytes
    other_key: bytes = field(default=b"", compare=False)
    """Its key in the other cipher suite, once the cluster has needed one."""

    @property
    def keys(self) -> tuple[bytes, ...]:
        """Return its public keys. A connection's cipher suite decides which one is used."""
        return (self.key, self.other_key) if self.other_key else (self.key,)


class DeletedResource(NamedTuple):
    """The last definition of a node's connection or machine, with which it can be probed."""

    agent: tuple[str, str, str]
    params: tuple[tuple[str, str], ...]


class RemoteRegistry:
    """All remote nodes in the log. Ids are never reused."""

    def __init__(self, entries: Iterable[RemoteEntry] = ()) -> None:
        self.by_id = {entry.id: entry for entry in entries}
        self._by_name = {entry.name: entry for entry in self.by_id.values()}
        self.inside: list[RemoteEntry] = []
        """The nodes inside bundle containers. They have no key."""
        self.machines: dict[str, str] = {}
        """By name, the resource that ran each guest node; see `removed_guests.py`."""
        self.deleted: dict[str, DeletedResource] = {}
        """The connections and machines of these nodes that are no longer configured, by id."""
        self._update_inside()

    def _update_inside(self) -> None:
        self.inside = [entry for entry in self.by_id.values() if not entry.key]

    def __bool__(self) -> bool:
        return bool(self.by_id)

    def apply(self, index: int, fact: RemoteAdded | RemoteRemoved) -> None:
        """Apply the *fact* at *index*. A name that is added again belongs to the new machine."""
        if isinstance(fact, RemoteRemoved):
            if (removed := self.by_id.pop(fact.node, None)) is not None:
                del self._by_name[removed.name]
                self.deleted.pop(removed.name, None)
                self.deleted.pop(self.machines.pop(removed.name, ""), None)
                self._update_inside()
            return
        if (existing := self.named(fact.name)) is not None:
            if fact.key in existing.keys:
                return
            del self.by_id[existing.id]
        id = REMOTES_FROM + index
        self.by_id[id] = self._by_name[fact.name] = RemoteEntry(id, fact.name, fact.key)
        self._update_inside()

    def remember_machines(self, before: Cib, after: Cib) -> None:
        """Store the machines of the guest nodes in *before*, in case *after* has removed one."""
        if not self or before.sections.get("resources") == after.sections.get("resources"):
            return
        for name, node in implied_nodes(before).items():
            if node.kind is NodeKind.GUEST and name in self._by_name:
                self.machines[name] = node.resource
            else:  # otherwise, stopping its former machine would count as fencing a remote node
                self.machines.pop(name, None)

        self._remember_deleted(before, after)

    def _remember_deleted(self, before: Cib, after: Cib) -> None:
        remaining = implied_nodes(after)
        for name, node in implied_nodes(before).items():
            entry = self.named(name)
            if entry is not None and entry.key and name not in remaining:
                params = tuple(sorted(pair for pair in node.params.items() if pair[1]))
                self.deleted[name] = DeletedResource(CONNECTION, params)

        for id in self.machines.values():
            if agent_of(after, id) is not None:
                self.deleted.pop(id, None)
            elif (definition := _definition_of(before, id)) is not None:
                self.deleted[id] = definition

        used = {*self._by_name, *self.machines.values()}.difference(remaining)
        self.deleted = {id: definition for id, definition in self.deleted.items() if id in used}

    def add_key(self, fact: RemoteKeyAdded) -> None:
        """Apply *fact*, unless its node was removed."""
        if (entry := self.by_id.get(fact.node)) is not None:
            self.by_id[entry.id] = self._by_name[entry.name] = replace(entry, other_key=fact.key)

    def has_key(self, remote: RemoteEntry, key: bytes) -> bool:
        """Return whether *key* belongs to *remote*, which may have gained a second key since."""
        return key in self.by_id.get(remote.id, remote).keys

    def named(self, name: str) -> RemoteEntry | None:
        """Return the remote node called *name*, or None."""
        return self._by_name.get(name)

    @property
    def entries(self) -> list[RemoteEntry]:
        """Return all remote nodes, sorted by id."""
        return [entry for _, entry in sorted(self.by_id.items())]

    def to_json(self) -> list[Any]:
        """Return the registry as plain JSON."""
        return [[entry.id, entry.name, *map(bytes.hex, entry.keys)] for entry in self.entries]

    @classmethod
    def from_json(cls, plain: Iterable[Any]) -> RemoteRegistry:
        """Return what `to_json` wrote."""
        return cls(
            RemoteEntry(int(id), str(name), *map(bytes.fromhex, keys)) for id, name, *keys in plain
        )


def _definition_of(cib: Cib, id: str) -> DeletedResource | None:
    primitive = cib.tree.find(f"configuration/resources//primitive[@id='{id}']")
    if primitive is None:
        return None

    template = cib.tree.find(f"configuration/resources/template[@id='{primitive.get('template')}']")
    source = primitive if template is None else template
    agent = (source.get("class", ""), source.get("provider", ""), source.get("type", ""))
    return DeletedResource(agent, tuple(sorted(every_parameter(cib, id).items())))
