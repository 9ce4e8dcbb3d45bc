"""Check a node for the lock managers that a cluster file system needs."""

from collections.abc import Iterator
from typing import Final

from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.service_checks import (
    Params,
    ServiceChecks,
)
from pcsx.readiness.start_checks import StartCheck


def lock_manager(node: MachineFacts) -> Iterator[Unmet]:
    """Require the daemon of the distributed lock manager."""
    fix = needs.install(node, "dlm-controld", red_hat="dlm", suse="libdlm")
    return needs.program(node, "dlm_controld", fix)


def volume_locks(node: MachineFacts) -> Iterator[Unmet]:
    """Require the daemon that locks shared volume groups."""
    return needs.program(node, "lvmlockd", needs.install(node, "lvm2-lockd"))


def _check_lock_manager(_check: StartCheck, params: Params, node: MachineFacts) -> Iterator[Unmet]:
    if not params.get("daemon"):
        yield from lock_manager(node)
    yield from needs.as_risks(needs.not_enabled(node, "dlm", "corosync"))


def _check_volume_locks(_check: StartCheck, _params: Params, node: MachineFacts) -> Iterator[Unmet]:
    yield from volume_locks(node)
    yield from needs.as_risks(needs.not_enabled(node, "lvmlockd"))


CHECKS: Final = ServiceChecks(
    needs={
        "ocf:pacemaker:controld": _check_lock_manager,
        "ocf:heartbeat:lvmlockd": _check_volume_locks,
    }
)
