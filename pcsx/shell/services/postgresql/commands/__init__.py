"""`pcsx postgresql`: operate a database that the `postgresql` recipe created."""

from pcsx.shell.services.postgresql.commands.level import command

__all__ = ["command"]
