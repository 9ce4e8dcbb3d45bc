"""Records of the daemon's crashes, and the limit after which it is not restarted.

A crash is an unexpected exit of one of the daemon's two processes (*heart* and *brain*). The
supervisor restarts both, with growing delays. It gives up after `CRASHES_MAX` crashes within
`WITHIN_S` seconds, because such a crash loop needs an administrator.
"""

import json
from collections.abc import Sequence
from typing import Final, TypedDict

from pcsx.common.lean import dataclass
from pcsx.common.signals import signal_name
from pcsx.text.typed_json import decode

CRASHES_MAX: Final = 5
WITHIN_S: Final = 300.0
PAUSES_S: Final = (0.0, 1.0, 5.0, 15.0, 30.0)
"""Seconds to wait before a restart, by the number of earlier exits within `WITHIN_S`."""
KEPT_MAX: Final = 10
"""Maximum number of crashes stored on disk."""
CAUSE_MAX: Final = 200
"""Maximum length of the cause that is shown."""
TRACE_MAX: Final = 32 << 10
"""Maximum stored size of a traceback; its end is kept."""


@dataclass(frozen=True, slots=True)
class Crash:
    """A crash at *at_s* (since the epoch), with the exit *status* and the *trace* on stderr.

    *final*: the daemon was not started again.
    """

    at_s: int
    status: int
    trace: str
    final: bool = False

    @property
    def cause(self) -> str:
        """Return the cause in one line: the exception, the signal or the exit status."""
        # The last traceback is that of the exception itself; its frames are indented.
        traceback = self.trace.rpartition("Traceback (most recent call last):\n")[2]
        exception_line = next(
            (line for line in traceback.splitlines() if line and line[0] not in " |+"), ""
        )
        if exception_line:
            return exception_line[:CAUSE_MAX]
        if self.status < 0:
            return f"killed by {signal_name(-self.status)}"
        return f"exit status {self.status}"


class _StoredCrash(TypedDict):
    at_s: int
    status: int
    trace: str
    final: bool


def recent(ends: Sequence[float], now_s: float) -> list[float]:
    """Return the exit times in *ends* that are less than `WITHIN_S` seconds before *now_s*."""
    return [at for at in ends if now_s - at < WITHIN_S]


def pause_s(before: int) -> float:
    """Return the seconds to wait before a restart, after *before* recent exits."""
    return PAUSES_S[min(before, len(PAUSES_S) - 1)]


def to_bytes(crashes: Sequence[Crash]) -> bytes:
    """Return the newest of *crashes* as the bytes of their file."""
    rows = [
        {
            "at_s": crash.at_s,
            "status": crash.status,
            "final": crash.final,
            "cause": crash.cause,
            "trace": crash.trace[-TRACE_MAX:],
        }
        for crash in crashes[-KEPT_MAX:]
    ]
    return json.dumps(rows, indent=1).encode()


def from_bytes(text: bytes) -> list[Crash]:
    """Return the crashes in a file's *text*, the oldest first; none if the file is damaged."""
    try:
        rows = decode(list[_StoredCrash], json.loads(text))
        return [Crash(row["at_s"], row["status"], row["trace"], row["final"]) for row in rows]
    except ValueError:
        return []
