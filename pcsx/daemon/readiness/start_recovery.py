"""Notices when the readiness checks of a resource pass again after its start has failed here.

The scheduler can then retry it at once, and need not wait for its pause
(`pe/recovery/start_retries.py`).
"""

from collections.abc import Iterator, Mapping
from typing import Final

from pcsx.cib.state.start_failures import START_FAILURES, StartFailures
from pcsx.common.readiness_model import StartReport

RECHECK_MIN_MS: Final = 2000
"""The checks are repeated at this interval, or after an eighth of the time since the failure."""


class StartRecovery:
    """Compares the reports of this node with the failed starts in its *attributes*."""

    def __init__(self, attributes: Mapping[str, str]) -> None:
        self._attributes = attributes
        self._failing: set[str] = set()
        """The resources whose checks have failed in the last round."""

    def update(self, report: StartReport) -> dict[str, str]:
        """Return the attributes that change, because *report* no longer has a resource's fault."""
        if report["fault"]:
            return {}  # nothing was checked
        passing = self._failing - report["faults"].keys()
        self._failing = set(report["faults"])
        return {
            attribute: failures._replace(is_ready=True).value
            for attribute, id, failures in self._failed_starts()
            if id in passing
        }

    def recheck_ms(self, wall_s: int) -> int | None:
        """Return in how many ms to check again; None if no failed start is waiting for that."""
        ages_s = (
            wall_s - last.last_s for _, id, last in self._failed_starts() if id in self._failing
        )
        return min((max(RECHECK_MIN_MS, 1000 * age_s // 8) for age_s in ages_s), default=None)

    def _failed_starts(self) -> Iterator[tuple[str, str, StartFailures]]:
        for attribute, value in self._attributes.items():
            if attribute.startswith(START_FAILURES) and (failures := StartFailures.parse(value)):
                yield attribute, attribute.removeprefix(START_FAILURES).partition(":")[0], failures
