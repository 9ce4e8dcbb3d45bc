"""`pcsx cluster`: create, start and stop the cluster, and manage its nodes and its CIB."""

from pcsx.shell.commands.cluster.level import command

__all__ = ["command"]
