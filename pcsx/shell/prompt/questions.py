"""Interactive questions about uncommitted changes: before a commit, on leaving, and on startup."""

import os
import sys
from collections.abc import Iterable
from datetime import datetime
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.errors import Finding, PcsxError
from pcsx.shell.agents.secrets import private_names
from pcsx.shell.base.asking import choice, line, print_error
from pcsx.shell.editing.other_authors import catch_up, follow
from pcsx.shell.preview import change
from pcsx.shell.prompt.drafts import ShellDraft
from pcsx.shell.prompt.interpreter import CONFIGURE, Interpreter
from pcsx.shell.sources import shadows
from pcsx.text.plain_text import printable
lazy from pcsx.shell.editing.session import Session

_COLOURS: Final = {"-": "\033[31m", "+": "\033[32m", "~": "\033[33m"}


@dataclass(frozen=True, slots=True)
class _Proposal:
    """What the user confirms before a commit: the diff, the findings, and the planned actions."""

    difference: tuple[str, ...]
    findings: list[Finding]
    plan: list[str]


def _difference(session: Session) -> tuple[str, ...]:
    new = session.document()
    private = private_names(session.run, session.base, new)
    return change.difference(session.base, new, private).lines


def _plan(session: Session) -> list[str]:
    """Return all actions after a commit; the cluster may still be busy with an earlier change."""
    wall = datetime.now().astimezone()
    already_planned = change.planned(session.base, wall)
    sentences = []
    for step in change.planned(session.document(), wall):
        remark = " (even without these changes)" if step in already_planned else ""
        sentences.append(step.sentence + remark)
    return sentences or ["The cluster would do nothing."]


def _build_proposal(session: Session) -> _Proposal:
    return _Proposal(_difference(session), session.review().findings, _plan(session))


def _print_lines(lines: Iterable[str]) -> None:
    """Print the *lines* of a difference or a plan, coloured for the terminal."""
    is_plain = os.environ.get("NO_COLOR") or not sys.stdout.isatty()
    for text in map(printable, lines):
        colour = "" if is_plain else _COLOURS.get(text[:1], "")
        print(f"  {colour}{text}\033[0m" if colour else f"  {text}")


def show_plan(session: Session) -> list[str]:
    """Print and return the actions that the cluster, as it is now, would take after a commit."""
    catch_up(session)
    plan = _plan(session)
    _print_lines(plan)
    return plan


def ask_commit(session: Session) -> bool:
    """Show the changes and their effect; return whether the user wants to commit them.

    The cluster is read again after the answer, and the question is repeated if the effect has
    changed meanwhile. `Session.agreement` is the proposal that the user has already confirmed.
    """
    proposal = _build_proposal(session)
    while session.changed and proposal != session.agreement:
        if session.agreement is not None:
            print("The cluster has changed in the meantime, so nothing has been committed yet.")
        print("Changes:")
        _print_lines(proposal.difference)
        sys.stdout.flush()
        session.run.judge(proposal.findings)
        print("What the cluster will do:")
        _print_lines(proposal.plan)

        if choice("Commit? [y]es [n]o", "yn") != "y":
            return False

        # The answer may have taken long. Ask again if the proposal has changed meanwhile.
        catch_up(session)
        session.agreement = proposal
        proposal = _build_proposal(session)
    return True


def _commit_as_planned(interpreter: Interpreter, plan: list[str]) -> None:
    """Commit, and ask first only if the effect is not the *plan* that was shown."""
    session = interpreter.fresh_session()
    if (proposal := _build_proposal(session)).plan == plan:
        session.run.judge(proposal.findings)
        session.agreement = proposal
    interpreter.commit()


def ask_leave(interpreter: Interpreter) -> bool:
    """Ask what to do with uncommitted changes; return whether the level may be left."""
    count = interpreter.pending()
    subject = "1 definition has" if count == 1 else f"{count} definitions have"
    print(f"{subject} uncommitted changes.")

    question = "[y] commit  [n] discard  [d] diff  [p] plan  [s] save as a shadow  [c] stay"
    shown_plan: list[str] = []
    while interpreter.pending():
        try:
            match choice(question, "yndpsc"):
                case "y" if shown_plan:
                    _commit_as_planned(interpreter, shown_plan)
                case "y":
                    interpreter.commit(["-y"])
                case "n":
                    interpreter.drop()
                case "d":
                    _print_lines(_difference(interpreter.fresh_session()))
                case "p":
                    shown_plan = show_plan(interpreter.level.session)
                case "s":
                    _save_as_shadow(interpreter)
                case _:
                    return False
        except PcsxError as error:
            print_error(error)

    interpreter.drop()
    return True


def _save_as_shadow(interpreter: Interpreter) -> None:
    name = line("Name of the shadow configuration: ")
    if not name:
        return
    if (
        shadows.path(name).exists()
        and choice(f"{name} exists. Replace it? [y]es [n]o", "yn") != "y"
    ):
        return
    session = interpreter.level.session
    shadows.write(name, session.base, session.document())
    print(f"Saved. Continue with pcsx cib use {name}, or commit it with pcsx cib commit {name}.")
    interpreter.drop()


def ask_resume(interpreter: Interpreter, draft: ShellDraft) -> bool:
    """Offer the changes that an earlier shell left in *draft*; return whether they are open now."""
    if (stored := draft.read()) is None:
        draft.release()
        return False

    try:
        session = interpreter.level.session
    except PcsxError:
        draft.release()
        print(
            "An earlier shell session left uncommitted changes. You can restore them once the "
            "shell has connected."
        )
        return False

    session.begin_with(*stored)
    follow(session)
    answer = "d"  # unless others have committed the same changes
    if session.changed:
        print("An earlier shell session ended with these uncommitted changes:")
        _print_lines(_difference(session))
        answer = choice("[c] continue editing  [d] discard  [l] decide later", "cdl")

    if answer == "c":
        interpreter.path = CONFIGURE
        return True
    interpreter.drop()
    if answer == "d":
        draft.delete()
    draft.release()
    return False
