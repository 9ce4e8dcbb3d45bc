"""The shell's questions before a commit, and before it leaves uncommitted changes."""

from __future__ import annotations

import os
import sys
from datetime import datetime
from typing import TYPE_CHECKING, Final

from pcsx.errors import PcsxError
from pcsx.shell.preview import change
from pcsx.shell.prompt.interpreter import print_error
from pcsx.shell.sources import shadows

if TYPE_CHECKING:
    from pcsx.shell.commands.configure import ConfigureLevel
    from pcsx.shell.prompt.interpreter import Interpreter

_COLOURS: Final = {"-": "\033[31m", "+": "\033[32m", "~": "\033[33m"}


def show_difference(level: ConfigureLevel) -> None:
    """Print the uncommitted changes, with old and new lines marked."""
    session = level.session
    for line in change.difference(session.base, session.document()).lines:
        print(coloured(line))


def coloured(line: str) -> str:
    """Return a line of a difference, coloured for the terminal."""
    colour = _COLOURS.get(line[:1], "")
    if not colour or os.environ.get("NO_COLOR") or not sys.stdout.isatty():
        return f"  {line}"
    return f"  {colour}{line}\033[0m"


def show_plan(level: ConfigureLevel) -> None:
    """Print the actions that the cluster would take after a commit."""
    session = level.session
    steps = change.plan(session.base, session.document(), datetime.now().astimezone())
    if not steps:
        print("  The cluster would do nothing.")
    for step in steps:
        print(f"  {step.sentence}")


def show_findings(level: ConfigureLevel) -> None:
    """Print the findings for the working copy that the committed configuration does not have."""
    from pcsx.cib.check import check

    known = set(check(level.session.base))
    for finding in level.session.verify():
        if finding not in known:
            print(f"  {finding.severity.value}: {finding.text}")


def ask_commit(level: ConfigureLevel) -> bool:
    """Show the changes and their effect; return whether the user wants to commit them."""
    print("Changes:")
    show_difference(level)
    show_findings(level)
    print("What the cluster will do:")
    show_plan(level)
    return _answer("Commit? [y]es [n]o", "yn") == "y"


def ask_leave(interpreter: Interpreter) -> bool:
    """Ask what to do with uncommitted changes; return whether the level may be left."""
    count = interpreter.pending()
    what = "1 change is" if count == 1 else f"{count} changes are"
    print(f"{what} not committed.")
    while True:
        level = interpreter.level
        question = "[y] commit  [n] discard  [d] diff  [p] plan  [s] save as a shadow  [c] stay"
        match _answer(question, "yndpsc"):
            case "y":
                try:
                    interpreter.commit()
                except PcsxError as error:
                    print_error(error)
                    continue
                interpreter.drop()
                return True
            case "n":
                interpreter.drop()
                return True
            case "d":
                show_difference(level)
            case "p":
                show_plan(level)
            case "s":
                if _save(interpreter):
                    return True
            case _:
                return False


def _save(interpreter: Interpreter) -> bool:
    name = _line("Name of the shadow configuration: ")
    if not name:
        return False
    try:
        shadows.write(name, interpreter.level.session.document())
    except PcsxError as error:
        print_error(error)
        return False
    print(
        f"It is saved. Continue with pcsx cib use {name}, or commit it with pcsx cib commit {name}."
    )
    interpreter.drop()
    return True


def _answer(question: str, letters: str) -> str:
    """Return the letter of the answer; an empty string for an end of input or an interrupt."""
    while True:
        answer = _line(f"{question}: ")
        if answer is None:
            return ""
        if answer[:1].lower() in letters and answer:
            return answer[0].lower()


def _line(question: str) -> str | None:
    try:
        return input(question).strip()
    except (EOFError, KeyboardInterrupt):
        print()
        return None
