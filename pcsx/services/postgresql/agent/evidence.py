"""Track the history of the data directory that PostgreSQL itself does not record.

That is how far its WAL has reached, and whether it was promoted by the cluster or ran as a primary
without that (*unordered*). These facts are stored next to the directory, so they survive when
somebody restores older data. Other nodes read some of them from a state file in the directory,
through the server.
"""

import contextlib
import os
from typing import Final

from pcsx.services.ocf.files import read, write

from .rules import DatabaseRecord
from .server import LocalServer
from .wal import ORIGIN, WalPoint, is_segment, parse_point

STATE_FILE: Final = "pcsx.state"
REACHED: Final = "reached"
"""The furthest complete WAL record that this server was seen to have on its disk."""
ACKNOWLEDGED: Final = "acknowledged"
"""The furthest point up to which it was seen to have acknowledged commits as the primary."""
UNKNOWN_LSN: Final = (1 << 64) - 1
"""In `REACHED`, it says that the server may have had any amount of WAL."""
_PROMOTED: Final = "promoted"
_UNORDERED: Final = "unordered"


def parse_state(node: str, text: str) -> dict[str, str]:
    """Return the values in the state file of *node*. A copy of another node's file has none."""
    values = {name: value for name, _, value in (line.partition("=") for line in text.splitlines())}
    return values if values.get("node") == node else {}


class DataEvidence:
    """The agent's facts about the local data directory."""

    def __init__(self, server: LocalServer) -> None:
        self._server = server

    def inspect(self, record: DatabaseRecord | None) -> None:
        """Detect whether the stopped server has run unordered, or is a restored base backup. Call
        this before making it a standby.
        """
        server = self._server
        if record is None:  # an administrator has deleted the record
            self.forget()
        elif server.has_data() and self._has_run_unordered(record):
            server.mark(_UNORDERED)
        if record is not None and os.path.exists(f"{server.data}/backup_label"):
            # `REACHED` lags, and a power failure sets it back. A recent backup would pass for a
            # server with all commits, and the promotion would not wait for the one that has them.
            timeline = max(record.timeline, self.point(REACHED, record.system).timeline)
            self.require(record.system, WalPoint(timeline, UNKNOWN_LSN))
        if server.has_data():
            self.publish(record.system if record else "")

    def _has_run_unordered(self, record: DatabaseRecord) -> bool:
        server = self._server
        if server.is_replica() or not os.path.exists(f"{server.data}/postmaster.opts"):
            return False  # a standby, or a base backup that has never run
        if not server.has_own_options():
            return True
        segments = filter(is_segment, os.listdir(f"{server.data}/pg_wal"))
        timeline = int(max(segments, default="0")[:8], 16)
        promoted_to = self.promoted_to(record.system)
        is_recorded = record.primary == server.parameters.node and timeline <= record.timeline
        return not is_recorded and promoted_to is not None and timeline > promoted_to

    def is_unordered(self) -> bool:
        """Return whether the data has run as a primary that the cluster did not promote."""
        return self._server.is_marked(_UNORDERED)

    def was_primary(self) -> bool:
        """Return whether the data has run as a primary, and has not followed another since."""
        return self.is_unordered() or self._server.is_marked(_PROMOTED)

    def note_unordered(self) -> None:
        """Remember that the data runs as a primary that the cluster did not promote."""
        self._server.mark(_UNORDERED)

    def promoted_to(self, system: str) -> int | None:
        """Return the timeline to which the agent has promoted the data; 0 if it has not.

        Release 0.3 left an empty marker file, for which the result is None.
        """
        words = read(f"{self._server.state_dir}/{_PROMOTED}").split()
        if not words and self._server.is_marked(_PROMOTED):
            return None
        return int(words[1]) if len(words) == 2 and words[0] == system else 0

    def note_promotion(self, system: str, timeline: int) -> None:
        """Remember that the cluster has ordered the promotion of the data to *timeline*."""
        self._server.mark(_PROMOTED, f"{system} {timeline}")
        self._server.unmark(_UNORDERED)

    def note_following(self, system: str) -> None:
        """Remember that all of the data is in the primary's history."""
        if self.was_primary():
            self._server.unmark(_UNORDERED, _PROMOTED, ACKNOWLEDGED)
            self.publish(system)

    def point(self, name: str, system: str) -> WalPoint:
        """Return the point `REACHED` or `ACKNOWLEDGED` of the database *system*."""
        stored_system, _, point = read(f"{self._server.state_dir}/{name}").partition(" ")
        return parse_point(point) if stored_system == system else ORIGIN

    def advance(self, name: str, system: str, point: WalPoint) -> None:
        """Advance the point *name*. It is not synced, because an earlier value is still correct."""
        if point > self.point(name, system):
            with contextlib.suppress(OSError):  # a full disk must not fail a monitor
                write(f"{self._server.state_dir}/{name}", f"{system} {point.text()}")

    def require(self, system: str, point: WalPoint) -> None:
        """Have the server count as rolled back until it has reached *point*."""
        self._server.mark(REACHED, f"{system} {point.text()}")
        self.publish(system)

    def reset(self, system: str, point: WalPoint) -> None:
        """Restart tracking at *point*, as the WAL beyond it is given up in a promotion."""
        self._server.unmark(REACHED, ACKNOWLEDGED)
        self.advance(REACHED, system, point)

    def forget(self) -> None:
        """Drop all facts, because the directory's content was replaced."""
        self._server.unmark(REACHED, ACKNOWLEDGED, _PROMOTED, _UNORDERED)

    def publish(self, system: str) -> None:
        """Write the facts that other nodes need into the data directory."""
        server = self._server
        wal = f"{self._server.data}/pg_wal"
        values = {
            "node": server.parameters.node,
            "reached": self.point(REACHED, system).text(),
            "promoted": str(self.promoted_to(system) or 0),
            "unordered": "yes" if self.is_unordered() else "no",
            "waldir": os.path.realpath(wal) if os.path.islink(wal) else "",
        }
        text = "".join(f"{name}={value}\n" for name, value in values.items())
        if text != read(f"{server.data}/{STATE_FILE}"):
            write(f"{server.data}/{STATE_FILE}", text)
