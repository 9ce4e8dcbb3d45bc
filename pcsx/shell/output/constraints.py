"""Render constraints as text and as JSON, in the formats of pcs.

In this module, *ids* means that ids are shown (`--full`), and *show_expired* that constraints with
expired rules are included (`--all`).
"""

import json
from collections.abc import Iterable, Sequence
from dataclasses import fields

from pcsx.cib.objects.constraints import (
    ColocationConstraint,
    Constraint,
    LocationConstraint,
    OrderConstraint,
    ResourceSet,
    TicketConstraint,
)
from pcsx.cib.objects.document import Document
from pcsx.shell.base.called import is_called
from pcsx.shell.output.pairs import indented
from pcsx.shell.output.rules import has_expired, rule_lines
from pcsx.values import parse_role, parse_score
lazy from pcsx.shell.core.run import Run
lazy from pcsx.shell.output.constraint_commands import constraint_commands
lazy from pcsx.shell.output.rule_json import rule_object

TITLES = {
    "rsc_location": "Location Constraints",
    "rsc_order": "Ordering Constraints",
    "rsc_colocation": "Colocation Constraints",
    "rsc_ticket": "Ticket Constraints",
}


def show_constraints(run: Run) -> None:
    """Show all constraints."""
    document = Document(run.cib())
    run.give(constraints_object(document.constraints))
    if _print_machine_format(run, document.constraints):
        return
    lines: list[str] = []
    for kind in TITLES:
        lines += kind_lines(document, kind, ids=run.flag("full"), show_expired=run.flag("all"))
    run.print("\n".join(lines))


def show_kind(run: Run, kind: str) -> None:
    """Show the constraints of one *kind* (`rsc_order`, …)."""
    document = Document(run.cib())
    chosen = [constraint for constraint in document.constraints if constraint.tag == kind]
    run.give(constraints_object(chosen))
    if not _print_machine_format(run, chosen):
        run.print(
            "\n".join(
                kind_lines(document, kind, ids=run.flag("full"), show_expired=run.flag("all"))
            )
        )


def show_locations(run: Run, *, by_node: bool, only: Sequence[str]) -> None:
    """Show location constraints by resource or by node; *only* limits them to some names."""
    document = Document(run.cib())
    locations = [
        constraint
        for constraint in document.constraints
        if isinstance(constraint, LocationConstraint)
    ]
    run.give(constraints_object(locations))
    if _print_machine_format(run, locations):
        return

    ids = run.flag("full")
    show_expired = run.flag("all")
    wanted = [word.removeprefix("resource%").removeprefix("%") for word in only]
    wanted = [word.removeprefix("regexp%") for word in wanted]

    if by_node:
        lines = _by_node(locations, wanted, ids=ids, show_expired=show_expired)
    else:
        chosen = [
            constraint
            for constraint in locations
            if not wanted or (constraint.rsc or constraint.rsc_pattern or "") in wanted
        ]
        lines = _by_resource(chosen, ids=ids, show_expired=show_expired)
    run.print("\n".join([f"{TITLES['rsc_location']}:", *indented(lines)]))


def _print_machine_format(run: Run, constraints: Iterable[Constraint]) -> bool:
    form = run.output_format
    if form == "json":
        run.print(json.dumps(constraints_object(constraints)))
    elif form == "cmd":
        run.print(";\n".join(constraint_commands(list(constraints))))
    return form != "text"


def kind_lines(document: Document, kind: str, *, ids: bool, show_expired: bool) -> list[str]:
    """Return the constraints of one *kind*, below their title."""
    chosen = [constraint for constraint in document.constraints if constraint.tag == kind]
    if kind == "rsc_location":
        lines = _by_resource(
            [constraint for constraint in chosen if isinstance(constraint, LocationConstraint)],
            ids=ids,
            show_expired=show_expired,
        )
        return [f"{TITLES[kind]}:", *indented(lines)]
    plain = [_line(constraint, ids=ids) for constraint in chosen if not constraint.sets]
    sets = [_set_line(constraint, ids=ids) for constraint in chosen if constraint.sets]
    if sets:
        plain += ["Resource Sets:", *indented(sets)]
    return [f"{TITLES[kind]}:", *indented(plain)]


def _id_suffix(id: str | None, *, ids: bool) -> str:
    return f" (id:{id})" if ids and id else ""


# --- location


def _by_resource(
    locations: Sequence[LocationConstraint], *, ids: bool, show_expired: bool
) -> list[str]:
    subjects = {(constraint.rsc or "", constraint.rsc_pattern or "") for constraint in locations}
    lines: list[str] = []
    # Patterns come before resources, and both are sorted by name.
    for rsc, pattern in sorted(subjects, key=lambda s: (not s[1], s[1] or s[0])):
        matching = [
            constraint
            for constraint in locations
            if (constraint.rsc or "", constraint.rsc_pattern or "") == (rsc, pattern)
        ]
        inner = _subject_lines(matching, ids=ids, show_expired=show_expired)
        if inner:
            title = f"Resource pattern: {pattern}" if pattern else f"Resource: {rsc}"
            lines += [title, *indented(inner)]
    return lines


def _split_by_sign(
    locations: Sequence[LocationConstraint],
) -> tuple[list[LocationConstraint], list[LocationConstraint]]:
    """Return the *locations* without rules that prefer their node, and those that avoid it."""
    preferred = []
    avoided = []
    for constraint in locations:
        if constraint.rules:
            continue
        if (parse_score(constraint.score) or 0) >= 0:
            preferred.append(constraint)
        else:
            avoided.append(constraint)
    return preferred, avoided


def _subject_lines(
    locations: Sequence[LocationConstraint], *, ids: bool, show_expired: bool
) -> list[str]:
    preferred, avoided = _split_by_sign(locations)

    lines = []
    for title, chosen in (("Enabled on:", preferred), ("Disabled on:", avoided)):
        if chosen:
            lines += [
                title,
                *indented(
                    f"Node: {constraint.node} {_location_tail(constraint, ids=ids)}"
                    for constraint in chosen
                ),
            ]
    return lines + _rules_lines(locations, ids=ids, show_expired=show_expired)


def _role(text: str | None) -> str | None:
    """Return the current name of the role *text*, as pcs prints it."""
    role = parse_role(text or "")
    return text if role is None else role.value


def _location_tail(constraint: LocationConstraint, *, ids: bool) -> str:
    words = [f"(score:{constraint.score})"]
    if constraint.role:
        words.append(f"(role:{_role(constraint.role)})")
    if constraint.resource_discovery:
        words.append(f"(resource-discovery={constraint.resource_discovery})")
    return " ".join(words) + _id_suffix(constraint.id, ids=ids)


def _rules_lines(
    locations: Sequence[LocationConstraint], *, ids: bool, show_expired: bool
) -> list[str]:
    lines: list[str] = []
    for constraint in sorted(locations, key=lambda constraint: constraint.id or ""):
        if not constraint.rules:
            continue
        is_expired = all(has_expired(rule) for rule in constraint.rules)
        if is_expired and not show_expired:
            continue

        mark = " (expired)" if is_expired else ""
        extra = ""
        if constraint.resource_discovery:
            extra = f" (resource-discovery={constraint.resource_discovery})"
        lines.append(f"Constraint{mark}: {constraint.id}{extra}")
        for rule in constraint.rules:
            mark = " (expired)" if show_expired and has_expired(rule) else ""
            lines += indented(rule_lines(rule, ids=ids, mark=mark))
    return lines


def _by_node(
    locations: Sequence[LocationConstraint], wanted: Sequence[str], *, ids: bool, show_expired: bool
) -> list[str]:
    lines: list[str] = []
    names = sorted({constraint.node for constraint in locations if constraint.node})
    for name in names:
        if wanted and name not in wanted:
            continue
        preferred, avoided = _split_by_sign(
            [constraint for constraint in locations if constraint.node == name]
        )

        lines.append(f"Node: {name}")
        for title, chosen in (("Allowed to run:", preferred), ("Not allowed to run:", avoided)):
            if chosen:
                texts = [
                    f"{_subject(constraint)} {_location_tail(constraint, ids=ids)}"
                    for constraint in chosen
                ]
                lines += indented([title, *indented(texts)])

    # Rules name no node, so they are listed by resource.
    for rsc, pattern in sorted(
        {(constraint.rsc or "", constraint.rsc_pattern or "") for constraint in locations}
    ):
        matching = [
            constraint
            for constraint in locations
            if (constraint.rsc or "", constraint.rsc_pattern or "") == (rsc, pattern)
        ]
        inner = _rules_lines(matching, ids=ids, show_expired=show_expired)
        if inner:
            lines += [f"Resource pattern: {pattern}" if pattern else f"Resource: {rsc}"]
            lines += indented(inner)
    return lines


def _subject(constraint: LocationConstraint) -> str:
    return (
        f"Resource pattern: {constraint.rsc_pattern}"
        if constraint.rsc_pattern
        else f"Resource: {constraint.rsc}"
    )


# --- other kinds


def _line(constraint: Constraint, *, ids: bool) -> str:
    match constraint:
        case OrderConstraint():
            text = _order_text(constraint)
        case ColocationConstraint():
            text = _colocation_text(constraint)
        case TicketConstraint():
            role = f"{_role(constraint.rsc_role)} " if constraint.rsc_role else ""
            policy = f"loss-policy={constraint.loss_policy} " if constraint.loss_policy else ""
            text = f"{role}{constraint.rsc} {policy}ticket={constraint.ticket}"
        case _:
            raise AssertionError(constraint)
    return text + _id_suffix(constraint.id, ids=ids)


def _order_text(constraint: OrderConstraint) -> str:
    default_action = "" if is_called("pcs") else "start"  # pcs shows only the actions that are set
    first = f"{constraint.first_action or default_action} {constraint.first}".lstrip()
    then = f"{constraint.then_action or default_action} {constraint.then}".lstrip()
    words = [f"{first} then {then}"]
    if constraint.score:
        words.append(f"(score:{constraint.score})")
    else:
        words.append(f"(kind:{constraint.kind or 'Mandatory'})")
    if constraint.symmetrical == "false":
        words.append("(non-symmetrical)")
    if constraint.require_all:
        words.append(f"(Options: require-all={constraint.require_all})")
    return " ".join(words)


def _colocation_text(constraint: ColocationConstraint) -> str:
    words = [
        f"{constraint.rsc} with {constraint.with_rsc} (score:{constraint.score or 'INFINITY'})"
    ]
    for name, value in (
        ("rsc-role", _role(constraint.rsc_role)),
        ("with-rsc-role", _role(constraint.with_rsc_role)),
        ("node-attribute", constraint.node_attribute),
        ("influence", constraint.influence),
    ):
        if value:
            words.append(f"({name}:{value})")
    return " ".join(words)


SET_OPTIONS = ("action", "require_all", "role", "sequential", "score", "kind", "symmetrical")


def _set_text(resource_set: ResourceSet, *, ids: bool) -> str:
    words = ["set", *(str(ref.id) for ref in resource_set.resources)]
    for name in SET_OPTIONS:
        value = getattr(resource_set, name)
        if value is not None:
            value = _role(value) if name == "role" else value
            words.append(f"{name.replace('_', '-')}={value}")
    return " ".join(words) + _id_suffix(resource_set.id, ids=ids)


def _constraint_options(constraint: Constraint) -> list[tuple[str, str]]:
    names: dict[str, str | None] = {}
    match constraint:
        case OrderConstraint():
            names = {
                "kind": constraint.kind,
                "score": constraint.score,
                "symmetrical": constraint.symmetrical,
            }
        case ColocationConstraint():
            names = {"score": constraint.score}
        case TicketConstraint():
            names = {"loss-policy": constraint.loss_policy, "ticket": constraint.ticket}
        case _:
            names = {"score": constraint.score}
    return [(name, value) for name, value in names.items() if value is not None]


def _set_line(constraint: Constraint, *, ids: bool) -> str:
    text = " ".join(_set_text(resource_set, ids=ids) for resource_set in constraint.sets)
    options = " ".join(f"{name}={value}" for name, value in _constraint_options(constraint))
    tail = f" setoptions {options}" if options else ""
    return text + tail + _id_suffix(constraint.id, ids=ids)


# --- JSON


def constraints_object(constraints: Iterable[Constraint]) -> dict[str, object]:
    """Return the constraints by kind; those with resource sets are separate."""
    by_kind: dict[str, list[dict[str, object]]] = {
        name: []
        for name in (
            "location",
            "location_set",
            "order",
            "order_set",
            "colocation",
            "colocation_set",
            "ticket",
            "ticket_set",
        )
    }
    for constraint in constraints:
        kind = str(constraint.tag).removeprefix("rsc_")
        by_kind[f"{kind}_set" if constraint.sets else kind].append(_constraint_object(constraint))
    return dict(by_kind)


def _constraint_object(constraint: Constraint) -> dict[str, object]:
    result: dict[str, object] = {}
    for item in fields(constraint):
        if item.name not in ("sets", "rules", "extra"):
            result[item.name] = getattr(constraint, item.name)
    if constraint.sets:
        result["resource_sets"] = [
            {
                "id": resource_set.id,
                **{name: getattr(resource_set, name) for name in SET_OPTIONS},
                "resources_ids": [ref.id for ref in resource_set.resources],
            }
            for resource_set in constraint.sets
        ]
    if isinstance(constraint, LocationConstraint):
        result["rules"] = [rule_object(rule) for rule in constraint.rules]
    return result
