"""Check constraints and fencing levels as `constraint` and `stonith level add` do."""

from collections.abc import Iterator, Mapping
from itertools import combinations

from pcsx.cib.document import Cib
from pcsx.cib.edit.read import agents_everywhere, node_names
from pcsx.cib.edit.tree import Element
from pcsx.cib.elements import CONSTRAINTS
from pcsx.cib.nodes.remote import implied_nodes
from pcsx.errors import Finding, did_you_mean
from pcsx.values import parse_role


def check_constraints(cib: Cib, *, is_live: bool) -> Iterator[Finding]:
    """Yield the errors of all constraints and fencing levels. A file need not list its nodes."""
    constraints = cib.tree.findall("configuration/constraints/*")
    levels = cib.tree.findall("configuration/fencing-topology/fencing-level")
    if not (constraints or levels):
        return

    nodes = {*node_names(cib), *implied_nodes(cib)}
    clones = _containers(cib, "clone", "master", "bundle")
    groups = _containers(cib, "group")

    seen: set[tuple[object, ...]] = set()
    for constraint in constraints:
        id = constraint.get("id", "")
        if is_live and (node := constraint.get("node")):
            yield from _check_node(id, node, nodes)
        yield from _check_members(id, constraint, clones, groups)
        if (identity := _duplicate_key(constraint)) in seen:
            text = f"{id}: another constraint already exists between the same resources"
            yield _error("constraint-duplicate", id, text)
        elif identity:
            seen.add(identity)

    devices = {id for id, agent in agents_everywhere(cib) if agent.startswith("stonith:")}
    for level in levels:
        subject = f"fencing level {level.get('index')}"
        if nodes and (node := level.get("target")):
            yield from _check_node(subject, node, nodes)
        for device in level.get("devices", "").split(","):
            if device and device not in devices:
                text = f"{subject}: the fence device {device} does not exist"
                yield _error("no-such-device", subject, text, did_you_mean([device], devices, 1))


def _containers(cib: Cib, *tags: str) -> dict[str, Element]:
    """Return the element of one of *tags* that contains each resource, by the resource's id."""
    return {
        inner.get("id", ""): outer
        for section in cib.tree.iterfind("configuration/resources")
        for outer in section.iter(*tags)
        for inner in outer.iterdescendants("primitive", "group")
    }


def _check_node(subject: str, node: str, nodes: set[str]) -> Iterator[Finding]:
    if node not in nodes:
        text = f"{subject}: the node {node} is not in the cluster"
        yield _error("no-such-node", subject, text, did_you_mean([node], nodes, 1))


def _check_members(
    id: str, constraint: Element, clones: Mapping[str, Element], groups: Mapping[str, Element]
) -> Iterator[Finding]:
    names = [constraint.get(name, "") for name in CONSTRAINTS.get(str(constraint.tag), ())]
    names += [reference.get("id", "") for reference in constraint.iter("resource_ref")]
    names = list(dict.fromkeys(filter(None, names)))
    for name in names:
        if (clone := clones.get(name)) is not None:
            text = (
                f"{id}: {name} is inside {clone.get('id')}, so the constraint should refer to "
                f"{clone.get('id')} instead"
            )
            yield _error("inside-a-clone", id, text)
    if constraint.tag == "rsc_order":
        for first, then in combinations([name for name in names if name in groups], 2):
            if groups[first] is groups[then]:
                text = (
                    f"{id}: {first} and {then} are in the same group, which already defines their "
                    "order"
                )
                yield _error("same-group", id, text)
                return


def _duplicate_key(constraint: Element) -> tuple[object, ...]:
    """Return a key that is equal for duplicate constraints without sets, or () for others."""
    get = constraint.get
    if constraint.tag == "rsc_order" and get("first"):
        actions = get("first-action", "start"), get("then-action", get("first-action", "start"))
        return constraint.tag, get("first"), get("then"), actions
    if constraint.tag in ("rsc_colocation", "rsc_ticket") and get("rsc"):
        roles = tuple(parse_role(get(name, "Started")) for name in ("rsc-role", "with-rsc-role"))
        return constraint.tag, get("rsc"), get("with-rsc"), get("ticket"), roles
    return ()


def _error(code: str, subject: str, text: str, hint: str = "") -> Finding:
    return Finding.error(code, subject, text, hint=hint, force=code)
