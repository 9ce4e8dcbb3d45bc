"""What a machine has for fencing, which watchdog the cluster asks for, and whether it works."""

from contextlib import suppress
from enum import IntEnum, StrEnum
from typing import Final, NamedTuple, TypedDict

ARM_WATCHDOG: Final = "arm-watchdog"
"""The cluster option that holds the name of a `WatchdogSearch`, in lower case."""
WATCHDOG_HEALTH: Final = "#watchdog-health"
"""The node attribute with a `WatchdogHealth`. Whether to rely on the device is in `#watchdog`."""
ENABLE_COMMAND: Final = "pcsx stonith watchdog enable"
SOFTDOG_LIMITS: Final = (
    "softdog cannot reset a locked-up kernel or a paused virtual machine, so a service can run "
    "twice when such a node resumes"
)
LATEST_RESET: Final = 1.25
"""How late a watchdog may fire, as a multiple of its timeout.

The other nodes wait for twice the timeout. They need the rest for a hung daemon and a slow feed.
"""


class WatchdogSearch(IntEnum):
    """Which watchdog a node looks for and arms, unless its `pcsx.toml` names one."""

    NONE = 0
    HARDWARE = 1
    SOFTDOG = 2
    """A hardware watchdog if there is one, and otherwise the kernel's software watchdog."""


class WatchdogFault(StrEnum):
    """Why other nodes must not rely on a node's watchdog."""

    NONE = ""
    UNARMED = "unarmed"
    """A watchdog is wanted, but there is none, or none could be armed."""
    FAILING = "failing"
    HANGING = "hanging"
    FAILED_TEST = "failed-test"


DEVICE_FAULTS: Final = (WatchdogFault.FAILING, WatchdogFault.HANGING, WatchdogFault.FAILED_TEST)
"""The faults of a watchdog that exists."""


class WatchdogHealth(NamedTuple):
    """What a node reports about its watchdog, in the transient attribute `WATCHDOG_HEALTH`."""

    fault: WatchdogFault = WatchdogFault.NONE
    tested_s: int = 0
    """When the device passed a test with its present timeout, as a Unix time; 0: never."""

    def encode(self) -> str:
        """Return the attribute's value, which is empty if there is nothing to report."""
        return f"tested:{self.tested_s}" if self.tested_s else self.fault.value

    @classmethod
    def decode(cls, value: str) -> WatchdogHealth:
        """Read the attribute's *value*. An unknown one is a fault."""
        with suppress(ValueError):
            if value.startswith("tested:"):
                return cls(tested_s=int(value.removeprefix("tested:")))
            return cls(WatchdogFault(value))
        return cls(WatchdogFault.FAILING)


class FencingHardware(TypedDict, total=False):
    """What a node knows about its machine without opening any device."""

    watchdog: str
    """The device in `pcsx.toml`, or else the hardware watchdog that the node has or would arm."""
    driver: str
    untrusted_driver: str
    """The driver of a watchdog that is ignored, because it might never reset the machine."""
    alarm_driver: str
    """The driver of a watchdog that is ignored, because it is known not to reset the machine."""
    has_softdog: bool
    is_busy: bool
    """Whether another program has opened the watchdog, or the softdog if there is no other."""
    holder: str
    """The name of that program, if it is known."""
    has_bmc: bool
    is_virtual: bool
    boot_id: str
    """The kernel's, which changes when the machine is reset."""
