"""Validate constraints, and find the loops that order constraints form."""

from collections.abc import Iterator
from typing import Final

from lxml import etree

from pcsx.cib.elements import CONSTRAINTS
from pcsx.cib.validation.id_checks import unknown_reference
from pcsx.cib.validation.order_loops import LoopHarm
from pcsx.cib.validation.pieces import PieceIndex, subject_of
from pcsx.errors import Finding
from pcsx.values import RoleName, parse_role

_ACTIONS: Final = ("start", "stop", "promote", "demote")
_KINDS: Final = ("Mandatory", "Optional", "Serialize")
_DISCOVERIES: Final = ("always", "never", "exclusive")
_LOSS_POLICIES: Final = ("stop", "demote", "fence", "freeze")


def check_constraints(index: PieceIndex) -> Iterator[Finding]:
    for constraint in index.iterfind("constraints/*"):
        name = subject_of(constraint)
        yield from _check_resource_names(index, constraint, name)
        yield from _check_constraint_complete(constraint, name)
        yield from _check_resource_sets(index, constraint, name)

        match constraint.tag:
            case "rsc_location":
                yield from _check_location(index, constraint, name)
            case "rsc_colocation":
                yield from _check_colocation(constraint, name)
            case "rsc_order":
                yield from _check_order(constraint, name)
            case "rsc_ticket":
                yield from _check_ticket(constraint, name)


def _check_resource_names(
    index: PieceIndex, constraint: etree._Element, name: str
) -> Iterator[Finding]:
    for attribute in CONSTRAINTS.get(str(constraint.tag), ()):
        rsc = constraint.get(attribute)
        if rsc is not None and not index.is_constrainable(rsc):
            yield unknown_reference(constraint, rsc, f"{name}: resource {rsc} does not exist")

        is_never_promoted = rsc in index.resources and rsc not in index.promotable
        if is_never_promoted and _targets_promoted_role(constraint, attribute):
            text = f"{name}: {rsc} is not promotable, so the constraint has no effect"
            yield Finding.warning("never-promoted", name, text)


def _check_resource_sets(
    index: PieceIndex, constraint: etree._Element, name: str
) -> Iterator[Finding]:
    for reference in constraint.iterfind("resource_set/resource_ref"):
        rsc = reference.get("id", "")
        if not index.is_constrainable(rsc):
            yield unknown_reference(constraint, rsc, f"{name}: resource {rsc} does not exist")

    for resource_set in constraint.iterfind("resource_set"):
        if len(resource_set) == 0 and resource_set.get("id-ref") is None:
            yield Finding.error("set-empty", name, f"{name}: a resource set is empty")


def _check_colocation(constraint: etree._Element, name: str) -> Iterator[Finding]:
    rsc = constraint.get("rsc")
    if rsc and rsc == constraint.get("with-rsc"):
        text = f"{name}: {rsc} is colocated with itself"
        yield Finding.error("colocation-self", name, text, force="colocation-self")


def _check_ticket(constraint: etree._Element, name: str) -> Iterator[Finding]:
    policy = constraint.get("loss-policy")
    if policy is not None and policy not in _LOSS_POLICIES:
        yield _invalid_choice(name, "loss-policy", policy, _LOSS_POLICIES)
    if not constraint.get("ticket"):
        yield Finding.error("ticket-missing", name, f"{name} does not specify a ticket")


def _targets_promoted_role(constraint: etree._Element, attribute: str) -> bool:
    """Return whether *constraint* concerns the promoted role of the resource in *attribute*."""
    role = {"rsc": "rsc-role", "with-rsc": "with-rsc-role"}.get(attribute, "")
    if constraint.tag == "rsc_location":
        role = "role"
    role_name = constraint.get(role) if role else None
    return role_name is not None and parse_role(role_name) is RoleName.PROMOTED


def _check_constraint_complete(constraint: etree._Element, name: str) -> Iterator[Finding]:
    """Yield an error if a constraint has neither resource sets nor all its resources."""
    if constraint.find("resource_set") is not None:
        return
    for attribute in CONSTRAINTS.get(str(constraint.tag), ()):
        pattern = constraint.get("rsc-pattern") if attribute == "rsc" else None
        if constraint.get(attribute) is None and pattern is None:
            yield Finding.error(
                "constraint-incomplete", name, f"{name} does not specify a resource for {attribute}"
            )


def _check_location(index: PieceIndex, constraint: etree._Element, name: str) -> Iterator[Finding]:
    node = constraint.get("node")
    if node is not None:
        if constraint.get("score") is None and constraint.find("lifetime") is None:
            yield Finding.error("score-missing", name, f"{name} specifies a node but no score")
        if node not in index.nodes:
            yield Finding.warning("node-unknown", name, f"{name}: node {node} does not exist")
    elif constraint.find("rule") is None:
        yield Finding.error("location-nowhere", name, f"{name} specifies neither a node nor a rule")
    discovery = constraint.get("resource-discovery")
    if discovery is not None and discovery not in _DISCOVERIES:
        yield _invalid_choice(name, "resource-discovery", discovery, _DISCOVERIES)


def _check_order(constraint: etree._Element, name: str) -> Iterator[Finding]:
    choices = {"first-action": _ACTIONS, "then-action": _ACTIONS, "kind": _KINDS}
    for attribute, allowed in choices.items():
        value = constraint.get(attribute)
        if value is not None and value not in allowed:
            yield _invalid_choice(name, attribute, value, allowed)

    first = constraint.get("first")
    first_action = constraint.get("first-action", "start")
    then_action = constraint.get("then-action", first_action)
    if first and first == constraint.get("then") and first_action == then_action:
        text = f"{name}: {first} is ordered after itself"
        yield Finding.error("order-self", name, text, force="order-self")


def _invalid_choice(name: str, option: str, value: str, choices: tuple[str, ...]) -> Finding:
    return Finding.error(
        "option-value", name, f"{option}={value}: expected one of {', '.join(choices)}"
    )


def check_order_loops(index: PieceIndex) -> Iterator[Finding]:
    """Yield a finding for each loop of orders."""
    for loop in index.order_loops:
        group_conflicts = _orders_against_groups(index)
        if loop.harm is LoopHarm.STUCK and loop.entangled <= group_conflicts.keys():
            for id in sorted(loop.entangled):
                yield Finding.error("against-group", id, group_conflicts[id], force="order-loop")
            continue

        steps = (*loop.steps, loop.steps[0])
        chain = " then ".join(f"{action} {id}" for id, action in steps)
        hint = (
            f"Change or delete one of {', '.join(loop.orders)}. An order constraint also applies "
            "in reverse, unless it has symmetrical=false."
        )

        if loop.harm is not LoopHarm.STUCK:
            text = (
                "Order constraints form a loop, so the optional constraints in it are not "
                f"enforced: {chain}"
            )
            if loop.harm is LoopHarm.RARE:
                text = (
                    "Order constraints form a loop that blocks recovery if a clone stops and "
                    f"starts instances at the same time: {chain}"
                )
            yield Finding.warning("order-loop", steps[0][0], text, hint=hint)
            continue

        text = f"Order constraints form a loop, so these actions wait for each other: {chain}"
        if all(action == "start" for _, action in steps):
            text = (
                "Order constraints form a loop, so nothing can start: "
                f"{' then '.join((id for id, _ in steps))}"
            )
        yield Finding.error("order-loop", steps[0][0], text, hint=hint, force="order-loop")


def _orders_against_groups(index: PieceIndex) -> dict[str, str]:
    """Return a message for each order constraint that contradicts a group's order, by id."""
    groups = [ordered_group for piece in index.pieces for ordered_group in piece.ordered_groups]
    messages = {}
    if groups:
        for order in index.iterfind("constraints/rsc_order"):
            id = subject_of(order)
            first = order.get("first", "")
            then = order.get("then", "")
            for group, members in groups:
                if {first, then} <= {*members} and members.index(first) > members.index(then):
                    messages[id] = (
                        f"{id}: {first} is ordered before {then}, but group {group} starts {then} "
                        "first. The two resources wait for each other, and the group cannot "
                        "be stopped"
                    )
    return messages
