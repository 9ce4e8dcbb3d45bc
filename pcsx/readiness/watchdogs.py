"""Decide whether a node can take part in watchdog fencing."""

from collections.abc import Iterator, Mapping
from typing import Final

from pcsx.common.fencing_hardware import (
    DEVICE_FAULTS,
    SOFTDOG_LIMITS,
    FencingHardware,
    WatchdogFault,
    WatchdogSearch,
)
from pcsx.common.watchdog_tests import LAST_TEST
from pcsx.errors import Finding

STATUS_COMMAND: Final = "pcsx stonith watchdog status"
FAULT_TEXTS: Final[Mapping[str, str]] = {
    WatchdogFault.UNARMED: "is missing or cannot be armed",
    WatchdogFault.FAILING: "is rejecting feeds",
    WatchdogFault.HANGING: "is not responding in time",
    WatchdogFault.FAILED_TEST: "failed its last test",
}
"""Each fault, as the rest of a sentence about the watchdog."""

_HOLDER_HINTS: Final = {
    "systemd": "Set RuntimeWatchdogSec=0 for systemd, and run `systemctl daemon-reexec`.",
    "watchdog-mux": (
        "Proxmox VE needs it for its own high availability. Load the driver of a second watchdog, "
        "such as ipmi_watchdog, or use a fence device."
    ),
}


def describe_device_fault(fault: str) -> str:
    """Return what is wrong with a watchdog that exists, or "" if *fault* is not about that."""
    return FAULT_TEXTS[fault] if fault in DEVICE_FAULTS else ""


def advise_on_fault(node: str, fault: str) -> str:
    """Return what to do about the *fault* of the watchdog of *node*."""
    if fault == WatchdogFault.FAILED_TEST:
        return (
            f"Once it is repaired, run `pcsx stonith watchdog test {node}`. To trust it without a "
            f"test, run `pcsx node attribute {node} {LAST_TEST}=`."
        )
    return f"For the reason, run this on {node}: journalctl -u pcsx -g watchdog"


def uses_softdog(hardware: FencingHardware, search: WatchdogSearch) -> bool:
    """Return whether a node falls back on softdog, because it has no free hardware watchdog."""
    is_free = hardware.get("watchdog") and not hardware.get("is_busy")
    return not is_free and search is WatchdogSearch.SOFTDOG and hardware.get("has_softdog", False)


def check_watchdog(
    node: str, hardware: FencingHardware, search: WatchdogSearch, softdog_option: str = "--softdog"
) -> Iterator[Finding]:
    """Yield an error if *node* could not arm a watchdog."""
    has_hardware = bool(hardware.get("watchdog"))
    falls_back = uses_softdog(hardware, search)
    if has_hardware and falls_back:
        return

    # Without a hardware watchdog, it is softdog that can be busy.
    is_busy = hardware.get("is_busy")
    alternative = ""
    if hardware.get("has_softdog") and (has_hardware or not is_busy):
        alternative = f" Alternatively, use {softdog_option}. However, {SOFTDOG_LIMITS}."

    if is_busy and (has_hardware or falls_back):
        text, hint = _describe_busy(node, hardware)
        yield Finding.error("watchdog-busy", node, text, hint=hint + alternative)
    elif not has_hardware and not falls_back:
        text, hint = _describe_missing(node, hardware, search)
        yield Finding.error("watchdog-missing", node, text, hint=hint + alternative)


def _describe_busy(node: str, hardware: FencingHardware) -> tuple[str, str]:
    if holder := hardware.get("holder"):
        hint = _HOLDER_HINTS.get(holder, f"Stop and disable the service that runs {holder}.")
        return f"{holder} is using the watchdog of {node}", hint

    hint = "Stop the watchdog or sbd service, or unset RuntimeWatchdogSec in systemd."
    return f"another program is using the watchdog of {node}", hint


def _describe_missing(
    node: str, hardware: FencingHardware, search: WatchdogSearch
) -> tuple[str, str]:
    text = f"{node} has no watchdog"
    if driver := hardware.get("untrusted_driver"):
        text += f" except {driver}, which might not reset a virtual machine"
    elif driver := hardware.get("alarm_driver"):
        text += f" except {driver}, which cannot be relied on to reset the machine"
    if search is WatchdogSearch.SOFTDOG:
        text += ", and cannot load softdog"

    hint = (
        "Load the watchdog's driver with modprobe (such as iTCO_wdt, ipmi_watchdog or i6300esb), "
        "or give the virtual machine an i6300esb watchdog. Ubuntu loads none automatically."
    )
    return text, hint
