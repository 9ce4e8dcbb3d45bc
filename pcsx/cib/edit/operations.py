"""Operations of a resource: given by the user, recommended (*advised*) by the agent, or merged.

An operation is a mapping of its attributes (`name`, `interval`, …) in the order in which they are
written. `OCF_CHECK_LEVEL` becomes a parameter of the operation. A monitor without an interval runs
every 60 s, any other operation once.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.edit.missing import no_such
from pcsx.cib.edit.tree import (
    Element,
    Pairs,
    all_ids,
    clean_id,
    edited,
    free_id,
    put_pairs,
    refuse,
    remove,
    resource,
)
from pcsx.errors import Finding, Refused
from pcsx.values import parse_duration_ms

CHECK_LEVEL: Final = "OCF_CHECK_LEVEL"
ATTRIBUTES: Final = (
    CHECK_LEVEL,
    "description",
    "enabled",
    "id",
    "interval",
    "interval-origin",
    "name",
    "on-fail",
    "record-pending",
    "role",
    "start-delay",
    "timeout",
)
ROLES: Final = ("Master", "Promoted", "Slave", "Started", "Stopped", "Unpromoted")
OLD_ROLES: Final = {"master": "Promoted", "slave": "Unpromoted"}
BOOLEANS: Final = ("0", "1", "false", "true")
ON_FAIL: Final = (
    "block",
    "demote",
    "fence",
    "ignore",
    "restart",
    "restart-container",
    "standby",
    "stop",
)
NOT_RUN: Final = frozenset(("meta-data", "status", "validate-all"))
"""Agent actions that the cluster never schedules."""

_CHOICES: Final = {
    "enabled": BOOLEANS,
    "record-pending": BOOLEANS,
    "on-fail": ON_FAIL,
    "role": ROLES,
}


def default_interval(name: str) -> str:
    """Return the default interval of an operation."""
    return "60s" if name == "monitor" else "0s"


def current_role_name(role: str) -> str:
    """Return the current name of a role, such as Promoted for Master. Unknown roles are kept."""
    lower = role.lower()
    if lower in OLD_ROLES:
        return OLD_ROLES[lower]
    return next((known for known in ROLES if known.lower() == lower), role)


def choices_text(choices: Iterable[str]) -> str:
    """Return the choices as a list for messages."""
    return ", ".join(f"'{choice}'" for choice in choices)


def faults(
    given: Sequence[Pairs], names: Iterable[str] = (), *, force_names: bool = True
) -> Iterator[Finding]:
    """Yield the errors in the operations *given*. *names* are the operations of the agent."""
    known = sorted(set(names))
    for operation in given:
        name = operation.get("name", "")
        if known and name not in known:
            yield Finding.error(
                "operation-name",
                name,
                f"'{name}' is not a valid operation name value, use {choices_text(known)}",
                force="operation-name" if force_names else "",
            )

        for attribute in operation:
            if attribute not in ATTRIBUTES:
                yield Finding.error(
                    "operation-option",
                    attribute,
                    f"invalid resource operation option '{attribute}', allowed options are: "
                    f"{choices_text(ATTRIBUTES)}",
                )
        yield from _value_faults(operation)

    yield from _duplicate_faults(given)


def _value_faults(operation: Pairs) -> Iterator[Finding]:
    for attribute, choices in _CHOICES.items():
        value = operation.get(attribute)
        lowered = [choice.lower() for choice in choices]
        if value is not None and value.lower() not in lowered:
            yield Finding.error(
                "operation-value",
                attribute,
                f"'{value}' is not a valid {attribute} value, use {choices_text(choices)}",
            )
    if "interval-origin" in operation and "start-delay" in operation:
        yield Finding.error(
            "operation-exclusive",
            operation.get("name", ""),
            "Only one of resource operation options 'interval-origin' and 'start-delay' can be "
            "used",
        )


def _duplicate_faults(operations: Sequence[Pairs]) -> Iterator[Finding]:
    seen: dict[tuple[str, str, int | str], list[str]] = {}
    for operation in operations:
        name = operation.get("name", "")
        interval = operation.get("interval", default_interval(name))
        seen.setdefault((name, "", _milliseconds(interval)), []).append(interval)
    for (name, _, _), intervals in seen.items():
        if len(intervals) > 1:
            yield Finding.error(
                "operation-twice",
                name,
                "multiple specification of the same operation with the same interval:\n"
                f"{name} with intervals {', '.join(intervals)}",
            )


def _milliseconds(interval: str) -> int | str:
    """Return the interval in ms, or unchanged if it is invalid."""
    value = parse_duration_ms(interval)
    return interval if value is None else value


def complete(
    given: Sequence[Pairs], advised: Sequence[Pairs], *, defaults: bool = True
) -> list[dict[str, str]]:
    """Return all operations of a new resource: those *given*, then those that the agent recommends.

    A recommended operation is left out if one with the same name is given. Without *defaults*, only
    a monitor is added. A resource always has a monitor.
    """
    given_names = {operation.get("name", "") for operation in given}
    operations = [_normalize(operation) for operation in given]
    added = [
        _normalize(operation)
        for operation in advised
        if operation.get("name") not in NOT_RUN
        and operation.get("name") not in given_names
        and (defaults or operation.get("name") == "monitor")
    ]
    operations += _with_unique_intervals(added)
    if "monitor" not in {operation["name"] for operation in operations}:
        operations.append({"name": "monitor", "interval": default_interval("monitor")})
    return operations


def _normalize(operation: Pairs) -> dict[str, str]:
    new_op = {name: value for name, value in operation.items() if value != ""}
    new_op.setdefault("interval", default_interval(new_op.get("name", "")))
    if "role" in new_op:
        new_op["role"] = current_role_name(new_op["role"])
    return new_op


def _with_unique_intervals(operations: list[dict[str, str]]) -> list[dict[str, str]]:
    """Return *operations* with unique intervals for each name: equal ones are increased by 1 s."""
    taken: set[tuple[str, int]] = set()
    for operation in operations:
        milliseconds = parse_duration_ms(operation["interval"])
        if milliseconds is None:
            continue
        first = milliseconds
        while (operation["name"], milliseconds) in taken:
            milliseconds += 1000
        if milliseconds != first:
            operation["interval"] = str(milliseconds // 1000)
        taken.add((operation["name"], milliseconds))
    return operations


def append(conf: Element, primitive: Element, operation: Pairs) -> Element:
    """Add *operation* to *primitive*, with the ids of a new resource's operations."""
    operations = _ensure_operations(primitive)
    attributes = {name: value for name, value in operation.items() if name != CHECK_LEVEL}
    id = attributes.pop("id", None) or free_id(conf, _default_id(primitive, attributes))
    element = etree.SubElement(operations, "op", {**attributes, "id": id})
    if CHECK_LEVEL in operation:
        parameters = etree.SubElement(
            element, "instance_attributes", id=f"{id}-instance_attributes"
        )
        put_pairs(conf, parameters, {CHECK_LEVEL: operation[CHECK_LEVEL]})
    return element


def _ensure_operations(primitive: Element) -> Element:
    operations = primitive.find("operations")
    return etree.SubElement(primitive, "operations") if operations is None else operations


def _default_id(primitive: Element, operation: Pairs) -> str:
    return clean_id(
        f"{primitive.get('id')}-{operation.get('name')}-interval-{operation.get('interval')}"
    )


# --- operations of existing resources


def add(cib: Cib, id: str, operation: Pairs, *, force: bool = False) -> Cib:
    """Return *cib* with another operation for the resource *id*."""

    def change(conf: Element) -> None:
        primitive = _require_primitive(conf, id)
        if "id" in operation and operation["id"] in all_ids(conf):
            raise refuse(
                "id-exists",
                operation["id"],
                f"id '{operation['id']}' is already in use, please specify another one",
            )
        validated = checked(operation, force=force)
        _reject_duplicate(primitive, validated, force=force)
        _insert_operation(conf, primitive, validated)

    return edited(cib, change)


def checked(operation: Pairs, *, force: bool = False) -> dict[str, str]:
    """Return *operation* with its default interval and the current name of its role.

    Raise `Refused` if a value is invalid.
    """
    faults: list[Finding] = []
    for name, value in operation.items():
        if name not in ATTRIBUTES and not force:
            faults.append(
                Finding.error(
                    "operation-option",
                    name,
                    f"{name} is not a valid op option",
                    force="operation-option",
                )
            )

        choices = _CHOICES.get(name) if name in ("role", "on-fail") else None
        lowered = [choice.lower() for choice in choices or ()]
        if choices and value.lower() not in lowered and not force:
            faults.append(
                Finding.error(
                    "operation-value",
                    name,
                    f"{name} must be: {choices_text(choices)}",
                    force="operation-value",
                )
            )

    if faults:
        raise Refused(faults)
    return _normalize(operation)


def _reject_duplicate(primitive: Element, operation: Pairs, *, force: bool) -> None:
    name = operation["name"]
    interval = operation["interval"]
    same_name = [op for op in primitive.iterfind("operations/op") if op.get("name") == name]
    same_interval = [
        op for op in same_name if _milliseconds(op.get("interval", "0")) == _milliseconds(interval)
    ]
    if same_interval:
        raise refuse(
            "operation-twice",
            name,
            f"operation {name} with interval {_format_interval(interval)} already specified for "
            f"{primitive.get('id')}:\n" + "\n".join(map(_format_operation, same_interval)),
        )

    if force or CHECK_LEVEL in operation:
        return
    same_role = [
        op
        for op in same_name
        if current_role_name(op.get("role", "Started")) == operation.get("role", "Started")
    ]
    if same_role:
        raise refuse(
            "operation-alike",
            name,
            f"operation {name} already specified for {primitive.get('id')}, "
            "use --force to override:\n" + "\n".join(map(_format_operation, same_role)),
        )


def _format_interval(interval: str) -> str:
    milliseconds = parse_duration_ms(interval)
    if milliseconds is None or milliseconds % 1000:
        return interval
    return f"{milliseconds // 1000}s"


def _format_operation(op: Element) -> str:
    attributes = " ".join(
        f"{name!s}={value!s}"
        for name, value in sorted(op.attrib.items())
        if name not in ("id", "name")
    )
    return f"{op.get('name')} {attributes} ({op.get('id')})".replace("  ", " ")


def _insert_operation(
    conf: Element, primitive: Element, operation: Pairs, index: int | None = None
) -> None:
    operations = _ensure_operations(primitive)
    id = operation.get("id") or free_id(conf, _default_id(primitive, operation))
    attributes = {"id": id, "name": operation["name"], "interval": operation["interval"]}
    for name, value in operation.items():
        if name not in attributes and name != CHECK_LEVEL:
            attributes[name] = value
    element = etree.Element("op", attributes)
    if CHECK_LEVEL in operation:
        level = operation[CHECK_LEVEL]
        parameters = etree.SubElement(element, "instance_attributes", id=f"params-{id}")
        etree.SubElement(
            parameters,
            "nvpair",
            name=CHECK_LEVEL,
            value=level,
            id=clean_id(f"{id}-{CHECK_LEVEL}-{level}"),
        )
    operations.insert(len(operations) if index is None else index, element)


def update(conf: Element, primitive: Element, operation: Pairs) -> None:
    """Replace the existing operation with the same name and role by *operation*.

    If there are several, the one with the same interval is replaced, or else the first. Attributes
    that are not given are removed.
    """
    if set(operation) <= {"name"}:
        return

    new_op = _normalize(operation)
    operations = _ensure_operations(primitive)
    candidates = [
        existing
        for existing in operations.findall("op")
        if existing.get("name") == new_op["name"] and _role_of(existing) == _role_of(new_op)
    ]
    candidates.sort(key=lambda existing: not _has_same_interval(existing, new_op))

    index = None
    if candidates:
        index = operations.index(candidates[0])
        operations.remove(candidates[0])

    for existing in operations.findall("op"):
        if existing.get("name") == new_op["name"] and _has_same_interval(existing, new_op):
            raise refuse(
                "operation-twice",
                new_op["name"],
                f"operation {new_op['name']} with interval {_format_interval(new_op['interval'])} "
                f"already specified for {primitive.get('id')}:\n{_format_operation(existing)}",
            )

    _insert_operation(conf, primitive, new_op, index)


def _role_of(operation: Element | Pairs) -> str:
    return current_role_name(operation.get("role") or "Started")


def _has_same_interval(op: Element, operation: Pairs) -> bool:
    return _milliseconds(op.get("interval", "0")) == _milliseconds(operation["interval"])


def delete_by_id(cib: Cib, id: str) -> Cib:
    """Return *cib* without the operation *id*."""

    def change(conf: Element) -> None:
        op = next((op for op in conf.iter("op") if op.get("id") == id), None)
        if op is None:
            raise no_such(conf, "operation", id)
        remove(op)

    return edited(cib, change)


def delete(cib: Cib, id: str, operation: Pairs) -> Cib:
    """Return *cib* without the operations of *id* that have exactly the given attributes.

    With only a name, all operations with this name are deleted.
    """

    def change(conf: Element) -> None:
        primitive = _require_primitive(conf, id)
        matching = [op for op in primitive.iterfind("operations/op") if _matches(op, operation)]
        if not matching:
            wanted = " ".join(f"{key}={value}" for key, value in operation.items() if key != "name")
            raise refuse(
                "no-such-operation",
                id,
                f"{id} has no matching operation: {operation['name']} {wanted}".rstrip(),
            )
        for op in matching:
            remove(op)

    return edited(cib, change)


def _matches(op: Element, operation: Pairs) -> bool:
    attributes = {str(name): str(value) for name, value in op.attrib.items() if name != "id"}
    return (set(operation) == {"name"} and attributes.get("name") == operation["name"]) or (
        _comparable(attributes) == _comparable(operation)
    )


def _comparable(operation: Pairs) -> dict[str, object]:
    """Return *operation* with the current name of its role and its interval in ms."""
    comparable: dict[str, object] = dict(operation)
    if "role" in operation:
        comparable["role"] = current_role_name(operation["role"])
    if "interval" in operation:
        comparable["interval"] = _milliseconds(operation["interval"])
    return comparable


def _require_primitive(conf: Element, id: str) -> Element:
    primitive = resource(conf, id)
    if primitive is None or primitive.tag != "primitive":
        raise no_such(conf, "primitive", id, code="no-such-resource")
    return primitive
