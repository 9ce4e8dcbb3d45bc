"""Run the system's storage tools, and turn their failures into exit reasons."""

from collections.abc import Collection

from pcsx.services.ocf.call import NOT_INSTALLED, ActionFailed
from pcsx.system.programs import run_program


def run(*argv: str, accepted: Collection[int] = (0,)) -> str:
    """Return the output of a program, or raise `ActionFailed` unless its status is *accepted*."""
    try:
        result = run_program(argv)
    except FileNotFoundError:
        raise ActionFailed(f"{argv[0]} is not installed", NOT_INSTALLED) from None

    if result.returncode not in accepted:
        message = " ".join((result.stderr or result.stdout).split())[:300]
        raise ActionFailed(f"{argv[0]} failed: {message or f'exit status {result.returncode}'}")
    return result.stdout
