"""The message for a cluster on whose nodes Pacemaker is running too, for status and commands."""

from collections.abc import Sequence
from typing import Final

ADVICE: Final = (
    "pcsx cluster takeover                        if a takeover is in progress\n"
    "systemctl disable --now pacemaker corosync   if Pacemaker was started by mistake\n"
    "pcsx cluster destroy                         if Pacemaker is managing the services"
)


def describe_conflict(nodes: Sequence[str]) -> str:
    """Return the sentence that Pacemaker is running on *nodes*, without its full stop."""
    return (
        f"Pacemaker is running on {', '.join(nodes)}, so pcsx does not start, stop, monitor or "
        "fence anything"
    )
