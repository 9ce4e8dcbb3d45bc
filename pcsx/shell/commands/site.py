"""`pcsx site`: crm's parent command of `ticket`, so that `crm site ticket ...` works."""

from pcsx.shell.commands import ticket
from pcsx.shell.core.words import CommandGroup

command = CommandGroup(
    "site",
    """Manage this site's tickets. This is a crmsh-compatible alias for `pcsx ticket`.

    \b
    Example:
        pcsx site ticket show
    """,
)
command.add_command(ticket.command)
