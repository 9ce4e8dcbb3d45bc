"""Decide whether a node can take part in watchdog fencing."""

from __future__ import annotations

from collections.abc import Iterator

from pcsx.common.fencing_hardware import SOFTDOG_LIMITS, FencingHardware, WatchdogSearch
from pcsx.errors import Finding


def check_watchdog(
    node: str, hardware: FencingHardware, search: WatchdogSearch, softdog_option: str = "--softdog"
) -> Iterator[Finding]:
    """Yield an error if *node* could not arm a watchdog."""
    has_softdog = hardware.get("has_softdog")
    if not hardware.get("watchdog") and not (has_softdog and search is WatchdogSearch.SOFTDOG):
        text = f"{node} has no watchdog"
        hint = "Load the watchdog's driver, or give the virtual machine an i6300esb watchdog."
        if driver := hardware.get("untrusted_driver"):
            text += f" except {driver}, which might not reset a virtual machine"
        if search is WatchdogSearch.SOFTDOG:
            text += ", and cannot load softdog"
        elif has_softdog:
            hint += f" Alternatively, use {softdog_option}. However, {SOFTDOG_LIMITS}."
        yield Finding.error("watchdog-missing", node, text, hint=hint)
    elif hardware.get("is_busy"):
        text = f"another program is using the watchdog of {node}"
        hint = "Stop the watchdog or sbd service, or unset RuntimeWatchdogSec in systemd."
        yield Finding.error("watchdog-busy", node, text, hint=hint)
