"""Pipes in the interactive shell, such as `show | grep web`."""

import io
import re
import subprocess
import sys
from collections.abc import Callable
from contextlib import redirect_stdout
from typing import Final

from pcsx.errors import Finding, Refused

_PIPE: Final = re.compile(r"""((?:[^"'\\]|\\.|"(?:[^"\\]|\\.)*"|'[^']*')*?)\s\|(.*)""", re.S)
"""A `|` after whitespace and outside quotes. In patterns such as `/a|b/`, no space precedes it."""


def split_pipe(line: str) -> tuple[str, str] | None:
    """Return the command in *line* and the programs after its `|`, or None if it has no pipe."""
    match = _PIPE.fullmatch(line) if "|" in line else None
    return None if match is None else (match[1], match[2].strip())


def run_piped(work: Callable[[], int | None], programs: str) -> int:
    """Run *work*, then the shell command *programs* on its output; return the first failure."""
    if not programs:
        raise Refused([Finding.error("usage", "|", "missing program after '|': show | grep web")])
    with redirect_stdout(io.StringIO()) as output:
        status = work()
    sys.stdout.flush()
    process = subprocess.run(programs, shell=True, input=output.getvalue().encode(), check=False)
    return status or process.returncode
