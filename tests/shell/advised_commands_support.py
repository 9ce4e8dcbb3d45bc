"""Helpers that `test_advised_commands.py` shares with other tests."""

import ast
from collections.abc import Iterator
from pathlib import Path

from pcsx import cli
from pcsx.shell.core.tree import Tree
from pcsx.shell.core.usage import argument_error
from pcsx.shell.core.words import EVERYWHERE, Command, CommandGroup, split

ROOT = Path(__file__).parents[2] / "pcsx"
TREE = Tree(cli.root)


def texts(node: ast.AST) -> Iterator[str]:
    """Yield the texts below *node*, but for docstrings; what is filled in becomes `{}`."""
    for child in ast.iter_child_nodes(node):
        if isinstance(child, ast.Expr) and isinstance(child.value, ast.Constant):
            continue
        if isinstance(child, ast.JoinedStr):
            parts = (
                part.value if isinstance(part, ast.Constant) else "{}" for part in child.values
            )
            yield "".join(parts)
        elif isinstance(child, ast.Constant) and isinstance(child.value, str):
            yield child.value
        else:
            yield from texts(child)


def wrong_with(words: list[str]) -> str:
    """Return why the program would refuse *words*, or nothing."""
    if words == ["--version"]:
        return ""
    found = TREE.find((), words)
    command = found.command
    rest = list(found.rest)
    if isinstance(command, CommandGroup) and command.default and "".join(rest[:1])[:1] in ("", "-"):
        command = command.commands[command.default]
    if isinstance(command, CommandGroup) and not rest:
        return ""
    if isinstance(command, CommandGroup):
        return f"no command {rest[:1]} in {' '.join(found.path)}"
    if not isinstance(command, Command):
        return "" if found.path else "no such command"
    given, arguments = split(rest, command)
    unknown = {*given} - EVERYWHERE - {*command.options}
    if unknown:
        return f"no option {unknown}"
    return argument_error(command.usage_text, arguments) if arguments else ""
