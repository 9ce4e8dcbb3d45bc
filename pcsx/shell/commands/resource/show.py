"""`resource config` and `resource status`."""

from dataclasses import asdict

from pcsx.change.intent import Intent
from pcsx.cib.edit import read
from pcsx.errors import Failed, unknown
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import IGNORED, CommandGroup
lazy from pcsx.cib.resources.relations import relations as relations_of
lazy from pcsx.shell.output.resource_status import show_running
lazy from pcsx.shell.output.resources import show_resources


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    level.verb(
        "config",
        "show",
        usage="[ID]...",
        intent=Intent.CONFIG,
        options={
            "output-format": "The output format: text, cmd or json.",
            "full": IGNORED,
            "show-secrets": "Show passwords in clear text.",
        },
    )(config)
    level.verb(
        "relations",
        usage="ID",
        intent=Intent.CONFIG,
        options={"full": "Also show constraint IDs and indirect relations."},
    )(relations)
    level.verb(
        "status",
        usage="[ID] [node=NODE]",
        intent=Intent.READS,
        options={"hide-inactive": "Hide resources that are not running.", "full": IGNORED},
    )(status)


def config(run: Run, words: list[str]) -> None:
    """Show how resources are configured, as text, as commands or as JSON.

    \b
    Example:
        pcsx resource config web --output-format=cmd
    """
    show_resources(run, words, stonith=False)


def status(run: Run, words: list[str]) -> None:
    """Show which resources are running, and on which nodes.

    \b
    Example:
        pcsx resource status web
    """
    show_running(run, words, stonith=False)


def relations(run: Run, words: list[str]) -> None:
    """Show the relations of a resource: its parents, members and constraints.

    \b
    Example:
        pcsx resource relations vip
    """

    full = run.flag("full")
    seen: dict[str, list[dict[str, object]]] = {}

    def print_tree(id: str, depth: int) -> None:
        links = relations_of(run.cib(), id)
        if links is None:
            return
        seen[id] = [asdict(relation) for relation in links]
        for relation in links:
            tail = f" [{relation.id}]" if full else ""
            run.print(f"{'  ' * depth}- {relation.text}{tail}")
            if not full:
                continue

            for other in relation.others:
                if other not in seen:
                    run.print(f"{'  ' * (depth + 1)}{other}")
                    print_tree(other, depth + 2)

    if relations_of(run.cib(), words[0]) is None:
        raise Failed(*unknown("Resource", words[0], read.resource_ids(run.cib())))
    run.print(words[0])
    print_tree(words[0], 1)
    run.give(seen)
