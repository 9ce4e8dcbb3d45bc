"""Forcing a new cluster (`force-new`): the warning that goes with it, and who must rejoin after it.

A node without quorum cannot know whether another part of the cluster has quorum. That part may even
consist of nodes that it has never heard of. So every text that suggests the command is built here.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from pcsx.ring.config import RingConfig
from pcsx.ring.log.reconfiguration import MUST_REJOIN, numbers_of

SPLIT_BRAIN_WARNING: Final = (
    "Another part of the cluster may still have quorum, including nodes that joined while this one "
    "was offline, and force-new would then run services twice (split brain)"
)


def force_new_command(lost: Iterable[str]) -> str:
    """Return the command that continues without the nodes *lost*."""
    return f"pcsx cluster force-new --accept-loss {' '.join(lost)} --yes"


def force_new_advice(lost: Iterable[str]) -> str:
    """Return the warning, the precondition and the command, without a final full stop."""
    return (
        f"{SPLIT_BRAIN_WARNING}. Only after you have verified that no other machine runs this "
        f"cluster, run `{force_new_command(lost)}`"
    )


def must_rejoin(config: RingConfig, node: int) -> bool:
    """Return whether `force-new` left *node* out, and it has not rejoined since."""
    last_old_boot = numbers_of(config, MUST_REJOIN).get(node)
    return last_old_boot is not None and config.node(node).boot <= last_old_boot
