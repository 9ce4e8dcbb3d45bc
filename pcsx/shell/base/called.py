"""The name by which the program was called: `pcsx`, or a tool that it replaces."""

import sys


def is_called(*names: str) -> bool:
    """Return whether the program was called by one of *names*."""
    return sys.argv[0].rpartition("/")[2] in names
