"""`pcsx configure`: edit the configuration in the syntax of crmsh.

With arguments, it runs one line and commits. Without, it reads lines from standard input and
commits them together at the end, or at a `commit` line. If a line is refused, nothing is committed.
On a terminal, it opens the interactive shell. The subcommands are in `editing/level.py`.
"""

import sys
from typing import Final

import click

from pcsx.change.intent import Intent
from pcsx.shell.core.words import GLOBAL, Command, split
from pcsx.shell.crm.synopsis import DEFINITIONS
from pcsx.shell.editing.level import COMMAND_OF, SUBCOMMANDS, ConfigureLevel, normalize
lazy from pcsx.shell.core.run import Run

INTENT = Intent.CONFIG

_HELP: Final = """Edit the configuration in crm syntax. Without arguments, this opens the
    interactive shell, or reads commands from standard input and commits them together.

    \b
    Example: a virtual IP and the web server that uses it
        pcsx configure primitive vip IPaddr2 params ip=192.0.2.9 op monitor interval=10s
        pcsx configure group web vip apache
    Example: read the same definitions from a file
        pcsx configure load update web.crm
    """


_OPTIONS: Final = {f"--{o.name}": o for o in GLOBAL if len(o.name) > 1 and o.name != "help"}


class Word(click.Command):
    """A placeholder for a `pcsx configure` subcommand, used only for help and completion."""

    def __init__(self, name: str, usage: str, help: str, *, hidden: bool = False) -> None:
        """Store the help texts. `ConfigureLevel` does the work."""
        self.usage_text = usage
        super().__init__(name, help=help, hidden=hidden, add_help_option=False)

    def usage_line(self, ctx: click.Context) -> str:
        """Return how the command is written."""
        return f"{ctx.command_path} {self.usage_text}".strip()

    def collect_usage_pieces(self, ctx: click.Context) -> list[str]:
        """Return the words of the usage line after the path."""
        return [self.usage_text] if self.usage_text else []


class ConfigureCommand(click.Group):
    """The command `pcsx configure`. All its subcommands work in one session."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Extract the global options. That is safe, because no crm keyword begins with `--`."""
        run: Run = ctx.obj
        ctx.args = []
        rest = list(args)
        while rest:
            word = rest.pop(0)
            option = _OPTIONS.get(word.partition("=")[0])
            if option is None:
                ctx.args.append(word)
                continue
            needs_word = option.value == "yes" and "=" not in word and bool(rest)
            option_words = [word, rest.pop(0)] if needs_word else [word]
            given, _ = split(option_words)
            run.take(given)
        return ctx.args

    def invoke(self, ctx: click.Context) -> None:
        """Run the line in the arguments, or the lines on standard input."""
        run: Run = ctx.obj
        words = ctx.args
        if (
            run.flag("help")
            or words[:1] in (["help"], ["--help"], ["-h"])
            or words[1:] == ["--help"]
        ):
            self._help(ctx, [word for word in words if word not in ("help", "--help", "-h")])
            return

        if words:
            ConfigureLevel(run).do_words(words)
        elif sys.stdin.isatty() and sys.stdout.isatty():
            root = ctx.find_root()
            assert isinstance(root.command, click.Group)
            shell = root.command.get_command(root, "shell")
            assert isinstance(shell, Command)
            shell.body(run, [])
        else:
            ConfigureLevel(run).do_input()

    def _help(self, ctx: click.Context, words: list[str]) -> None:
        run: Run = ctx.obj
        word = self.get_command(ctx, words[0]) if words else None
        if word is None:
            run.print(self.get_help(ctx))
            return
        with word.make_context(words[0], [], parent=ctx) as sub:
            run.print(word.get_help(sub))

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Return the subcommand *cmd_name*, in any case, with dashes or underscores."""
        name = cmd_name.lower()
        return self.commands.get(name) or self.commands.get(COMMAND_OF.get(normalize(name), ""))

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Show the definitions, then the commands."""
        for title, is_definition in (("Definitions", True), ("Commands", False)):
            with formatter.section(title):
                formatter.write_dl(
                    [
                        (name, word.get_short_help_str(70))
                        for name, word in self.commands.items()
                        if (name in DEFINITIONS) == is_definition and not word.hidden
                    ]
                )

    def collect_usage_pieces(self, ctx: click.Context) -> list[str]:
        """Return the words of the usage line after the path."""
        return ["[WORD ...]"]


_SHELL_WORDS: Final = ("quit", "upgrade")
"""Commands that the help does not list: they matter only in sessions and old scripts."""


def _subcommands() -> list[click.Command]:
    """Return all words as click commands, for help and completion."""
    commands: list[click.Command] = []
    for name, definition in DEFINITIONS.items():
        example = f"{definition.text}\n\n\b\nExample:\n    pcsx configure {definition.example}"
        commands.append(Word(name, definition.usage, example, hidden=definition.older))
    for name, (body, usage, example, _) in SUBCOMMANDS.items():
        doc_lines = (line.strip() for line in str(body.__doc__).strip().splitlines())
        text = "\n".join(doc_lines) + "\n\n\b\nExample:\n"
        hidden = name in _SHELL_WORDS
        commands.append(Word(name, usage, f"{text}    pcsx configure {example}", hidden=hidden))
    return commands


command = ConfigureCommand(
    "configure",
    help=_HELP,
    commands=_subcommands(),
    add_help_option=False,
    invoke_without_command=True,
)
