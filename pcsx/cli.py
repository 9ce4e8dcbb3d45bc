"""The root command of pcsx, which finds the subcommand and runs it.

Each subcommand is a module in `pcsx/shell/commands` with a click command named `command`, and is
imported only when it is called. A module `NAME_live` adds subcommands to the command `NAME`. The
click context object is a `Run`, which holds the global options and the output. A command that uses
click's own parser declares its intent as `INTENT` in its module.
"""

import sys
from collections.abc import Sequence
from functools import cache
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Final

import click

from pcsx.change.intent import Intent
from pcsx.errors import Finding, PcsxError, Refused
from pcsx.shell.core.overview import (
    all_commands,
    first_screen,
    list_service_commands,
    summaries,
)
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import GLOBAL, WordsCommand, split_leading, take_common
from pcsx.shell.invocation.runner import run_words
lazy from pcsx import __version__
lazy from pcsx.shell.core.codes import MEANINGS
lazy from pcsx.shell.core.guesses import expand_synonym, hint_for_guess, hint_for_typo

COMMANDS: Final = Path(__file__).parent / "shell" / "commands"
PACKAGE: Final = "pcsx.shell.commands"


class RootCommand(click.Group):
    """The `pcsx` command. Its first argument is a subcommand, which global options may precede."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return the names of all commands, without importing them."""
        return sorted({*_list_general_commands(), *list_service_commands()})

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Import and return the command *cmd_name*, or return None if it does not exist."""
        if cmd_name not in _list_general_commands() and cmd_name not in list_service_commands():
            return None
        command: click.Command = _module_of(cmd_name).command
        return command

    def summary_of(self, word: str) -> str:
        """Return the short description of the command *word*, without importing it."""
        return summaries().get(word, "")

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Store the global options, and leave the other arguments for the subcommand."""
        global_options, rest = split_leading(args)
        run: Run = ctx.obj
        run.take(global_options)
        ctx.args = rest
        return rest

    def invoke(self, ctx: click.Context) -> object:
        """Run the subcommand, or print the version or the help."""
        run: Run = ctx.obj
        if run.flag("version") and not ctx.args:
            run.print(f"pcsx {__version__}")
            return None
        if not ctx.args and run.given.keys() & {"f", "shadow"} and _is_terminal():
            ctx.args = ["shell"]
        if ctx.args[:1] == ["help"] and (words := [w for w in ctx.args[1:] if w != "--all"]):
            ctx.args = ["explain", *words] if _is_code(words) else [*words, "--help"]
        if not ctx.args or ctx.args[0] == "help":
            show_all = run.flag("all") or "--all" in ctx.args
            run.print(self.get_help(ctx) if show_all else "\n".join(first_screen()))
            return None
        if self.get_command(ctx, ctx.args[0]) is None:
            ctx.args = expand_synonym(ctx.args)
        word = ctx.args[0]
        rest = ctx.args[1:]
        command = self.get_command(ctx, word)
        if command is None:
            raise unknown_word(word, list(summaries()), rest)
        run.name_command(ctx.args)
        if run.flag("help"):
            rest = [*rest, "--help"]
        # A `WordsCommand` parses its own arguments, including the global options.
        if not isinstance(command, WordsCommand):
            run.enter([word], getattr(_module_of(word), "INTENT", Intent.NONE))
            if not isinstance(command, click.Group) and not command.context_settings.get(
                "allow_extra_args"
            ):
                global_options, rest = take_common(command, rest)
                run.take(global_options)
        sub_context = command.make_context(word, rest, parent=ctx)
        if not isinstance(command, WordsCommand) and not {"--help", "-h"} & {*rest}:
            run.admit()
        with sub_context:
            return command.invoke(sub_context)

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the global options, and then the list of commands."""
        with formatter.section("Global options"):
            formatter.write_dl([(option.usage, option.text) for option in GLOBAL])
        formatter.write("\n".join(all_commands()) + "\n")


root = RootCommand(
    "pcsx",
    help="""pcsx is a high-availability cluster manager. It provides both the daemon that runs on
    every node and the command-line tool for administrators.

    \b
    Example: see which resources are running on which nodes
        pcsx status
    Example: a virtual IP, monitored every ten seconds
        pcsx resource create vip ocf:heartbeat:IPaddr2 ip=192.0.2.9 op monitor interval=10s
    Example: work on a file instead of the running cluster
        pcsx -f cib.xml resource config
    """,
    context_settings={"help_option_names": []},
)


@cache
def _list_general_commands() -> frozenset[str]:
    """Return the names of the commands that belong to no service."""
    return frozenset(
        path.stem.replace("_", "-")
        for path in COMMANDS.iterdir()
        if (path.suffix == ".py" or (path / "__init__.py").exists())
        and not path.stem.startswith("_")
        and not path.stem.endswith("_live")
    )


def _module_of(command: str) -> ModuleType:
    name = command.replace("-", "_")
    if command in _list_general_commands():
        return import_module(f"{PACKAGE}.{name}")
    return import_module(f"pcsx.shell.services.{name}.commands")


def _is_terminal() -> bool:
    return sys.stdin.isatty() and sys.stdout.isatty()


def _is_code(words: list[str]) -> bool:
    """Return whether *words* is the code of a message, such as `order-loop`."""
    return len(words) == 1 and words[0] in MEANINGS and words[0] not in summaries()


def unknown_word(word: str, known: list[str], rest: Sequence[str] = ()) -> PcsxError:
    """Return the error for the unknown command *word*, with similar commands as a hint.

    If *word* is a subcommand of another command, suggest that with the arguments *rest*: for `pcsx
    move vip`, the hint is `pcsx resource move vip`.
    """
    hint = (
        hint_for_guess([word, *rest])
        or _hint_for_subcommand(word, rest)
        or hint_for_typo(word, known)
        or "To list the commands, run: pcsx --help"
    )
    return Refused([Finding.error("unknown-command", word, f"unknown command '{word}'", hint=hint)])


def _hint_for_subcommand(word: str, rest: Sequence[str]) -> str:
    for noun in ("resource", "node", "stonith", "cluster"):
        group = root.get_command(click.Context(root), noun)
        if isinstance(group, click.Group) and word in group.commands:
            return f"Did you mean: {' '.join(['pcsx', noun, word, *rest])}?"
    return ""


def run(argv: list[str]) -> int:
    """Run one command line, print its output, and return its exit status."""
    return run_words(root, argv)
