"""What a command means to do. Rules and common options read this, and never a command's name."""

from enum import Enum, Flag, auto


class Intent(Flag):
    """The purpose that a command declares. It also has that of each group that it belongs to."""

    NONE = 0
    """The safe default: the command may act on the cluster, and gets every check."""
    READS = auto()
    """It leaves the configuration and the services as they are, unless it is given `--fix`."""
    CONFIG = auto()
    """It only reads or edits the configuration, so it can work on an uncommitted working copy."""
    REPLACES = auto()
    """It replaces definitions with those of a file or an earlier version."""
    DELETES = auto()
    """It deletes what it names, so `--idempotent` accepts an object that does not exist."""
    MOVES = auto()
    """It decides where services run, so a move needs no warning."""
    STOPS = auto()
    """It asks for a stop, so an outage is only a warning."""
    EVACUATES = auto()
    """It takes services off a node, so one that has nowhere else to go is an error."""
    ANNOTATES = auto()
    """Its arguments may name resources, but `--wait` does not require them to run."""
    LOCAL = auto()
    """It changes only this machine's files, so there is nothing to wait for."""
    WAITS_ITSELF = auto()
    """It implements `--wait` itself, and cannot be rolled back."""


class Origin(Enum):
    """Where the new configuration comes from, which decides what still has to be validated."""

    COMMAND = auto()
    """`cib.edit` has built it, from arguments that the command has validated in pcs's words."""
    HISTORY = auto()
    """An undo or redo, which must be able to bring back a definition with its faults."""
    TEXT = auto()
    """The working copy of a session in crm syntax."""
    XML = auto()
    """A whole CIB, which may have been saved at any earlier time."""
