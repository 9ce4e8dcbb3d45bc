"""Navigate the command tree: find a command by its words or their unique prefixes.

This is a view of `cli.root`, so the prompt, completion and the manual always know the same
commands. A level is a group of commands, and a path is the words that lead to it from the root.
"""

from collections.abc import Iterator, Sequence
from typing import Final

import click

from pcsx.common.lean import dataclass
from pcsx.errors import Finding, Refused
from pcsx.shell.core.words import CommandGroup

WORDS: Final = {
    "help": "Show help for a command.",
    "ls": "List the commands at this level.",
    "up": "Go up one level (also: back, end, ..).",
    "cd": "Change to another level, as you would change directory.",
    "quit": "Leave the shell (also: exit, bye).",
}
"""Commands that the prompt itself has on every level."""

Path = tuple[str, ...]


@dataclass(frozen=True, slots=True)
class CommandMatch:
    """The result of a search: the *path* to *command*, and the words that are left."""

    path: Path
    command: click.Command
    rest: tuple[str, ...]
    used: int
    """How many of the words belong to the path; a default command is in the path without a word."""

    @property
    def is_level(self) -> bool:
        """Return whether this is a level, not a command."""
        return isinstance(self.command, click.Group)

    @property
    def usage(self) -> str:
        """Return the usage of the arguments, or an empty string."""
        return str(getattr(self.command, "usage_text", ""))


class Tree:
    """The levels below *root*."""

    def __init__(self, root: click.Group) -> None:
        """Use the tree of commands below *root*."""
        self.root = root
        self._context = click.Context(root)

    def level(self, path: Path) -> click.Group:
        """Return the level at *path*, which must have complete words."""
        level: click.Command = self.root
        for word in path:
            assert isinstance(level, click.Group), path
            child = level.get_command(self._context, word)
            assert child is not None, path
            level = child
        assert isinstance(level, click.Group), path
        return level

    def words(self, level: click.Group) -> list[tuple[str, str]]:
        """Return the listed commands of *level*, each with a sentence about it."""
        entries = []
        summary_of = getattr(level, "summary_of", None)
        for name in level.list_commands(self._context):
            if summary_of is not None:
                if summary_of(name):
                    entries.append((name, summary_of(name)))
                continue
            command = level.get_command(self._context, name)
            if command is not None and not command.hidden:
                entries.append((name, summary(command)))
        return entries

    def step(self, level: click.Group, word: str) -> tuple[str, click.Command] | None:
        """Return the command of *level* that *word* names, in full or by a unique prefix, or None.

        Raises `Refused` if the prefix fits several commands.
        """
        known = level.list_commands(self._context)
        exact = level.get_command(self._context, word)
        if exact is not None:
            is_other_spelling = word not in known
            if is_other_spelling and exact.name is not None:
                return exact.name, exact
            return word, exact

        candidates = [name for name in known if name.startswith(word)] if word else []
        if len(candidates) > 1:
            candidates = [name for name in candidates if not self._is_hidden(level, name)]
        if len(candidates) > 1:
            text = f"'{word}' could be {', '.join(candidates)}"
            raise Refused([Finding.error("ambiguous-word", word, text)])

        if not candidates:
            return None
        command = level.get_command(self._context, candidates[0])
        return None if command is None else (candidates[0], command)

    def _is_hidden(self, level: click.Group, name: str) -> bool:
        if level is self.root:
            return False
        command = level.get_command(self._context, name)
        return command is None or command.hidden

    def find(self, path: Path, words: Sequence[str]) -> CommandMatch:
        """Return where *words*, typed on the level *path*, lead; a leading `/` starts at the root.

        Raises `Refused` if a prefix fits several commands.
        """
        remaining = list(words)
        parts = 1  # how many names the first word contains
        if remaining and remaining[0].startswith("/"):
            path = ()
            names = [name for name in remaining[0].split("/") if name]
            parts = len(names)
            remaining = names + remaining[1:]

        command: click.Command = self.level(path)
        count = len(remaining)
        while remaining and isinstance(command, click.Group):
            step = self.step(command, remaining[0])
            if step is None:
                break
            path = (*path, step[0])
            command = step[1]
            remaining = remaining[1:]
        # A first word such as `/resource/group` counts once, however many names it has.
        used = max(count - len(remaining) - parts + 1, 0)

        if isinstance(command, CommandGroup) and command.default and remaining:
            default = command.get_command(self._context, command.default)
            if default is not None and command.takes_default(remaining):
                path = (*path, command.default)
                command = default
        return CommandMatch(path, command, tuple(remaining), used)

    def pasted_level(self, path: Path, first_words: Sequence[str]) -> Path:
        """Return the level for a pasted text whose lines begin with *first_words*.

        Several definitions are meant for `configure`, because the root level has no such lines.
        """
        if path or len(first_words) < 2:
            return path
        words = {word.lower() for word in first_words}
        if not words.issubset(self.level(("configure",)).list_commands(self._context)):
            return path
        fits_root = words.issubset(self.root.list_commands(self._context))
        return path if fits_root else ("configure",)

    def walk(self, *, hidden: bool = False) -> Iterator[tuple[Path, click.Command]]:
        """Yield every level and command below the root with its path, in order."""
        yield from self._walk((), self.root, hidden)

    def _walk(
        self, path: Path, level: click.Group, hidden: bool
    ) -> Iterator[tuple[Path, click.Command]]:
        for name in level.list_commands(self._context):
            command = level.get_command(self._context, name)
            if command is None or (command.hidden and not hidden):
                continue
            yield (*path, name), command
            if isinstance(command, click.Group):
                yield from self._walk((*path, name), command, hidden)


def summary(command: click.Command) -> str:
    """Return the first sentence of the command's help."""
    text = " ".join((command.help or "").split("\n\n")[0].replace("\b", "").split())
    first, dot, _ = text.partition(". ")
    return first + "." if dot else text


def options_of(command: click.Command) -> list[tuple[str, str, bool]]:
    """Return the long options of *command* itself: spelling, help, whether it takes a value."""
    if isinstance(command, click.Group) and not isinstance(command, CommandGroup):
        return []
    options = []
    for param in command.params:
        if isinstance(param, click.Option) and not param.hidden:
            name = next((o for o in param.opts if o.startswith("--")), param.opts[0])
            options.append((name, param.help or "", not param.is_flag))
    return options
