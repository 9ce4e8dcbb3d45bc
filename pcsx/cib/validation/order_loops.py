"""Detect order constraints whose actions wait for each other, for any action and kind of order.

The graph has a vertex for the beginning and the end of each action of each resource. Its edges are
the order constraints, their inverses, and the implicit sequences: members of a group start in turn,
and a resource that moves is demoted, stopped, started and promoted in that order. Optional orders
are included too, although the scheduler can drop them (`pe/constraints/optional_orders.py`).
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from enum import Enum, auto
from itertools import pairwise
from typing import Final, NamedTuple

from lxml import etree

from pcsx.cib.elements import RESOURCES
from pcsx.cib.resources.resource_structure import is_ordered_group
from pcsx.cib.validation.loops import cyclic_components, shortest_loop
from pcsx.values import parse_bool, score_of

_SEQUENCE: Final = ("demote", "stop", "start", "promote")
_INVERSE: Final = dict(zip(_SEQUENCE, reversed(_SEQUENCE), strict=True))
_CLONED: Final = ("clone", "master", "bundle")
_STARTING_ACTIONS: Final = ("start", "promote")

_Steps = tuple[tuple[str, str], ...]
"""Resources, each with one of its actions."""
type _Vertex = tuple[str, str, str]
"""A vertex: (resource, action, `begin` or `end`), or (order id, number, `order`)."""


class LoopHarm(Enum):
    """The consequence of a loop."""

    STUCK = auto()
    """Its actions never run."""
    GIVES_WAY = auto()
    """The scheduler breaks it at an optional order."""
    RARE = auto()
    """It only matters if a clone stops and starts instances at once, as with common SAP orders."""


class OrderLoop(NamedTuple):
    """The (resource, action) *steps* of one loop, and the ids of the *orders* that form it.

    *entangled* has the ids of the orders of all loops that share an action with this one.
    """

    steps: _Steps
    orders: tuple[str, ...]
    entangled: frozenset[str]
    harm: LoopHarm


class _Wait(NamedTuple):
    """Because of the order *id*, all of *then* wait for all of *first*."""

    id: str
    first: _Steps
    then: _Steps
    is_optional: bool


class _ResourceSet(NamedTuple):
    names: list[str]
    action: str
    is_sequential: bool

    def steps(self, index: int | None = None) -> _Steps:
        """Return the actions of all members, or of the member *index* of a sequential set."""
        steps = tuple((name, self.action) for name in self.names)
        return (steps[index],) if self.is_sequential and steps and index is not None else steps


def order_loops(
    orders: Iterable[etree._Element],
    by_id: Mapping[str, etree._Element],
    promotable: Collection[str],
) -> list[OrderLoop]:
    """Return one loop for each set of *orders* that form loops together.

    *by_id* has all elements.
    """
    resources = _EdgeBuilder(by_id, promotable)
    waits = _waits_on_possible_loops(
        [wait for order in orders for wait in resources.waits(order)], resources
    )
    mandatory = [wait for wait in waits if not wait.is_optional]
    loops: list[OrderLoop] = []

    # From the worst harm to the mildest. Each order is reported with its worst loop only.
    for harm in LoopHarm:
        looped = {id for loop in loops for id in loop.entangled}
        candidates = _find_loops(
            waits if harm is LoopHarm.GIVES_WAY else mandatory, resources, harm
        )
        loops += [loop for loop in candidates if not loop.entangled & looped]
    return loops


def _find_loops(waits: list[_Wait], resources: _EdgeBuilder, harm: LoopHarm) -> list[OrderLoop]:
    successors: dict[_Vertex, list[_Vertex]] = {}
    for number, wait in enumerate(waits):
        vertex = (wait.id, f"{number:09}", "order")
        for step in wait.first:
            successors.setdefault((*step, "end"), []).append(vertex)
        successors[vertex] = [(*step, "begin") for step in wait.then]

    names = (name for wait in waits for name, _ in (*wait.first, *wait.then))
    for top in map(resources.by_id.__getitem__, dict.fromkeys(map(resources.top, names))):
        for first, then in resources.sequences(top):
            restarts_clone = top.tag in _CLONED and (first[1], then[1]) == ("stop", "start")
            if harm is LoopHarm.RARE or not restarts_clone:
                successors.setdefault(first, []).append(then)

    loops: dict[frozenset[str], OrderLoop] = {}
    for component in cyclic_components(successors):
        component.sort(key=lambda vertex: (vertex[2] != "order", vertex[1]))
        loop = shortest_loop(successors, component)
        loop.insert(0, loop.pop())  # so that it begins with the first action of the first order
        steps = tuple(dict.fromkeys(vertex[:2] for vertex in loop if vertex[2] != "order"))
        entangled = frozenset(_orders_in(component))
        loops.setdefault(entangled, OrderLoop(steps, _orders_in(loop), entangled, harm))

    return list(loops.values())


def _orders_in(vertices: list[_Vertex]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(id for id, _, kind in vertices if kind == "order"))


def _waits_on_possible_loops(waits: list[_Wait], resources: _EdgeBuilder) -> list[_Wait]:
    """Return the *waits* that may be on a loop, using the much smaller graph of whole resources.

    A vertex is the number of a wait, or (top-level resource, whether it starts or is promoted).
    """
    successors: dict[tuple[str, bool] | int, list[tuple[str, bool] | int]] = {}
    for number, wait in enumerate(waits):
        for name, action in wait.first:
            successors.setdefault((resources.top(name), action in _STARTING_ACTIONS), []).append(
                number
            )
        successors[number] = [
            (resources.top(name), action in _STARTING_ACTIONS) for name, action in wait.then
        ]
        for name, action in wait.then:
            if action not in _STARTING_ACTIONS:
                top = resources.top(name)
                successors.setdefault((top, False), []).append((top, True))

    numbers = (
        node
        for component in cyclic_components(successors)
        for node in component
        if isinstance(node, int)
    )
    return [waits[number] for number in sorted(numbers)]


class _EdgeBuilder:
    """Turns the orders and the resources of one configuration into edges."""

    def __init__(self, by_id: Mapping[str, etree._Element], promotable: Collection[str]) -> None:
        self.by_id = by_id
        self._promotable = promotable
        self._tops: dict[str, str] = {}

    def top(self, name: str) -> str:
        """Return the id of the outermost resource that contains the resource *name*."""
        if name not in self._tops:
            ids = [
                name,
                *(ancestor.get("id") for ancestor in self.by_id[name].iterancestors(*RESOURCES)),
            ]
            self._tops[name] = next(id for id in reversed(ids) if id and self._is_resource(id))
        return self._tops[name]

    def _is_resource(self, name: str) -> bool:
        return name in self.by_id and self.by_id[name].tag in RESOURCES

    def _expand_reference(self, name: str) -> list[str]:
        """Return the resources that *name* stands for: itself, or those of a tag or a template."""
        element = self.by_id.get(name)
        if element is None or element.tag in RESOURCES:
            return [] if element is None else [name]
        if element.tag == "template":
            return [id for id, candidate in self.by_id.items() if candidate.get("template") == name]
        ids = (ref.get("id", "") for ref in element.iterfind("obj_ref"))
        return [id for id in ids if self._is_resource(id)]

    def waits(self, order: etree._Element) -> Iterator[_Wait]:
        """Yield the waits of *order* and of its inverse."""
        id = order.get("id", "")
        previous = None
        for source, current in self._sets(order):
            if current.action not in _INVERSE:
                return
            kind = _kind(source) or _kind(order)
            if kind == "Serialize" or current.is_sequential:
                for first, then in pairwise(current.steps()):
                    yield from self._wait_and_inverse(id, (first,), (then,), kind, source, order)
            if previous is not None:
                yield from self._wait_and_inverse(
                    id, previous.steps(-1), current.steps(0), _kind(order), order
                )
            previous = current

    def _wait_and_inverse(
        self, id: str, first: _Steps, then: _Steps, kind: str, *sources: etree._Element
    ) -> Iterator[_Wait]:
        """Yield a wait, and its inverse if the elements *sources* make the order symmetrical."""
        tops = [{self.top(name) for name, _ in steps} for steps in (first, then)]
        is_optional = kind not in ("", "Mandatory") and tops[0].isdisjoint(tops[1])
        directions = [(first, then)]
        if kind != "Serialize" and _boolean_attribute("symmetrical", *sources):
            directions.append((_inverse(then), _inverse(first)))
        yield from (
            _Wait(id, *direction, is_optional)
            for direction in directions
            if not self._is_inside(*direction)
        )

    def _is_inside(self, first: _Steps, then: _Steps) -> bool:
        """Return whether a resource precedes itself or its member; the scheduler ignores that."""
        if len(first) != 1 or len(then) != 1:
            return False

        first_name, first_action = first[0]
        then_name, then_action = then[0]
        if first_action != then_action:
            return False
        members = self.by_id[first_name].iter(*RESOURCES)
        return any(member.get("id") == then_name for member in members)

    def _sets(self, order: etree._Element) -> Iterator[tuple[etree._Element, _ResourceSet]]:
        """Yield the sets of *order* with their elements. A plain order has two."""
        if order.get("first") is not None:
            action = order.get("first-action", "start")
            yield order, _ResourceSet(self._expand_reference(order.get("first", "")), action, False)
            action = order.get("then-action", action)
            yield order, _ResourceSet(self._expand_reference(order.get("then", "")), action, False)
        for set_element in order.iterfind("resource_set"):
            source = self.by_id.get(set_element.get("id-ref", ""), set_element)
            refs = source.iterfind("resource_ref")
            names = [name for ref in refs for name in self._expand_reference(ref.get("id", ""))]
            yield (
                source,
                _ResourceSet(
                    names, source.get("action", "start"), _boolean_attribute("sequential", source)
                ),
            )

    def sequences(self, resource: etree._Element) -> Iterator[tuple[_Vertex, _Vertex]]:
        """Yield the edges that hold within *resource* without any order."""
        id = resource.get("id", "")
        actions = _SEQUENCE if id in self._promotable else ("stop", "start")
        members = [member for member in resource if member.tag in RESOURCES]
        ids = [member.get("id", "") for member in members]
        ordered_members = ids if is_ordered_group(resource) else []
        for first, then in pairwise(actions):
            yield (id, first, "end"), (id, then, "begin")
        for action in actions:
            yield (id, action, "begin"), (id, action, "end")
            for name in ids:
                yield (id, action, "begin"), (name, action, "begin")
                yield (name, action, "end"), (id, action, "end")
            for first, then in pairwise(
                ordered_members if action in _STARTING_ACTIONS else reversed(ordered_members)
            ):
                yield (first, action, "end"), (then, action, "begin")
        for member in members:
            yield from self.sequences(member)


def _inverse(steps: _Steps) -> _Steps:
    return tuple((name, _INVERSE[action]) for name, action in steps)


def _kind(element: etree._Element) -> str:
    """Return the kind of an order or of one of its sets; empty if it has none."""
    if kind := element.get("kind"):
        return kind
    score = element.get("score")
    if score is None:
        return ""
    return "Mandatory" if score_of(score) else "Optional"


def _boolean_attribute(name: str, *elements: etree._Element) -> bool:
    """Return the attribute *name* of the first of *elements* that has it. The default is true."""
    text = next((text for element in elements if (text := element.get(name))), "")
    return parse_bool(text) is not False
