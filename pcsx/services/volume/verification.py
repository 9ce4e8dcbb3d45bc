"""Decide when the copies are compared by DRBD's online verification, and when they are repaired.

The primary runs a *pass* over all blocks. DRBD marks those that differ in the bitmaps of both
copies, and would overwrite the standby's at the next connection. So as soon as the standby sees a
mark, it disconnects, keeps its version of those blocks, and connects again. The pass then resumes.
"""

from collections.abc import Mapping
from enum import Enum, auto
from typing import Final

from pcsx.services.volume.decisions import DiskState, NodeView
from pcsx.services.volume.integrity import IntegrityRecord

_RATE_MIN_KIB: Final = 1024
_PASS_S: Final = 24 * 3600
_CLOCK_SKEW_S: Final = 3600


class PassState(Enum):
    """What the primary knows about its pass."""

    NONE = auto()
    UNBROKEN = auto()
    """Nothing has stopped DRBD since it was started, so it is running or has reached the end."""
    INTERRUPTED = auto()


class VerificationStep(Enum):
    """What the primary does next."""

    NONE = auto()
    START = auto()
    RESUME = auto()
    FINISH = auto()


def plan_verification(
    view: NodeView, integrity: IntegrityRecord, state: PassState, now_s: int
) -> VerificationStep:
    """Return the primary's next step. *view* must have been observed before *state*."""
    mirror = view.mirror
    standby = view.reports.get(view.record.peer_of(view.node)) if view.record else None
    if standby is None or not mirror.is_in_sync:
        return VerificationStep.NONE

    # A pass that finished before the standby has reported its repair would be called clean.
    if mirror.verify_percent is not None or mirror.unsynced_blocks or standby.is_repairing:
        return VerificationStep.NONE

    if state is PassState.UNBROKEN:
        return VerificationStep.FINISH
    if state is PassState.INTERRUPTED:
        return VerificationStep.RESUME
    if _is_due(integrity, view.settings.verify_every_s, now_s):
        return VerificationStep.START
    return VerificationStep.NONE


def _is_due(integrity: IntegrityRecord, interval_s: float, now_s: int) -> bool:
    began_at = integrity.interval_began_at
    if not began_at:
        return True

    # A time in the future comes from a wrong clock, and could put off verifications for years.
    return interval_s > 0 and not now_s - interval_s < began_at < now_s + _CLOCK_SKEW_S


def choose_rate_kib(capacity_bytes: int) -> int:
    """Return how much is compared each second: little, but enough to finish within a day."""
    return max(_RATE_MIN_KIB, capacity_bytes // 1024 // _PASS_S)


def has_differences(view: NodeView) -> bool:
    """Return whether the standby has blocks that a verification has marked, and not replaced."""
    mirror = view.mirror
    if view.record is None or not view.local.is_proven or not mirror.unsynced_blocks:
        return False

    # Without a primary, a disconnection would begin no new generation, and so no resync.
    if mirror.is_connected:
        return mirror.is_in_sync and mirror.is_peer_primary

    # The marks of a current copy are writes that its peer has missed.
    is_whole = mirror.disk in (DiskState.UP_TO_DATE, DiskState.CONSISTENT)
    return is_whole and view.node not in view.record.current


def confirm_differences(
    replaced: Mapping[int, bytes], repaired: Mapping[int, bytes], later: Mapping[int, bytes]
) -> list[int]:
    """Return the numbers of the blocks that really differed, from three readings of the standby's.

    If a program changes a buffer while it is being written, the copies differ until it is written
    again. Either that had happened before the repair, which then changed nothing, or the block is
    still in use, and changes again a little *later*.
    """
    return sorted(
        number
        for number, content in replaced.items()
        if content != repaired[number] == later[number]
    )
