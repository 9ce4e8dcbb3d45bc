"""Validate the options of `pcsx quorum update`, for the leader and for a dry run."""

from collections.abc import Collection, Iterator, Mapping
from typing import Final

from pcsx.cib.properties.options import QUORUM, check_options
from pcsx.errors import Finding
from pcsx.values import count_of, parse_duration_ms

FAILURE_TIMEOUT: Final = "failure_timeout"
FAILURE_TIMEOUT_RANGE_MS: Final = (600, 300_000)
WATCHDOG_TIMEOUT: Final = "watchdog_timeout"
WATCHDOG_TIMEOUT_RANGE_MS: Final = (2000, 600_000)
AUTOMATIC: Final = "auto"
"""The value of `watchdog_timeout` that follows the failure timeout."""
DERIVED: Final = {
    "two_node": "two voters with equal votes are always treated as a two-node cluster",
    "expected_votes": (
        "it is the sum of the nodes' votes; change those votes, or use pcsx quorum expected-votes"
    ),
}


def quorum_findings(pairs: Mapping[str, str], profiles: Collection[str]) -> Iterator[Finding]:
    """Yield the findings for the options *pairs*. The caller checks the nodes of `votes.NODE`."""
    for name, value in pairs.items():
        if name in DERIVED:
            yield Finding.error("derived", name, f"{name} cannot be set: {DERIVED[name]}")
        elif name == "profile":
            if value not in profiles:
                text = f"unknown profile {value}; expected one of {', '.join(profiles)}"
                yield Finding.error("profile", name, text)
        elif name == FAILURE_TIMEOUT and value:
            shortest_ms, longest_ms = FAILURE_TIMEOUT_RANGE_MS
            if not shortest_ms <= (parse_duration_ms(value) or 0) <= longest_ms:
                limits = f"from {shortest_ms}ms to {longest_ms // 1000}s"
                text = f"{name}={value}: expected a duration {limits}, such as 30s"
                yield Finding.error("option-value", name, text)
        elif name == WATCHDOG_TIMEOUT and value not in ("", AUTOMATIC):
            shortest_ms, longest_ms = WATCHDOG_TIMEOUT_RANGE_MS
            if not shortest_ms <= (parse_duration_ms(value) or 0) <= longest_ms:
                limits = f"from {shortest_ms // 1000}s to {longest_ms // 1000}s"
                text = f"{name}={value}: expected {AUTOMATIC} or a duration {limits}, such as 15s"
                yield Finding.error("option-value", name, text)
        elif name.startswith("votes."):
            if count_of(value, 256) > 255:
                text = f"{name}={value}: expected a number from 0 to 255"
                yield Finding.error("option-value", name, text)
        elif value or name not in QUORUM:
            yield from check_options(QUORUM, [(name, value)], "quorum")
