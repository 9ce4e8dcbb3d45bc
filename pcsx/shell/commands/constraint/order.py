"""`constraint order`: the order in which resources start, stop or change their role."""

from collections.abc import Sequence
from typing import Final

from pcsx.change.intent import Intent
from pcsx.cib.edit import constraints, sets
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.shell.output.constraints import show_kind

ACTIONS: Final = ("start", "promote", "stop", "demote")


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    group = CommandGroup(
        "order",
        "Set the order in which resources start and stop.",
        default="of",
        default_takes_words=True,
    )

    group.verb(
        "config",
        "show",
        options={
            "full": "Also show ids.",
            "output-format": "The output format: text, cmd or json.",
        },
    )(config)
    group.verb("set", usage="ID... [OPTION=VALUE]... [set ID...]... [setoptions NAME=VALUE...]")(
        set_
    )
    group.verb("delete", "remove", usage="RESOURCE...", intent=Intent.DELETES)(delete)
    group.verb(
        "of",
        usage="[[ACTION] RESOURCE then [ACTION] RESOURCE [OPTION=VALUE]...]",
        options={
            "full": "Also show ids.",
            "output-format": "The output format: text, cmd or json.",
        },
    )(add_order)

    level.add_command(group)


def config(run: Run, words: list[str]) -> None:
    """Show order constraints.

    \b
    Example:
        pcsx constraint order config --full
    """
    show_kind(run, "rsc_order")


def add_order(run: Run, words: list[str]) -> None:
    """Make one resource start, stop or change its role before another.

    \b
    Example:
        pcsx constraint order promote db-clone then start web kind=Mandatory
    """
    if not words:
        config(run, [])
        return

    first_action, first, rest = _parse_action_and_resource(run, words)
    if not rest or rest[0] != "then":
        raise args.misused(run.usage)
    then_action, then, rest = _parse_action_and_resource(run, rest[1:])

    arguments = args.filled(rest)
    id = arguments.pop("id", "")
    options = {
        key: value for key, value in arguments.items() if key not in ("first-action", "then-action")
    }
    options["first-action"] = arguments.get("first-action", first_action or "start")
    options["then-action"] = arguments.get("then-action", then_action or "start")
    run.change(lambda base: constraints.order(base, first, then, options, id=id, force=run.force))

    kind = arguments.get("kind") or ("" if "score" in arguments else "Mandatory")
    what = f"kind: {kind}" if kind else f"score: {arguments['score']}"
    chosen = {**({"id": id} if id else {}), **options}
    listed = " ".join(f"{k}={v}" for k, v in chosen.items() if k not in ("kind", "score"))
    run.note(f"Adding {first} {then} ({what}) (Options: {listed})", code="added")


def _parse_action_and_resource(run: Run, words: Sequence[str]) -> tuple[str, str, list[str]]:
    """Parse `[ACTION] RESOURCE`; return the action, the resource and the remaining arguments."""
    rest = list(words)
    action = rest.pop(0) if len(rest) > 1 and rest[0] in ACTIONS and rest[1] != "then" else ""
    if not rest:
        raise args.misused(run.usage)
    return action, rest.pop(0), rest


def set_(run: Run, words: list[str]) -> None:
    """Set the order in which sets of resources start and stop.

    \b
    Example:
        pcsx constraint order set a b sequential=false set c setoptions kind=Mandatory
    """
    new, options = set_words(run, words)
    run.change(lambda base: sets.create(base, "rsc_order", new, options, force=run.force))


def set_words(run: Run, words: Sequence[str]) -> tuple[list[sets.SetDraft], dict[str, str]]:
    """Parse *words* into resource sets, and the options after `setoptions`."""
    body = list(words)
    options = {}
    if "setoptions" in body:
        index = body.index("setoptions")
        options = args.filled(body[index + 1 :])
        body = body[:index]

    groups: list[list[str]] = [[]]
    for word in body:
        if word == "set":
            groups.append([])
        else:
            groups[-1].append(word)

    drafts = []
    for group in groups:
        ids = [word for word in group if "=" not in word]
        if not ids:
            raise args.misused(run.usage)
        drafts.append(sets.SetDraft(tuple(ids), args.filled(word for word in group if "=" in word)))
    return drafts, options


def delete(run: Run, words: list[str]) -> None:
    """Remove resources from all order constraints.

    \b
    Example:
        pcsx constraint order delete web
    """
    run.change(lambda base: constraints.delete_orders(base, words))
