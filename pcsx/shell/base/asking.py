"""Ask the user questions at the terminal."""

import contextlib
import sys

from pcsx.errors import PcsxError
from pcsx.shell.base.error_text import error_lines


def yes(question: str) -> bool:
    """Return whether the user answers *question* with yes; an empty answer means no."""
    return bool(yes_or_no(question))


def yes_or_no(question: str) -> bool | None:
    """Return whether the user answers *question* with yes, or None at the end of the input."""
    print(question, end="", file=sys.stderr, flush=True)
    if not (answer := sys.stdin.readline()):
        print(file=sys.stderr)
        return None
    return answer.strip().lower() in ("y", "yes")


def typed(name: str, purpose: str) -> bool:
    """Return whether the user types the cluster's *name* to confirm; False without a terminal."""
    return (
        sys.stdin.isatty() and _read_answer(f"Type the cluster's name ({name}) {purpose}: ") == name
    )


def choice(question: str, letters: str, *, default: str = "") -> str:
    """Ask until the answer is one of *letters*, and return it; "" after Ctrl-C or Ctrl-D."""
    while (answer := line(f"{question}: ")) is not None:
        if (letter := answer[:1].lower() or default) and letter in letters:
            return letter
    return ""


def line(question: str) -> str | None:
    """Return the answer to *question*, or None after Ctrl-C or Ctrl-D."""
    try:
        return input(question).strip()
    except EOFError, KeyboardInterrupt:
        print()
        return None


def print_error(error: PcsxError) -> int:
    """Print *error* without ending the command, and return its exit status."""
    with contextlib.suppress(BrokenPipeError):
        sys.stdout.flush()
        for line in error_lines(error):
            print(line, file=sys.stderr)
        sys.stderr.flush()
    return error.exit_status


def _read_answer(question: str) -> str:
    sys.stderr.write(question)
    sys.stderr.flush()
    return sys.stdin.readline().strip()
