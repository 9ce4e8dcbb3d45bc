"""Pacemaker's stored scheduler inputs in the order of time, read only as far as needed.

The DC numbers three series (pe-input, pe-warn and pe-error), and starts each again when it reaches
its limit. Copies often lose their modification times, so the time inside a file decides.
"""

import heapq
import os
import re
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import cached_property, lru_cache
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.pacemaker.upgrade import upgrade_if_old
from pcsx.errors import PcsxError
from pcsx.shell.base.compression import decompressed
from pcsx.shell.base.files import xml_of
from pcsx.shell.pacemaker.evidence import StoredFile
from pcsx.shell.sources.cib_file import parse_cib_file

INPUT_NAME: Final = re.compile(r"(pe-(?:input|warn|error))-(\d{1,9})(?:\.(?:bz2|raw|xml))?")
_NUMBERS: Final = re.compile(rb"""\s([\w-]+)=["'](\d{1,10})["']""")
_HEAD_BYTES: Final = 4096
_TIME_S_MAX: Final = 10**10


@lru_cache(maxsize=2)
def _read_xml(file: StoredFile) -> bytes:
    return xml_of(file.read(), file.path)


class SchedulerInput:
    """One stored CIB."""

    def __init__(self, file: StoredFile) -> None:
        self.file = file
        name = INPUT_NAME.fullmatch(os.path.basename(file.path))
        self.series, self.number = (name[1], int(name[2])) if name else ("", 0)

    @property
    def xml(self) -> bytes:
        """The unparsed CIB; empty if it cannot be read, which `parse` reports."""
        try:
            return _read_xml(self.file)
        except PcsxError:
            return b""

    @cached_property
    def position(self) -> tuple[int, ...]:
        """Its Unix time, followed by the CIB's version, which orders those of one second."""
        root = None
        with suppress(PcsxError):  # `parse` reports it
            head = decompressed(self.file.read(), self.file.path, _HEAD_BYTES)
            root = re.search(rb"<cib\s[^>]*", head[:_HEAD_BYTES])
        numbers = dict(_NUMBERS.findall(root[0] if root else b""))
        time_s = int(numbers.get(b"execution-date", min(_TIME_S_MAX, max(0, self.file.modified_s))))
        counters = (b"admin_epoch", b"epoch", b"num_updates")
        return time_s, *(int(numbers.get(name, 0)) for name in counters)

    def parse(self) -> Cib:
        """Return the CIB, with its time as `execution-date`; raise `PcsxError`."""
        cib = upgrade_if_old(parse_cib_file(_read_xml(self.file), self.file.path).cib)
        if cib.tree.get("execution-date") == (time_s := str(self.position[0])):
            return cib
        return cib.edited(lambda root: root.set("execution-date", time_s))

    def parse_or_warn(self, warn: Callable[[str], None]) -> Cib | None:
        """Return the CIB, or None if it is damaged, as it may be after a power failure."""
        try:
            return self.parse()
        except PcsxError:
            warn(f"{self.file.path} is not a readable CIB, and was skipped")
            return None


class SchedulerInputs:
    """The scheduler inputs of one or more nodes."""

    def __init__(self, files: Sequence[StoredFile]) -> None:
        self.all = [SchedulerInput(file) for file in files]
        series: dict[tuple[str, str], list[SchedulerInput]] = {}
        for stored in sorted(self.all, key=lambda stored: stored.number):
            series.setdefault((os.path.dirname(stored.file.path), stored.series), []).append(stored)
        self._series = [*map(_oldest_first, series.values())]

    def newest_first(self, until_s: float | None = None) -> Iterator[SchedulerInput]:
        """Yield the inputs up to the Unix time *until_s*."""
        parts = self._series
        if until_s is not None:
            parts = [p[: bisect_right(p, until_s, key=lambda s: s.position[0])] for p in parts]
        return iter(heapq.merge(*map(reversed, parts), key=lambda s: s.position, reverse=True))


def _oldest_first(numbered: list[SchedulerInput]) -> list[SchedulerInput]:
    """Sort one series, which is in the order of its numbers, by reading only a few files."""
    by_time = sorted(numbered, key=lambda stored: stored.file.modified_s)
    if all(abs(s.position[0] - s.file.modified_s) < 5 for s in (by_time[0], by_time[-1])):
        return by_time
    wrap = bisect_left(numbered, True, key=lambda stored: stored.position < numbered[0].position)
    return numbered[wrap:] + numbered[:wrap]
