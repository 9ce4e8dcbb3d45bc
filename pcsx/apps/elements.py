"""Constructors for the resources and constraints that specifications build.

A setting with an empty value is left out. Times are in seconds. Inner elements get their ids when
they are merged into a configuration.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from pcsx.cib.editable import Element

Settings = Mapping[str, str | int]

PARAMS: Final = "instance_attributes"
META: Final = "meta_attributes"
REFERENCE: Final = "resource_ref"
ALWAYS: Final = "INFINITY"
NEVER: Final = "-INFINITY"


def _element(tag: str, children: Iterable[Element] = (), **attributes: str | int) -> Element:
    names = {name.replace("_", "-"): str(value) for name, value in attributes.items() if value}
    return Element(tag, names, list(children))


def _settings(tag: str, settings: Settings | None) -> list[Element]:
    """Return the set of *settings*, unless it would be empty."""
    given = ((name, value) for name, value in (settings or {}).items() if value)
    pairs = [_element("nvpair", name=name, value=value) for name, value in given]
    return [Element(tag, {}, pairs)] if pairs else []


def primitive(
    id: str,
    agent: str,
    params: Settings | None = None,
    *,
    meta: Settings | None = None,
    operations: Sequence[Element],
) -> Element:
    """Return a primitive. *agent* is `ocf:PROVIDER:TYPE` or `systemd:UNIT`."""
    standard, _, type_ = agent.partition(":")
    provider = ""
    if standard == "ocf":
        provider, _, type_ = type_.partition(":")

    children = [*_settings(PARAMS, params), *_settings(META, meta)]
    children.append(_element("operations", operations))
    return _element(
        "primitive", children, id=id, **{"class": standard}, provider=provider, type=type_
    )


def timeouts(**seconds: int) -> list[Element]:
    """Return an operation for each action, such as `start=60`."""
    return [
        _element("op", name=name, timeout=f"{timeout_s}s", interval="0")
        for name, timeout_s in seconds.items()
    ]


def monitor(interval: int, *, timeout: int, role: str = "", on_fail: str = "") -> Element:
    times = {"interval": f"{interval}s", "timeout": f"{timeout}s"}
    return _element("op", (), name="monitor", **times, role=role, on_fail=on_fail)


def group(id: str, members: Iterable[Element], meta: Settings | None = None) -> Element:
    return _element("group", [*_settings(META, meta), *members], id=id)


def clone(id: str, member: Element, meta: Settings | None = None) -> Element:
    return _element("clone", [*_settings(META, meta), member], id=id)


def existing_resource(id: str, meta: Settings | None = None) -> Element:
    """Return a reference to another's resource, to clone it or to set its *meta* attributes."""
    return _element(REFERENCE, _settings(META, meta), id=id)


def colocation(
    id: str, resource: str, other: str, *, score: str | int = ALWAYS, role: str = "", **more: str
) -> Element:
    """Return the constraint that keeps *resource* where *other* has the *role*."""
    sides = {"rsc": resource, "with_rsc": other, "with_rsc_role": role}
    return _element("rsc_colocation", (), id=id, score=score, **sides, **more)


def order(
    id: str, first: str, then: str, *, is_optional: bool = False, is_symmetrical: bool = True
) -> Element:
    """Return an order constraint. *first* and *then* are `RESOURCE` or `RESOURCE:ACTION`."""
    first, _, first_action = first.partition(":")
    then, _, then_action = then.partition(":")
    return _element(
        "rsc_order",
        id=id,
        kind="Optional" if is_optional else "Mandatory",
        first=first,
        first_action=first_action,
        then=then,
        then_action=then_action,
        symmetrical="" if is_symmetrical else "false",
    )


def preference(id: str, resource: str, node: str, score: int) -> Element:
    return _element("rsc_location", id=id, rsc=resource, score=score, node=node)


def location(
    id: str, resource: str, score: str | int, conditions: Iterable[Element], **more: str
) -> Element:
    """Return a location constraint for the nodes that meet all *conditions*."""
    rule = _element("rule", conditions, score=score)
    return _element("rsc_location", [rule], id=id, rsc=resource, **more)


def condition(attribute: str, operation: str, value: str = "") -> Element:
    return _element("expression", operation=operation, attribute=attribute, value=value)


def before_date(date: str) -> Element:
    return _element("date_expression", operation="lt", end=date)


def other_nodes(nodes: Iterable[str]) -> list[Element]:
    """Return the conditions that select all nodes except *nodes*."""
    return [condition("#uname", "ne", node) for node in nodes]


def confine_to_nodes(id: str, nodes: Iterable[str]) -> Element:
    """Return the constraint that neither starts nor probes the resource *id* on other nodes."""
    return location(f"{id}-nodes", id, NEVER, other_nodes(nodes), resource_discovery="never")
