"""The value of the node attribute `#watchdog`: what the others may rely on if that node is lost."""

from __future__ import annotations

from typing import Final

from pcsx.values import parse_count

QUORUM_SUFFIX: Final = ":quorum"


def parse_watchdog(value: str) -> tuple[int, bool]:
    """Return the timeout in ms (0: no watchdog), and whether loss of quorum resets the node."""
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
