"""Answer `pcsx status query resource`: one question about the state of one resource."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from pcsx.cib.document import Cib
from pcsx.common.lean import dataclass
from pcsx.errors import Failed, unknown
from pcsx.pe.model import Bundle, Clone, Primitive, Resource, ResourceGroup, ResourceKind
from pcsx.shell.base.called import is_called
from pcsx.shell.output.running import nodes_of, read_now
from pcsx.status.build import resource_object, shown_children

YES = 0
NO = 2
_QUESTIONS: Final = (
    "exists, is-type, get-type, is-stonith, is-state, is-in-group, is-in-clone, is-in-bundle, "
    "get-nodes, get-members, get-index-in-group"
)
_QUANTIFIERS: Final[Mapping[str, Callable[[Iterable[bool]], bool]]] = {
    "all": all,
    "any": any,
    "none": lambda answers: not any(answers),
}
_TASKS: Final = {
    "starting": ("start",),
    "stopping": ("stop",),
    "promoting": ("promote",),
    "demoting": ("demote",),
    "migrating": ("migrate_to", "migrate_from"),
    "monitoring": ("monitor", "probe"),
}
"""The transitional states, each with the pending operations that put a resource in it."""
_CONTAINER_STATES: Final = ("disabled", "enabled", "orphaned")
"""States of a group, clone or bundle itself, regardless of its members."""
_CONFIGURED_STATES: Final = (*_CONTAINER_STATES, "managed", "unmanaged", "maintenance")


@dataclass(frozen=True, slots=True)
class QueryResult:
    """An answer as a line of text, as a value for JSON, and as an exit status."""

    text: str
    value: Any
    exit_status: int


def answer(cib: Cib, id: str, question: str, words: Sequence[str]) -> QueryResult:
    """Return the answer to *question* about the resource *id*; raise if the question is invalid."""
    work = read_now(cib)
    instances = list(work.by_base_id.get(id) or ([work.by_id[id]] if id in work.by_id else []))
    if question == "exists":
        return _boolean_result(bool(instances))
    if not instances:
        raise Failed(*unknown("Resource", id, work.by_id))

    resource = instances[0]
    match question, list(words):
        case "is-type", [kind, *traits]:
            type_words = _type_words(resource)
            return _boolean_result(kind in type_words and {*traits} <= {*type_words})
        case "get-type", []:
            kind = resource_object(resource)["kind"]
            text = " ".join(_type_words(resource)) if is_called("pcs") else kind
            return QueryResult(text, kind, YES)
        case "is-stonith", []:
            return _boolean_result(
                isinstance(resource, Primitive) and resource.agent[0] == "stonith"
            )
        case "get-nodes", []:
            nodes = nodes_of(cib, id)
            return QueryResult("\n".join(nodes), nodes, YES)
        case "get-members", []:
            ids = [child.id for child in shown_children(resource)]
            if is_called("pcs"):
                ids = list(dict.fromkeys(member.partition(":")[0] for member in ids))
            return QueryResult("\n".join(ids), ids, YES)
        case "get-index-in-group", []:
            if not isinstance(resource.parent, ResourceGroup):
                raise Failed(f"Resource '{id}' is not in a group")
            index = resource.parent.children.index(resource)
            return QueryResult(str(index), index, YES)
        case "is-in-group" | "is-in-clone" | "is-in-bundle", [] | [_]:
            container_id = _container(
                resource, ResourceKind[question.removeprefix("is-in-").upper()]
            )
            is_wanted_container = not words or container_id in words
            result = _boolean_result(bool(container_id) and is_wanted_container)
            if container_id and is_called("pcs"):
                return replace(result, text=f"{result.text}\n{container_id}")
            return result
        case "is-state", [state, *rest]:
            return _boolean_result(_StateQuestion(state.lower(), rest).holds_for(instances))
    raise Failed(
        f"'{' '.join((question, *words))}' is not a valid resource query",
        f"Questions: {_QUESTIONS}",
    )


def _boolean_result(value: bool) -> QueryResult:
    return QueryResult(str(value), value, YES if value else NO)


def _type_words(resource: Resource) -> list[str]:
    """Return the kind of *resource*, then `unique` and `promotable` if it is."""
    clone = resource.inner if isinstance(resource, Bundle) else resource
    words = [resource.kind.name.lower()]
    if isinstance(clone, Clone):
        if clone.globally_unique:
            words.append("unique")
        if clone.promotable and clone is resource:
            words.append("promotable")
    return words


def _container(resource: Resource, kind: ResourceKind) -> str:
    """Return the id of the group, clone or bundle that contains *resource*, or an empty string."""
    outer = resource.parent
    while outer is not None and outer.kind is not kind:
        outer = outer.parent
    return "" if outer is None else outer.base_id


class _StateQuestion:
    """The query `is-state STATE [on-node NODE] [members HOW] [instances HOW]`.

    HOW is all, any or none. By default, one member or instance is enough, but `stopped` and the
    configured states need all. When called as `pcs`, its defaults apply: all members, any instance.
    """

    def __init__(self, state: str, words: Sequence[str]) -> None:
        self.locked_to = ""
        if state == "locked_to" and len(words) % 2:
            self.locked_to, *words = words
        options = dict(zip(words[::2], words[1::2], strict=False))
        self.state = state
        self.node = options.pop("on-node", "")

        has_known_names = options.keys() <= {"members", "instances"}
        has_known_values = all(value in _QUANTIFIERS for value in options.values())
        if len(words) % 2 or not has_known_names or not has_known_values:
            raise Failed(
                f"invalid arguments after the state: {' '.join(words)}",
                "Usage: is-state STATE [on-node NODE] [members all|any|none] "
                "[instances all|any|none]",
            )

        self.asks_about_members = bool(options or self.node)
        members = "all" if state in ("stopped", *_CONFIGURED_STATES) else "any"
        needs_all = state in ("stopped", "managed", "unmanaged")
        if is_called("pcs"):
            members = "all"
            needs_all = False
        self.members = _QUANTIFIERS[options.get("members", members)]
        self.instances = _QUANTIFIERS[options.get("instances", "all" if needs_all else "any")]

    def holds_for(self, instances: Sequence[Resource]) -> bool:
        """Return the answer for a resource, which has several *instances* if it is cloned."""
        return self.instances([self._matches(instance) for instance in self._instances(instances)])

    def _instances(self, resources: Iterable[Resource]) -> Iterator[Resource]:
        for resource in resources:
            if self.state in _CONTAINER_STATES and not self.asks_about_members:
                yield resource
            elif isinstance(resource, Bundle):
                parts = (replica.child or replica.container for replica in resource.replicas)
                yield from (part for part in parts if part is not None)
            else:
                yield from resource.children if isinstance(resource, Clone) else [resource]

    def _matches(self, resource: Resource) -> bool:
        if isinstance(resource, ResourceGroup) and (
            self.asks_about_members or self.state not in _CONTAINER_STATES
        ):
            return self.members([self._matches(member) for member in resource.children])

        value = resource_object(resource)
        primitive = value if value["kind"] == "primitive" else None
        nodes, task = (primitive["nodes"], primitive["pending"].lower()) if primitive else ([], "")
        is_on_node = not self.node or self.node in nodes

        match self.state:
            case "stopped":
                return not (nodes and is_on_node)
            case "started":
                is_in_state = bool(nodes)
            case "promoted" | "unpromoted":
                is_in_state = bool(primitive and nodes and primitive["role"].lower() == self.state)
            case "active" | "failed" | "blocked" | "managed" | "disabled" | "pending":
                is_in_state = bool(value.get(self.state))
            case "unmanaged":
                is_in_state = not value["managed"]
            case "enabled":
                is_in_state = not value["disabled"]
            case "orphaned":
                is_in_state = value["orphan"]
            case "maintenance":
                is_in_state = resource.maintenance
            case "failure_ignored":
                is_in_state = resource.failure_ignored
            case "locked_to":
                lock = resource.lock_node
                is_in_state = lock is not None and self.locked_to in ("", lock.name)
            case state if state in _TASKS:
                is_in_state = task in _TASKS[state]
            case state:
                raise Failed(f"'{state}' is not a valid resource state")

        ignores_node = self.state in _CONFIGURED_STATES and not is_called("pcs")
        return is_in_state and (is_on_node or ignores_node)
