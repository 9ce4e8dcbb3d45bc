"""Check a node for an NFS server, and for the lock managers that GFS2 needs.

Each check yields an `Unmet` for every requirement that the node does not meet.
"""

from __future__ import annotations

from collections.abc import Iterator

from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet


def nfs_server(node: MachineFacts) -> Iterator[Unmet]:
    """Require the programs of an NFS server."""
    fix = needs.install(node, "nfs-kernel-server", red_hat="nfs-utils")
    return needs.program(node, "exportfs", fix)


def nfs_notifier(node: MachineFacts) -> Iterator[Unmet]:
    """Require killall, which the `nfsnotify` agent uses to stop its process."""
    return needs.program(node, "killall", needs.install(node, "psmisc"))


def own_exports(node: MachineFacts) -> list[str]:
    """Return the directories that the node exports outside the cluster's control."""
    lines = (*node.lines("/etc/exports"), *node.lines("/etc/exports.d/*.exports"))
    return [path for line in lines if (path := line.split()[0].strip('"')).startswith("/")]


def not_exported(node: MachineFacts, *directories: str) -> Iterator[Unmet]:
    """Require that only the cluster exports *directories* and their subdirectories."""
    for path in own_exports(node):
        if any(needs.is_within(path, directory) for directory in directories):
            text = (
                f"/etc/exports lists {path}, which must be exported only by the cluster; remove "
                "that entry"
            )
            yield Unmet(text, is_policy=True)


def lock_manager(node: MachineFacts) -> Iterator[Unmet]:
    """Require the daemon of the distributed lock manager."""
    fix = needs.install(node, "dlm-controld", red_hat="dlm", suse="libdlm")
    return needs.program(node, "dlm_controld", fix)


def volume_locks(node: MachineFacts) -> Iterator[Unmet]:
    """Require the daemon that locks shared volume groups."""
    return needs.program(node, "lvmlockd", needs.install(node, "lvm2-lockd"))
