"""Decide whether a standby's diverged WAL, which the primary lacks, can be rewound.

The cluster stores a list of recent promotions. The *basis* of each says why it was allowed, and so
whether the WAL that it left behind can contain acknowledged commits. These are pure functions.
"""

import re
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from .election import ASYNC, FORCED, SYNCHRONOUS
from .wal import ORIGIN, WalPoint, parse_point

PROMOTIONS_MAX: Final = 20

MANUAL: Final = "manual"
"""An additional basis, if the promoted WAL came from a primary that the cluster did not promote.

Such a primary may have been a restored backup, which has written other WAL at the same positions.
"""

SAVE: Final = "save"
"""The diverged WAL was never acknowledged, or its loss was accepted. It is saved and rewound."""
KEEP: Final = "keep"
"""It may be the only copy of acknowledged commits. The data directory is left untouched."""


class Promotion(NamedTuple):
    """A promotion that may have left WAL behind on another server."""

    timeline: int
    """The timeline that it created."""
    start: WalPoint
    """A point that the new timeline is certain to include."""
    basis: str


def format_promotions(system: str, promotions: Sequence[Promotion]) -> str:
    """Return the last of *promotions* as the value of a property."""
    words = (
        f"{timeline}@{start.text()}={basis}"
        for timeline, start, basis in promotions[-PROMOTIONS_MAX:]
    )
    return " ".join((f"system={system}", *words))


def parse_promotions(system: str, text: str) -> list[Promotion]:
    """Return the promotions in *text*, unless they are those of another database."""
    if text.split()[:1] != [f"system={system}"]:
        return []
    entries = re.findall(r" ([0-9]{1,10})@(\S+)=(\w+)", text)
    promotions = [Promotion(int(new), parse_point(start), basis) for new, start, basis in entries]
    return [promotion for promotion in promotions if promotion.start != ORIGIN]


class Divergence(NamedTuple):
    """The WAL of a standby that is not in the primary's history."""

    common: WalPoint | None
    """The last point that both share; None if their WAL differs within one timeline."""
    end: WalPoint
    is_unordered: bool = False
    """Whether this server has run as a primary without being promoted by the cluster."""
    acknowledged: WalPoint = ORIGIN
    """The furthest point that it is known to have acknowledged as the primary."""
    promoted_to: int = 0
    """The timeline to which the cluster has promoted it, unless it has been a replica since."""


def judge_divergence(divergence: Divergence, promotions: Iterable[Promotion]) -> str:
    """Return what may happen to the diverged WAL: `SAVE` or `KEEP`."""
    common = divergence.common
    end = divergence.end
    if common is None or divergence.is_unordered:
        return KEEP  # such a primary acknowledges commits without any standby
    # A promotion explains the WAL only if it came later, and started from a point that the current
    # primary still has.
    later = [
        entry for entry in promotions if entry.timeline > end.timeline and entry.start <= common
    ]
    if any(entry.basis in (FORCED, ASYNC) for entry in later):
        return SAVE
    if divergence.acknowledged > common:
        return KEEP  # the standbys that the promotion relied on had lost data themselves
    if any(entry.basis == SYNCHRONOUS and entry.start.timeline == end.timeline for entry in later):
        return SAVE
    # Release 0.3 records no promotions, and a node may fail before it records one. A former primary
    # is expected to have extra WAL. A replica is not: it means that its primary has come back with
    # older data.
    return SAVE if divergence.promoted_to == end.timeline == common.timeline else KEEP
