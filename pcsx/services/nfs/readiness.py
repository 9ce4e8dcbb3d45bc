"""Check a node for an NFS server, and for exports outside the cluster's control."""

from collections.abc import Iterator
from typing import Final

from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.service_checks import (
    Params,
    ServiceChecks,
    not_started_at_boot,
)
from pcsx.readiness.start_checks import StartCheck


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


def _check_nfs_server(check: StartCheck, _params: Params, node: MachineFacts) -> Iterator[Unmet]:
    yield from nfs_server(node)
    yield from not_started_at_boot(check, node, "nfs-server")


def _check_nfs_export(check: StartCheck, params: Params, node: MachineFacts) -> Iterator[Unmet]:
    directories = (*params.get("directory", "").split(), *check.mounts)
    yield from needs.as_risks(not_exported(node, *directories))


CHECKS: Final = ServiceChecks(
    needs={
        "ocf:heartbeat:exportfs": _check_nfs_export,
        "ocf:heartbeat:nfsnotify": lambda _check, _params, node: nfs_notifier(node),
        "ocf:heartbeat:nfsserver": _check_nfs_server,
    },
    portable=("ocf:heartbeat:nfsnotify", "ocf:heartbeat:nfsserver"),
)
