"""What a machine has for fencing, and which watchdog the cluster asks for."""

from __future__ import annotations

from enum import IntEnum
from typing import Final, TypedDict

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
