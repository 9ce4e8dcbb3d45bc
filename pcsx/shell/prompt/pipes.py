"""Lines such as `show | grep web`: the output of a command goes to other programs."""

from __future__ import annotations

import io
import re
import subprocess
import sys
from collections.abc import Callable
from contextlib import redirect_stdout
from typing import Final

from pcsx.errors import Finding, Refused

_PIPE: Final = re.compile(r"""((?:[^"'\\]|\\.|"(?:[^"\\]|\\.)*"|'[^']*')*?)\s\|(.*)""", re.S)
"""A bar after a blank and outside of quotes. Patterns such as `/a|b/` have no blank before it."""


def split_pipe(line: str) -> tuple[str, str] | None:
    """Return the command in *line* and the programs after its `|`, or None if it has no pipe."""
    found = _PIPE.fullmatch(line) if "|" in line else None
    return None if found is None else (found[1], found[2].strip())


def piped(work: Callable[[], int | None], programs: str) -> int:
    """Run *work*, then the shell command *programs* on its output; return the first failure."""
    if not programs:
        raise Refused([Finding.error("usage", "|", "missing program after '|': show | grep web")])
    with redirect_stdout(io.StringIO()) as output:
        status = work()
    sys.stdout.flush()
    done = subprocess.run(programs, shell=True, input=output.getvalue().encode(), check=False)
    return status or done.returncode
