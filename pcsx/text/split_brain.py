"""The split-brain warning that must accompany every suggestion of `force-new`.

A node without quorum cannot know whether another partition has quorum. That partition may even
consist of nodes that it has never heard of. Every text that suggests the command is therefore built
here.
"""

from collections.abc import Iterable
from typing import Final

SPLIT_BRAIN_WARNING: Final = (
    "Other nodes, including any that joined while this one was offline, may still have quorum. In "
    "that case, force-new would cause services to run twice (split brain)"
)


def force_new_advice(lost: Iterable[str]) -> str:
    """Return the warning, the precondition and the command, without a final full stop."""
    return (
        f"{SPLIT_BRAIN_WARNING}. Only after you have verified that this cluster is not running on "
        f"any other machine, run `pcsx cluster force-new --accept-loss {' '.join(lost)} --yes`"
    )
