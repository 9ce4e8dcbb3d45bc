"""What a machine has for fencing, and whether it can take part in watchdog fencing."""

from __future__ import annotations

from collections.abc import Iterator
from enum import IntEnum
from typing import Final, TypedDict

from pcsx.errors import Finding

ARM_WATCHDOG: Final = "arm-watchdog"
"""The cluster option that holds the name of a `WatchdogSearch`, in lower case."""
ENABLE_COMMAND: Final = "pcsx stonith watchdog enable"
SOFTDOG_LIMITS: Final = (
    "softdog cannot reset a locked-up kernel or a paused virtual machine, so a service can run "
    "twice when such a node resumes"
)


class WatchdogSearch(IntEnum):
    """Which watchdog a node looks for and arms, unless its `pcsx.toml` names one."""

    NONE = 0
    HARDWARE = 1
    SOFTDOG = 2
    """A hardware watchdog if there is one, and otherwise the kernel's software watchdog."""


class FencingHardware(TypedDict, total=False):
    """What a node knows about its machine without opening any device."""

    watchdog: str
    """The device in `pcsx.toml`, or else the hardware watchdog that the node would arm."""
    driver: str
    untrusted_driver: str
    """The driver of a watchdog that is ignored, because it might never reset the machine."""
    has_softdog: bool
    is_busy: bool
    """Whether a program has opened the watchdog, or the softdog if there is no other."""
    has_bmc: bool
    is_virtual: bool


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
