"""The messages of pcs and crmsh when no cluster is running, which scripts and roles look for."""

from collections.abc import Sequence
from typing import Final

from pcsx.shell.base.called import is_called
from pcsx.system.processes import PACEMAKER, running_services

STATUS: Final = 1
_NOT_CONNECTED: Final = "Could not connect to the CIB: Transport endpoint is not connected"


def pacemaker_hint() -> str:
    """Return how to read the Pacemaker that is running on this node, or "" if none is."""
    if not running_services(PACEMAKER):
        return ""
    return "Pacemaker is running on this node. To read its cluster, add the option --pacemaker."


def not_running(argv: Sequence[str]) -> str:
    """Return the message for *argv* if the program was called as `pcs` or `crm`, else nothing."""
    words = [word for word in argv if not word.startswith("-")]
    if is_called("crm"):
        return f"running cibadmin -Ql: {_NOT_CONNECTED}"
    if not is_called("pcs"):
        return ""
    if words[:2] == ["cluster", "status"]:
        return "cluster is not currently running on this node"
    if words[:1] in (["status"], ["config"]):
        return "error running crm_mon, is pacemaker running?"
    return "unable to get cib"
