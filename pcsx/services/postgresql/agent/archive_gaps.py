"""Warn about WAL that a promoted server could not archive, until it is known to be archived.

A replica can lack WAL that the primary had not archived when the replica last asked. Its promotion
records that range as a gap. The gap is closed when each of its segments is covered by what some
node has noted in its data directory. These notes are true wherever a base backup copies them.
"""

import contextlib
import glob
import os
import re
from collections.abc import Callable, Iterable
from typing import Final, NamedTuple

from pcsx.services.ocf.background import BackgroundJob
from pcsx.services.ocf.files import read, remove, write

from .health import RECHECK_S, age_of
from .peers import PeerServers
from .rules import forks_of, lsn_of
from .server import LocalServer
from .wal import format_lsn, is_segment, locate_segment

ARCHIVED_LIST: Final = "pcsx.in-archive"
"""Lists files that are known to be archived. The `pcsx.archived` of release 0.4 has guesses too."""
ARCHIVER_PROGRESS: Final = "pcsx.archiver-progress"
"""Has a line `SYSTEM SEGMENT` for each timeline on which this server was the primary. All earlier
segments of that timeline are archived, including those that PostgreSQL has recycled since."""
_TIMELINES_MAX: Final = 1000
_GAP: Final = re.compile(r"([0-9A-F]+/[0-9A-F]+) to ([0-9A-F]+/[0-9A-F]+)\n?([\w.-]*)")
"""The content of a gap's file. Release 0.4 wrote a single `archive-gap`, without the node."""


class _Gap(NamedTuple):
    file: str
    start: int
    end: int
    former_primary: str

    def describe(self) -> str:
        return (
            f"WAL from {format_lsn(self.start)} to {format_lsn(self.end)} may be missing from the "
            f"archive until {self.former_primary or 'the former primary'} is back and has archived "
            f"it. If this warning remains, take a base backup and remove {self.file}"
        )


class ArchiveGaps:
    """The gaps that this node knows of, for the database *system* that is now on *timeline*."""

    def __init__(self, server: LocalServer, peers: PeerServers, system: str, timeline: int) -> None:
        self._server = server
        self._peers = peers
        self._system = system
        self._timeline = timeline
        self._wal = f"{server.data}/pg_wal"

    def note_progress(self, done: Iterable[str], *, is_archiving: bool) -> None:
        """Note how far the archiver of this primary has come; *done* is what it has marked so.

        Unless the caller knows that the server *is_archiving*, only an existing note is advanced.
        """
        own = f"{self._timeline:08X}"
        unarchived = set(filter(is_segment, os.listdir(self._wal))).difference(done)
        first = min((name for name in unarchived if name.startswith(own)), default="")
        file = f"{self._server.data}/{ARCHIVER_PROGRESS}"
        progress = self._parse_progress(read(file))
        if (is_archiving or own in progress) and first > progress.get(own, ""):
            names = sorted((progress | {own: first}).values())[-_TIMELINES_MAX:]
            with contextlib.suppress(OSError):  # not synced either: an earlier value is still true
                write(file, "".join(f"{self._system} {name}\n" for name in names))

    def _parse_progress(self, text: str) -> dict[str, str]:
        """Return the furthest segment in *text* for each timeline, keyed by its hex digits."""
        entries = (line.partition(" ") for line in sorted(text.splitlines()))
        return {
            name[:8]: name
            for system, _, name in entries
            if system == self._system and is_segment(name)
        }

    def record(self, start: int, end: int, former_primary: str) -> None:
        """Record that only *former_primary* can archive the WAL from *start* to *end*."""
        text = f"{format_lsn(start)} to {format_lsn(end)}\n{former_primary}"
        self._server.mark(f"archive-gap-{end:X}", text)

    def _read_gaps(self) -> tuple[list[_Gap], list[str]]:
        """Return the recorded gaps, and the files that are too damaged to tell their gap."""
        gaps = []
        damaged = []
        for file in sorted(glob.glob(f"{glob.escape(self._server.state_dir)}/archive-gap*")):
            if file.endswith(".new"):  # release 0.7 could leave such a draft
                continue
            if match := _GAP.match(read(file)):
                gaps.append(_Gap(file, lsn_of(match[1]), lsn_of(match[2]), match[3]))
            elif os.path.exists(file):  # the background job may have just closed this gap
                damaged.append(file)
        return gaps, damaged

    def check(self, segment_bytes: Callable[[], int]) -> list[str]:
        """Return a warning for each gap, and try to close them in the background."""
        gaps, damaged = self._read_gaps()
        job = BackgroundJob(lock := f"{self._server.state_dir}/archive-check.lock")
        if gaps and age_of(lock) > RECHECK_S and not job.is_running():
            job.start(lambda: self.close_archived(segment_bytes()))
        return [gap.describe() for gap in gaps] + [
            f"WAL may be missing from the archive, and the record of it in {file} is damaged. "
            "Take a base backup and remove that file"
            for file in damaged
        ]

    def close_archived(self, segment_bytes: int) -> None:
        """Remove the gaps of which every segment is known to be archived."""
        listed = set(self._peers.read_on_all_nodes(ARCHIVED_LIST).split())
        progress = self._parse_progress(self._peers.read_on_all_nodes(ARCHIVER_PROGRESS))
        forks = forks_of(read(f"{self._wal}/{self._timeline:08X}.history"))
        gaps, _ = self._read_gaps()
        for gap in gaps:
            names = (
                locate_segment(lsn, self._timeline, forks, segment_bytes)
                for lsn in range(gap.start, gap.end, segment_bytes)
            )
            if all(name in listed or name < progress.get(name[:8], "") for name in names):
                remove(gap.file)
