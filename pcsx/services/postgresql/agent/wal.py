"""Positions in the WAL, timeline histories and segment names, as pure functions."""

import re
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

Forks = Mapping[int, int]
"""A timeline's history: the LSN at which each of its ancestors ended."""

PAGE_BYTES: Final = 8192
_SEGMENT: Final = re.compile("[0-9A-F]{24}")
_HISTORY: Final = re.compile(r"[0-9A-F]{8}\.history")


class WalPoint(NamedTuple):
    """An LSN on a timeline. A later timeline sorts after any LSN of an earlier one."""

    timeline: int
    lsn: int

    def text(self) -> str:
        """Return the point as `TIMELINE:LSN`."""
        return f"{self.timeline}:{format_lsn(self.lsn)}"


ORIGIN: Final = WalPoint(0, 0)


def parse_point(text: str) -> WalPoint:
    """Return the point that `WalPoint.text` wrote, or `ORIGIN` for any other text."""
    match = re.fullmatch("([0-9]{1,10}):([0-9A-F]{1,8})/([0-9A-F]{1,8})", text.strip())
    if match is None:
        return ORIGIN
    return WalPoint(int(match[1]), (int(match[2], 16) << 32) + int(match[3], 16))


def format_lsn(lsn: int) -> str:
    """Return *lsn* as PostgreSQL writes it."""
    return f"{lsn >> 32:X}/{lsn & 0xFFFFFFFF:X}"


def format_size(size: int) -> str:
    """Return a number of bytes in PostgreSQL's units."""
    if size >> 20:
        return f"{size >> 20} MB"
    return f"{size >> 10} kB" if size >> 10 else f"{size} bytes"


def find_common_point(
    first: WalPoint, first_forks: Forks, second: WalPoint, second_forks: Forks
) -> WalPoint:
    """Return the last point that two histories share.

    Equal timeline numbers prove nothing: a manually promoted server takes the next number, and so
    may the cluster's own promotion. So the fork points are compared too.
    """
    common = ORIGIN

    # Each history is a list of timelines with their ends, of which the last is the point itself.
    paths = ([*sorted(first_forks.items()), first], [*sorted(second_forks.items()), second])
    for (timeline, end), (other_timeline, other_end) in zip(*paths, strict=False):
        if timeline != other_timeline:
            break
        common = WalPoint(timeline, min(end, other_end))
        if end != other_end:
            break
    return common


def split_by_timeline(start: WalPoint, end: WalPoint, forks: Forks) -> list[tuple[int, int, int]]:
    """Return timeline, first LSN and end of each part of a history between two of its points."""
    parts = []
    begin = start.lsn
    for timeline, finish in [*sorted(forks.items()), end]:
        if timeline >= start.timeline and finish > begin:
            parts.append((timeline, begin, finish))
            begin = finish
    return parts


def format_segment(timeline: int, lsn: int, segment_bytes: int) -> str:
    """Return the name of the segment of *timeline* that contains the byte at *lsn*."""
    return f"{timeline:08X}{lsn >> 32:08X}{(lsn & 0xFFFFFFFF) // segment_bytes:08X}"


def locate_segment(lsn: int, timeline: int, forks: Forks, segment_bytes: int) -> str:
    """Return the segment in which a server on *timeline* has the byte at *lsn*.

    A promotion copies its last segment to the new timeline, and may rename the original.
    """
    segment_end = lsn - lsn % segment_bytes + segment_bytes

    # The oldest timeline that completed the segment. Otherwise it is the server's own.
    owner = min((old for old, end in forks.items() if end >= segment_end), default=timeline)
    return format_segment(owner, lsn, segment_bytes)


def streamed_segment(start: WalPoint, timeline: int, forks: Forks, segment_bytes: int) -> str:
    """Return the segment that a server on *timeline* reads to stream WAL from *start*.

    Where a timeline ends, it reads the copy of the very next one. If that ends in the same segment
    too, the promotion may have renamed this copy, and the server cannot send WAL that it has.
    """
    timelines = sorted(number for number in (*forks, timeline) if number >= start.timeline)
    fork = forks.get(start.timeline, -1)
    ends_in_segment = fork // segment_bytes == start.lsn // segment_bytes
    source = timelines[1] if ends_in_segment else start.timeline
    return format_segment(source, start.lsn, segment_bytes)


def is_segment(name: str) -> bool:
    """Return whether *name* is that of a WAL segment."""
    return _SEGMENT.fullmatch(name) is not None


def parse_segment(name: str, segment_bytes: int) -> WalPoint:
    """Return the point at which the segment *name* begins."""
    lsn = (int(name[8:16], 16) << 32) + int(name[16:24], 16) * segment_bytes
    return WalPoint(int(name[:8], 16), lsn)


def select_inherited_files(
    files: Iterable[str], archived_to: int, timeline: int, forks: Forks, segment_bytes: int
) -> list[str]:
    """Return the *files* of earlier timelines that the former primaries may not have archived.

    PostgreSQL archives only what a server wrote itself, so after a failover they would be missed.
    """

    # The timeline that the archive has reached. It has the history files up to this one.
    first_timeline = min(
        (old for old, end in forks.items() if end >= archived_to), default=timeline
    )

    selected = []
    for name in sorted(files):
        if is_segment(name):
            start = parse_segment(name, segment_bytes)
            end = start.lsn + segment_bytes
            # A segment past the fork is incomplete, or is an old file that awaits reuse.
            if archived_to < end <= forks.get(start.timeline, 0):
                selected.append(name)
        # Skipped timelines count too: recovery stops looking at the first missing history.
        elif _HISTORY.fullmatch(name) and first_timeline < int(name[:8], 16) < timeline:
            selected.append(name)
    return selected
