"""`constraint colocation`: resources that run on the same node, or never on the same node."""

from collections.abc import Sequence

from pcsx.change.intent import Intent
from pcsx.cib.edit import constraints, operations, sets
from pcsx.shell.commands.constraint.order import set_words
from pcsx.shell.core import args
from pcsx.shell.core.args import wrong_words
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.shell.output.constraints import show_kind


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    group = CommandGroup(
        "colocation", "Keep resources on the same node, or on different nodes.", default="config"
    )
    group.verb(
        "config",
        "show",
        options={
            "full": "Also show ids.",
            "output-format": "The output format: text, cmd or json.",
        },
    )(config)
    group.verb("add", usage="[ROLE] RESOURCE with [ROLE] RESOURCE [SCORE] [OPTION=VALUE]...")(add)
    group.verb("set", usage="ID... [OPTION=VALUE]... [set ID...]... [setoptions NAME=VALUE...]")(
        set_
    )
    group.verb("delete", "remove", usage="RESOURCE RESOURCE", intent=Intent.DELETES)(delete)
    level.add_command(group)


def config(run: Run, words: list[str]) -> None:
    """Show colocation constraints.

    \b
    Example:
        pcsx constraint colocation config --full
    """
    show_kind(run, "rsc_colocation")


def add(run: Run, words: list[str]) -> None:
    """Keep a resource on the same node as another. A negative score keeps them apart.

    \b
    Example:
        pcsx constraint colocation add web with vip 200
    """
    role, first, rest = _parse_role_and_resource(run, words, stop="with")
    if not rest or rest[0] != "with":
        raise args.misused(run.usage)
    other_role, other, rest = _parse_role_and_resource(run, rest[1:], stop="")

    score = ""
    if rest and "=" not in rest[0]:
        score = constraints.require_score(rest.pop(0))
    options = args.filled(rest)
    id = options.pop("id", "")
    if role or other_role:
        options["rsc-role"] = role or "Started"
        options["with-rsc-role"] = other_role or "Started"

    run.change(
        lambda base: constraints.colocate(
            base, first, other, options, score=score, id=id, force=run.force
        )
    )


def _parse_role_and_resource(
    run: Run, words: Sequence[str], *, stop: str
) -> tuple[str, str, list[str]]:
    """Parse `[ROLE] RESOURCE`, up to the word *stop*; return both and the remaining arguments."""
    rest = list(words)
    if not rest:
        raise args.misused(run.usage)

    role_names = [role.lower() for role in operations.ROLES]
    has_two_words = len(rest) > 1 and rest[1] != stop and "=" not in rest[1]
    if has_two_words and rest[0].lower() in role_names:
        role = rest.pop(0)
        current_name = operations.current_role_name(role)
        if role.lower() in operations.OLD_ROLES:
            run.warn(
                f"Role value '{role}' is deprecated and should not be used, use '{current_name}' "
                "instead",
                code="deprecated",
            )
        return current_name, rest.pop(0), rest

    if has_two_words and (stop or not constraints.SCORE.fullmatch(rest[1])):
        raise wrong_words(
            f"invalid role value '{rest[0]}', allowed values are: {args.listed(operations.ROLES)}"
        )
    return "", rest.pop(0), rest


def set_(run: Run, words: list[str]) -> None:
    """Keep sets of resources together.

    \b
    Example:
        pcsx constraint colocation set a b sequential=false set c setoptions score=INFINITY
    """
    new, options = set_words(run, words)
    run.change(lambda base: sets.create(base, "rsc_colocation", new, options, force=run.force))


def delete(run: Run, words: list[str]) -> None:
    """Delete the colocation constraints between two resources.

    \b
    Example:
        pcsx constraint colocation delete web vip
    """
    run.change(lambda base: constraints.delete_colocations(base, words[0], words[1]))
