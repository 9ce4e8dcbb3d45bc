"""What a node announces about its watchdog, and so what the others may rely on if it is lost.

The attribute `#watchdog` is the timeout in ms. With the suffix `:quorum`, as in `5000:quorum`, it
is a *promise*: if the node loses its lease, its services stop or its watchdog resets it. In
maintenance mode the value is `paused`.

The log records each promise and its withdrawal, so that they outlast a power cut of all nodes.
"""

from collections.abc import Mapping
from typing import Final

from pcsx.cib.state.transient import PRIVATE
from pcsx.common.lean import dataclass
from pcsx.values import count_of, parse_count

WATCHDOG: Final = "#watchdog"
WATCHDOG_SERIAL: Final = f"{PRIVATE}#watchdog-serial"
"""Numbers the values of `WATCHDOG` in one boot, from its first promise at feature level 8."""

QUORUM_SUFFIX: Final = ":quorum"
PAUSED: Final = "paused"


@dataclass(frozen=True, slots=True)
class WatchdogAnnounced:
    """The *boot* of *node* has given `#watchdog` this *value*; also an entry of the log."""

    node: int
    boot: int
    serial: int
    value: str

    @classmethod
    def of(cls, node: int, boot: int, attributes: Mapping[str, str]) -> WatchdogAnnounced:
        """Return what the transient *attributes* of a node announce."""
        serial = count_of(attributes.get(WATCHDOG_SERIAL, ""))
        return cls(node, boot, serial, attributes.get(WATCHDOG, ""))

    @property
    def is_promise(self) -> bool:
        """Return whether the node stops its services, or is reset, if it loses its lease."""
        return self.value.endswith(QUORUM_SUFFIX)

    def is_newer_than(self, other: WatchdogAnnounced | None) -> bool:
        """Return whether this replaces *other*."""
        return other is None or (self.boot, self.serial) > (other.boot, other.serial)


def parse_watchdog(value: str) -> tuple[int, bool]:
    """Return the timeout in ms (0: no watchdog is armed), and whether *value* is a promise."""
    timeout_ms = parse_count(value.partition(":")[0])
    if timeout_ms is None:
        return 0, False
    return timeout_ms, value.endswith(QUORUM_SUFFIX)


def weaker_watchdog(first: str, second: str) -> str:
    """Return a value that is safe to rely on, whichever of the two is the newer one."""
    first_ms, first_resets = parse_watchdog(first)
    second_ms, second_resets = parse_watchdog(second)
    if not first_ms or not second_ms:
        return ""

    suffix = QUORUM_SUFFIX if first_resets and second_resets else ""
    return f"{max(first_ms, second_ms)}{suffix}"
