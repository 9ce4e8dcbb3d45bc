"""`constraint location`: the nodes that a resource prefers or avoids."""

import shlex
from collections.abc import Sequence
from functools import reduce
from typing import Final

from pcsx.change.intent import Intent
from pcsx.cib.document import Cib
from pcsx.cib.edit import constraints, operations, read, rules
from pcsx.cib.edit.constraints import DISCOVERY, LocationSubject
from pcsx.errors import Finding
from pcsx.shell.core import args
from pcsx.shell.core.args import wrong_words
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.shell.output.constraints import show_locations

RULE_OPTIONS: Final = ("role", "score", "score-attribute")
RULE_ROLES: Final = ("Master", "Promoted", "Slave", "Unpromoted")


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    group = CommandGroup(
        "location",
        """Set which nodes a resource prefers or avoids.

        A resource returns to its preferred node when that node is back, unless its stickiness is
        higher than the score of the preference. Without a score, a preference is INFINITY.

        \b
        Example: prefer n1, but do not fail back to it
            pcsx constraint location web prefers n1=100
            pcsx resource meta web resource-stickiness=200
        Example: never run on n3
            pcsx constraint location web avoids n3
        """,
        default="of",
        default_takes_words=True,
    )
    group.verb(
        "config",
        "show",
        usage="[resources [ID]... | nodes [NODE]...]",
        options={
            "full": "Also show ids.",
            "all": "Include constraints whose rules have expired.",
            "output-format": "The output format: text, cmd or json.",
        },
    )(config)
    group.verb("add", usage="ID RESOURCE NODE [SCORE] [score=SCORE] [resource-discovery=WHEN]")(add)
    group.verb("delete", "remove", usage="ID...", intent=Intent.DELETES)(delete)
    group.verb(
        "of",
        usage="[RESOURCE prefers|avoids NODE[=SCORE]... | "
        "RESOURCE rule [OPTION=VALUE]... EXPRESSION]",
        options={
            "full": "Also show ids.",
            "all": "Include constraints whose rules have expired.",
            "output-format": "The output format: text, cmd or json.",
        },
    )(set_location)
    level.add_command(group)


def config(run: Run, words: list[str]) -> None:
    """Show location constraints, by resource or by node.

    \b
    Example:
        pcsx constraint location config nodes n1
    """
    show_locations(run, by_node=words[:1] == ["nodes"], only=words[1:])


def set_location(run: Run, words: list[str]) -> None:
    """Make a resource prefer or avoid nodes, using scores or a rule.

    \b
    Example:
        pcsx constraint location web prefers n1=100 n2=50
    Example: avoid nodes that have lost network connectivity
        pcsx constraint location web rule score=-INFINITY not_defined pingd or pingd lt 1
    """
    if not words:
        config(run, [])
        return
    subject = LocationSubject.parse(words[0])
    if words[1] == "rule":
        _add_rule_constraint(run, subject, words[2:])
        return
    wanted = [_parse_preference(word, avoid=words[1] == "avoids") for word in words[2:]]
    _check_nodes_exist(run, [node for node, _ in wanted])

    def change(base: Cib) -> Cib:
        for node, score in wanted:
            base = constraints.locate(base, subject, node, score, force=run.force)
        return base

    run.change(change)


def _parse_preference(word: str, *, avoid: bool) -> tuple[str, str]:
    node, equals, score = word.partition("=")
    if not node:
        raise wrong_words(f"missing node name in '{word}'")
    score = constraints.require_score(score if equals else "INFINITY")
    if avoid:
        score = score[1:] if score.startswith("-") else f"-{score.lstrip('+')}"
    return node, score


def _check_nodes_exist(run: Run, nodes: Sequence[str]) -> None:
    known = read.node_names(run.cib())
    missing = [node for node in nodes if node not in known]
    if run.is_live:
        run.judge(
            Finding.error(
                "no-such-node",
                node,
                f"Node '{node}' does not seem to be in the cluster",
                force="no-such-node",
            )
            for node in missing
        )
        return
    for node in missing:
        run.warn(f"Node '{node}' is not in this file", code="no-such-node", subject=node)


def add(run: Run, words: list[str]) -> None:
    """Add a location constraint with an id of your choice. The default score is INFINITY.

    \b
    Example:
        pcsx constraint location add l-web web n1 100 resource-discovery=never
    """
    id, subject_text, node, *rest = words
    if rest and "=" not in rest[0]:
        rest[0] = f"score={rest[0]}"
    options = args.filled(rest)
    score = options.pop("score", "INFINITY")
    subject = LocationSubject.parse(subject_text)
    run.judge(_discovery_faults(options))
    _check_nodes_exist(run, [node])
    run.change(
        lambda base: constraints.locate(
            base, subject, node, score, id=id, options=options, force=run.force
        )
    )


def _discovery_faults(options: dict[str, str]) -> list[Finding]:
    faults = [
        Finding.error("constraint-option", name, f"bad option '{name}'")
        for name in options
        if name != "resource-discovery"
    ]
    value = options.get("resource-discovery")
    if value is not None and value not in DISCOVERY:
        faults.append(
            Finding.error(
                "constraint-value",
                value,
                f"'{value}' is not a valid resource-discovery value, use {args.listed(DISCOVERY)}",
            )
        )
    return faults


def delete(run: Run, words: list[str]) -> None:
    """Delete location constraints.

    \b
    Example:
        pcsx constraint location delete l-web
    """
    run.change(lambda base: reduce(constraints.unlocate, dict.fromkeys(words), base))


def rule_words(
    words: Sequence[str], others: Sequence[str]
) -> tuple[dict[str, str], dict[str, str], rules.Part]:
    """Parse `[OPTION=VALUE]... EXPRESSION`; return the options, rule attributes and rule.

    *others* are the option names that are accepted in addition to `RULE_OPTIONS`.
    """
    rest = list(words)
    options: dict[str, str] = {}
    attributes: dict[str, str] = {}
    while rest and "=" in rest[0]:
        name, _, value = rest[0].partition("=")
        if name in others:
            options[name] = value
        elif name in RULE_OPTIONS:
            attributes[name] = value
        else:
            break
        rest.pop(0)

    if not rest:
        raise wrong_words("no rule expression was specified")
    if len(rest) == 1 and " " in rest[0]:  # the whole rule as one argument, as in pcs 0.12
        rest = shlex.split(rest[0])

    role = attributes.get("role")
    if role is not None:
        if role.lower() not in [known.lower() for known in RULE_ROLES]:
            raise wrong_words(f"invalid role '{role}', use {args.listed(RULE_ROLES)}")
        attributes["role"] = operations.current_role_name(role)

    if "score" in attributes and "score-attribute" in attributes:
        raise wrong_words("can not specify both score and score-attribute")
    if "score" in attributes:
        constraints.require_score(attributes["score"])
    elif "score-attribute" not in attributes:
        attributes["score"] = "INFINITY"

    ordered: dict[str, str] = {
        name: attributes[name] for name in RULE_OPTIONS if name in attributes
    }
    return options, ordered, rules.parse(rest)


def _add_rule_constraint(run: Run, subject: LocationSubject, words: list[str]) -> None:
    options, attributes, part = rule_words(words, ("id", "constraint-id", "resource-discovery"))
    discovery = {k: v for k, v in options.items() if k == "resource-discovery"}
    run.judge(_discovery_faults(discovery))
    run.change(
        lambda base: constraints.locate_by_rule(
            base,
            subject,
            part,
            id=options.get("constraint-id", ""),
            rule_id=options.get("id", ""),
            options=discovery,
            attributes=attributes,
            force=run.force,
        )
    )
