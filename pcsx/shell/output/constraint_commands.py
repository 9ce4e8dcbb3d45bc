"""Render constraints as the pcs commands that create them (`--output-format=cmd`)."""

import shlex
from collections.abc import Sequence

from pcsx.cib.objects.constraints import (
    ColocationConstraint,
    Constraint,
    LocationConstraint,
    OrderConstraint,
    TicketConstraint,
)
from pcsx.cib.objects.rules import Rule
from pcsx.shell.output.rules import condition_words

SET_OPTIONS = ("action", "require_all", "role", "sequential")


def constraint_commands(constraints: Sequence[Constraint]) -> list[str]:
    """Return the command for each of *constraints*, and one more for each additional rule."""
    return [command for constraint in constraints for command in _commands(constraint)]


def _commands(constraint: Constraint) -> list[str]:
    if constraint.sets:
        return [_set_command(constraint)]
    match constraint:
        case LocationConstraint():
            return _location_commands(constraint)
        case OrderConstraint():
            return [_order_command(constraint)]
        case ColocationConstraint():
            return [_colocation_command(constraint)]
        case TicketConstraint():
            return [_ticket_command(constraint)]


def _quote(text: str | None) -> str:
    return shlex.quote(text or "")


def _location_commands(constraint: LocationConstraint) -> list[str]:
    subject = _quote(
        f"regexp%{constraint.rsc_pattern}" if constraint.rsc_pattern else constraint.rsc
    )

    if not constraint.rules:
        tail = ""
        if constraint.resource_discovery:
            tail = f" resource-discovery={constraint.resource_discovery}"
        score = constraint.score or "0"
        if constraint.role:  # pcs accepts a role only in rules
            return [
                f"pcs -- constraint location {subject} rule "
                f"constraint-id={_quote(constraint.id)}{tail} "
                f"role={constraint.role} score={score} '#uname' eq {_quote(constraint.node)}"
            ]
        return [
            f"pcs -- constraint location add {_quote(constraint.id)} {subject} "
            f"{_quote(constraint.node)} {score}{tail}"
        ]

    # The first rule creates the constraint, and the others are added to it.
    commands = []
    for number, rule in enumerate(constraint.rules):
        if number:
            commands.append(
                f"pcs -- constraint rule add {_quote(constraint.id)} {_rule_words(rule)}"
            )
            continue
        options = [f"constraint-id={_quote(constraint.id)}"]
        if constraint.resource_discovery:
            options.append(f"resource-discovery={constraint.resource_discovery}")
        commands.append(
            f"pcs -- constraint location {subject} rule {' '.join(options)} {_rule_words(rule)}"
        )
    return commands


def _rule_words(rule: Rule) -> str:
    words = [f"id={_quote(rule.id)}"]
    if rule.role:
        words.append(f"role={rule.role}")
    if rule.score_attribute:
        words.append(f"score-attribute={_quote(rule.score_attribute)}")
    elif rule.score:
        words.append(f"score={rule.score}")
    return " ".join([*words, shlex.join(condition_words(rule))])


def _order_command(constraint: OrderConstraint) -> str:
    words = [
        f"pcs -- constraint order {constraint.first_action or 'start'} "
        f"{_quote(constraint.first)} then "
        f"{constraint.then_action or 'start'} {_quote(constraint.then)} id={_quote(constraint.id)}"
    ]
    for name, value in (
        ("kind", constraint.kind),
        ("score", constraint.score),
        ("symmetrical", constraint.symmetrical),
        ("require-all", constraint.require_all),
    ):
        if value:
            words.append(f"{name}={_quote(value)}")
    return " ".join(words)


def _colocation_command(constraint: ColocationConstraint) -> str:
    first = f"{constraint.rsc_role} " if constraint.rsc_role else ""
    other = f"{constraint.with_rsc_role} " if constraint.with_rsc_role else ""
    words = [
        f"pcs -- constraint colocation add {first}{_quote(constraint.rsc)} with "
        f"{other}{_quote(constraint.with_rsc)}"
    ]
    words.append(f"score={constraint.score or 'INFINITY'}")
    words.append(f"id={_quote(constraint.id)}")
    for name, value in (
        ("node-attribute", constraint.node_attribute),
        ("influence", constraint.influence),
    ):
        if value:
            words.append(f"{name}={_quote(value)}")
    return " ".join(words)


def _ticket_command(constraint: TicketConstraint) -> str:
    role = f" {constraint.rsc_role}" if constraint.rsc_role else ""
    policy = f" loss-policy={constraint.loss_policy}" if constraint.loss_policy else ""
    return (
        f"pcs -- constraint ticket add {_quote(constraint.ticket)}{role} "
        f"{_quote(constraint.rsc)} id={_quote(constraint.id)}{policy}"
    )


def _set_command(constraint: Constraint) -> str:
    kind = str(constraint.tag).removeprefix("rsc_")
    words = [f"pcs -- constraint {kind}"]
    for resource_set in constraint.sets:
        words.append("set")
        words += [_quote(ref.id) for ref in resource_set.resources]
        for name in SET_OPTIONS:
            value = getattr(resource_set, name)
            if value:
                words.append(f"{name.replace('_', '-')}={value}")

    words.append(f"setoptions id={_quote(constraint.id)}")
    for name in ("kind", "symmetrical", "score", "ticket", "loss_policy"):
        value = getattr(constraint, name, None)
        if value:
            words.append(f"{name.replace('_', '-')}={_quote(value)}")
    return " ".join(words)
