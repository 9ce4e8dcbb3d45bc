"""Decide whose meaning a command has, where crm, pcs and pcsx use the same words differently.

A dry run beside Pacemaker previews what the administrator will then type for the cluster's own
tool. So it has that tool's meaning.
"""

from pcsx.cib.document import Cib
from pcsx.cib.pacemaker.of_pacemaker import pacemaker_version
from pcsx.shell.base.called import is_called
from pcsx.shell.context import CommandContext
from pcsx.shell.pacemaker.advice import AdminTool, preferred_tool


def previewed_tool(run: CommandContext) -> AdminTool | None:
    """Return the tool whose command *run* previews; None unless it is a dry run for Pacemaker."""
    if run.is_live or not run.flag("dry-run"):
        return None
    if not (run.is_read_only or pacemaker_version(run.cib())):
        return None

    if is_called("pcs"):
        return "pcs"
    if is_called("crm") or run.is_from_crm:
        return "crm"
    return preferred_tool(run.cib(), is_local=run.file is None)


def acts_as_crm(run: CommandContext) -> bool:
    """Return whether *run* is called as crm, or previews a change that crm would make."""
    # pcsx itself can edit a plain file, and the dry run must then show what pcsx would do.
    return is_called("crm") or (run.is_read_only and previewed_tool(run) == "crm")


def has_old_pcs(cib: Cib) -> bool:
    """Return whether the cluster has a pcs before 0.11, whose `move` leaves its constraint.

    pcs 0.11 needs Pacemaker 2.1, and RHEL 8 has that Pacemaker with pcs 0.10.
    """
    release = cib.tree.find("configuration/crm_config//nvpair[@name='dc-version']")
    is_rhel_8 = release is not None and ".el8" in release.get("value", "")
    return is_rhel_8 or pacemaker_version(cib).startswith(("1.", "2.0."))
