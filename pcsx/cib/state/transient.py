"""Changes of transient attributes, which last until their node restarts."""

import re
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.values import add_scores, parse_score, score_text

PRIVATE: Final = "#private:"
"""The prefix of attributes that only the daemons use among themselves.

All members store them, but they are not in the CIB, not reported, and do not start a transition.
"""

_INCREMENT: Final = re.compile(r".+?(?:(\+\+)|\+=([+-]?\w+))")


@dataclass(frozen=True, slots=True)
class Update:
    """Set attribute *name* of *node* (an id) to *value*; None deletes it.

    *delay_ms* is the attribute's new dampening delay; None leaves it as it is.
    """

    node: int
    name: str
    value: str | None
    delay_ms: int | None = None


@dataclass(frozen=True, slots=True)
class Delay:
    """Change only the dampening delay of *name*."""

    name: str
    delay_ms: int


@dataclass(frozen=True, slots=True)
class FlushAttributes:
    """Send all values that dampening is holding back."""


AttributeChange = Update | Delay | FlushAttributes


def apply_increment(text: str, current: str) -> str:
    """Return the value that *text* asks for: itself, or the sum for `NAME++` and `NAME+=k`.

    A sum with INFINITY is INFINITY. A current value that is not a number is treated as 0.
    """
    match = _INCREMENT.fullmatch(text)
    if match is None:
        return text
    increment = parse_score(match[2] or "1")
    return (
        text if increment is None else score_text(add_scores(parse_score(current) or 0, increment))
    )
