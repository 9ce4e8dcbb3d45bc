"""Runs a tool as a program: `python -m pcsx.tool_main NAME ARGUMENT...`, or through a symlink.

Scripts call the tools often, so this module imports as little as possible before it has tried the
fast path through the daemon.
"""

import os
import sys
from collections.abc import Sequence

from pcsx.errors import PcsxError
from pcsx.shell.sources import shadows
from pcsx.tools.local import launcher
from pcsx.tools.table import QUICK, TOOLS
lazy from pcsx.cli import run
lazy from pcsx.shell.compat.host import LocalHost


def main(name: str, words: Sequence[str]) -> int:
    """Run the tool *name* once, print its output, and return its exit status."""
    words = list(words)
    try:
        if (
            TOOLS[name] == QUICK
            and _is_live()
            and (status := launcher.main(name, words)) is not None
        ):
            return status

        result = LocalHost(_shell).run(name, words)
        sys.stdout.write(result.stdout)
        sys.stdout.flush()
        sys.stderr.write(result.stderr)
        return result.status
    except BrokenPipeError:  # the reader closed the pipe: `crm_mon -1 | head`
        os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
        return 141


def _is_live() -> bool:
    try:
        return shadows.file_in_use() is None
    except PcsxError:  # an unknown shadow configuration, which the tool reports
        return False


def _shell(words: list[str]) -> int:
    return run(words)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2:]))
