"""Identify virtual machines, and the resources that must survive a failed live migration."""

from collections.abc import Mapping
from typing import Final

from pcsx.catalog.tables import GUEST_AGENTS
from pcsx.pe.model import SINGLE_KINDS, Primitive, Resource
from pcsx.values import parse_duration_ms

ON_FAILED_MIGRATION: Final = "pcsx-failed-migration"
"""The meta attribute that is `stay` (the default for virtual machines) or `restart`."""
REBOOT_TIME: Final = "pcsx-reboot-time"
"""The meta attribute with the time for which health checks tolerate an unresponsive guest."""
_DEFAULT_REBOOT_MS: Final = 90_000


def is_guest(rsc: Resource) -> bool:
    """Return whether *rsc* is a virtual machine."""
    return rsc.agent in GUEST_AGENTS


def reboot_time_ms(meta: Mapping[str, str]) -> int:
    """Return how long a guest with the attributes *meta* may take to reboot itself."""
    time_ms = parse_duration_ms(meta.get(REBOOT_TIME, ""))
    return _DEFAULT_REBOOT_MS if time_ms is None else time_ms


def is_protected(rsc: Resource) -> bool:
    """Return whether a failed or interrupted live migration must not restart *rsc*."""
    if not (rsc.allow_migrate and isinstance(rsc, Primitive)) or rsc.is_connection:
        return False
    if rsc.topmost.kind not in SINGLE_KINDS:
        return False
    policy = rsc.meta.get(ON_FAILED_MIGRATION, "").lower()
    return policy == "stay" or (policy != "restart" and is_guest(rsc))
