"""Start another Python process that finds the same modules as this one."""

import sys


def python_command() -> list[str]:
    """Return this interpreter, and the one option that sets its search path."""
    # The packages and the standalone binary run isolated. Unless their children do too, those load
    # libraries from ~/.local, or from a PYTHONPATH or PYTHONHOME that is meant for an agent.
    return [sys.executable, "-I" if sys.flags.isolated else "-P"]
