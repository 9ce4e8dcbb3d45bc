"""`pcsx client`: accepted for compatibility with pcs. pcsx needs no login to its daemon."""

from pcsx.shell.core.run import Run
from pcsx.shell.core.words import IGNORED, CommandGroup
from pcsx.shell.foreign.unsupported import report_no_op

command = CommandGroup(
    "client",
    """Show how the daemon authenticates users.

    \b
    Example:
        pcsx client local-auth
    """,
)


@command.verb("local-auth", usage="[PORT]", options={"u": IGNORED, "p": IGNORED})
def local_auth(run: Run, words: list[str]) -> None:
    """Report that no password is needed. Users are authenticated through the local socket.

    \b
    Example:
        pcsx client local-auth
    """
    report_no_op(
        run,
        "No password is needed, because the daemon authenticates users through its local socket.",
    )
