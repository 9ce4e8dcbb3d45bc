"""Warnings that the command line and the web UI share."""

from typing import Final

OFF_WARNING: Final = (
    "If node '{node}' is not powered off or can still reach shared resources, data will be "
    "corrupted."
)
"""The warning before a user confirms that a node is off."""
