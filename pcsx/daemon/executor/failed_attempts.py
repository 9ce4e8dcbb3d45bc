"""Counts a resource's consecutive failures to run on this node (`cib/state/start_failures.py`).

Many starts succeed before the program has done anything, as that of a `Type=simple` unit does. A
failure soon after the start therefore continues the series, like a failed start.
"""

from collections.abc import Mapping
from typing import Final

from pcsx.cib.state.start_failures import START_FAILURES, StartFailures
from pcsx.daemon.state.messages import Pairs
from pcsx.daemon.state.node_states import PENDING, failed
from pcsx.daemon.state.records import OpRecord

STABLE_S: Final = 30
"""A resource that has run for this long, plus its monitor's interval, has started successfully."""


class FailedAttempts:
    """Derives the changes of the node's *attributes* from the results of operations."""

    def __init__(self, attributes: Mapping[str, str]) -> None:
        self._attributes = attributes
        self._before_start: dict[str, tuple[int, str]] = {}
        """When each resource was started after a failure, and its record until then."""

    def update(self, record: OpRecord) -> Pairs:
        """Return the attributes that change because of *record*."""
        id = record.resource
        name = START_FAILURES + record.resource
        is_probe = record.task == "monitor" and not record.interval_ms
        if record.status == PENDING or is_probe or record.task == "stop":
            return ()

        value = self._attributes.get(name, "")
        if not failed(record):
            if record.task != "start" or not value:
                return ()
            self._before_start[id] = (record.changed_s, value)
            return ((name, ""),)

        if record.task != "start":
            if value:
                return ()  # this attempt is counted already, and now its recovery has failed
            started_s, earlier_value = self._before_start.pop(id, (0, ""))
            is_early = record.changed_s <= started_s + STABLE_S + record.interval_ms // 1000
            # A failed health check or migration does not show that the program has exited.
            if is_early and record.task in ("monitor", "promote"):
                value = earlier_value
        return ((name, StartFailures.after_failure(value, record.changed_s).value),)

    def end_series(self, id: str) -> None:
        """Count the next failure of the running resource *id* as its first."""
        self._before_start.pop(id, None)
