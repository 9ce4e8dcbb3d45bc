"""Combine a member's tests and background queries of a fence device into one result."""

from dataclasses import field
from typing import Final, NamedTuple

from pcsx.common.lean import dataclass
from pcsx.common.readiness_model import DeviceResult, QueryResult, TargetEvidence
from pcsx.text.plain_text import one_line

PASSED: Final = "passed"
FAILED: Final = "failed"
OFF: Final = "off"
"""The results of `pcsx stonith test`. `OFF`: the device reports a running node as off."""
RESPONDING: Final = "on"
"""The device reported the node's power state at the last background query."""
NO_RESPONSE: Final = "missed"
"""The device reported the node's power state earlier, but not at the last query."""
LISTED: Final = "listed"
UNLISTED: Final = "unlisted"
"""Whether the device listed the node when the fencer last queried its node list."""

_BAD_RESULTS: Final = (FAILED, OFF, NO_RESPONSE, UNLISTED)
_REASON_MAX: Final = 200


class BackgroundQueries(NamedTuple):
    """What the fencer's own queries show about one device and one node."""

    is_answering: bool
    """Whether the device reported the node's power state at the last query."""
    fault: QueryResult | None
    """`OFF` or `NO_RESPONSE` if the fencer reports a fault of the device."""
    covers_node: bool | None
    """Whether the device can fence the node, as last known; None if that was never known."""
    needs_query: bool
    """Whether only the device itself, not its configuration, says which nodes it covers."""


@dataclass(slots=True)
class NodeEvidence:
    """The evidence about one node, which is valid for the fencing configuration *basis*."""

    basis: str
    since_s: int
    is_changed: bool
    """Whether the configuration changed at *since_s*; otherwise this node first saw it then."""
    passed_s: int = 0
    """When a test last passed."""
    tests: dict[str, DeviceResult] = field(default_factory=dict)
    """The last test result of each device."""
    answering: dict[str, bool] = field(default_factory=dict)
    """For each device that has ever reported the node's power state, whether it still does."""

    def record_test(self, device: str, result: QueryResult, reason: str, at_s: int) -> None:
        """Store the *result* of `pcsx stonith test` for one *device*."""
        reason = one_line(reason)[:_REASON_MAX].removesuffix(".")
        self.tests[device] = DeviceResult(result, at_s, reason)
        if result == PASSED:
            self.passed_s = at_s

    def update_result(self, device: str, queries: BackgroundQueries) -> DeviceResult | None:
        """Take in the latest *queries* of *device*, and return its result, if it has one.

        A test takes precedence over the background queries, unless it passed and the device is not
        known to cover the node.
        """
        is_answering = queries.is_answering
        covers_node = queries.covers_node
        if is_answering != self.answering.get(device, False):
            # A newer background query replaces a test that it contradicts.
            if device in self.tests and (self.tests[device].result == PASSED) != is_answering:
                del self.tests[device]
            self.answering[device] = is_answering

        test = self.tests.get(device)
        if test is not None and test.result == UNLISTED and covers_node is not None:
            test = None  # from before the restart; the device has been queried since
        if test is not None and (test.result != PASSED or covers_node):
            return test

        if covers_node is False:
            return DeviceResult(UNLISTED)
        if not is_answering and queries.fault:
            return DeviceResult(queries.fault)
        if device in self.answering:
            return DeviceResult(RESPONDING if is_answering else NO_RESPONSE)
        # The device has no power state to report, and only its own list says that it covers the
        # node.
        return DeviceResult(LISTED) if covers_node and queries.needs_query else None


def result_of_test(*, has_answered: bool, is_power_off: bool, is_online: bool) -> QueryResult:
    """Return the result of a test. A device that reports a running node as off has failed it."""
    if is_power_off:
        return OFF if is_online else PASSED
    return PASSED if has_answered else FAILED


def without_good_results(evidence: TargetEvidence) -> TargetEvidence:
    """Return the part of *evidence* that survives a restart. Good results must be seen again."""
    bad = {id: last for id, last in evidence["devices"].items() if last.result in _BAD_RESULTS}
    return {**evidence, "devices": bad}
