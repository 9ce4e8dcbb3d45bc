"""Marks the resources that have failed on this node although the cluster never started them here.

The history cannot show that, because the record of a failed stop replaces that of the probe. The
scheduler reads the mark in `pe/read/broken_standbys.py`, and the DC in `state/broken_standbys.py`.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from pcsx.agents.outcome import FAILED_PROMOTED, NOT_RUNNING, OK, RUNNING_PROMOTED, plain
from pcsx.cib.state.status import AWAITS_PROBE, FOUND_RUNNING, NEVER_STARTED, PROBE_FAILED
from pcsx.daemon.state.messages import Pairs
from pcsx.daemon.state.node_states import DONE, PENDING, failed
from pcsx.daemon.state.records import STARTS, OpRecord

_CONCLUSIVE: Final = (OK, NOT_RUNNING, RUNNING_PROMOTED, FAILED_PROMOTED)
"""The exit codes of a probe that show whether the resource is running."""


def mark_after_cleanup(mark: str) -> str:
    """Return what replaces *mark* when the history is deleted, which repairs nothing."""
    return AWAITS_PROBE if mark in (PROBE_FAILED, AWAITS_PROBE) else ""


class NeverStarted:
    """Derives the marks from operation results. An earlier daemon run has left *started*."""

    def __init__(self, started: Iterable[str]) -> None:
        self._started = set(started)
        """The resources that the cluster has started here, and not stopped since."""
        self._monitored: set[str] = set()
        """The same for those that it has monitored, which it may have found running."""

    def update(self, record: OpRecord, attributes: Mapping[str, str]) -> Pairs:
        """Return the change that *record* makes to this node's *attributes*."""
        id = record.resource
        name = NEVER_STARTED + record.resource
        has_ended = record.status != PENDING
        mark = attributes.get(name, "")

        if record.task in STARTS:
            self._started.add(id)
        elif record.interval_ms:
            self._monitored.add(id)

        if id in self._started or record.interval_ms:
            mark = ""
        elif record.task == "monitor" and has_ended:
            is_conclusive = record.status == DONE and plain(record.rc) in _CONCLUSIVE
            # A monitored resource is in use here, so it must be stopped after its dependents.
            mark = "" if is_conclusive or id in self._monitored else PROBE_FAILED
        elif record.task == "stop" and failed(record):
            mark = PROBE_FAILED if mark == PROBE_FAILED else FOUND_RUNNING

        if record.task == "stop" and has_ended and not failed(record):
            self._started.discard(id)
            self._monitored.discard(id)
        return () if mark == attributes.get(name, "") else ((name, mark),)
