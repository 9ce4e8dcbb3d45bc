"""Keeps a shortened failure timeout from shortening the waits for nodes that have missed it.

A node that is cut off keeps quorum, and so its services, according to the timeout that it knows.
The entry that shortens the timeout therefore records the former one, and all waits for other nodes
use that (`RingConfig.longest_down_ms`). The leader removes the record once it can no longer matter.
"""

from dataclasses import replace

from pcsx.ring.config import FORMER_TIMEOUT, RingConfig
from pcsx.ring.log.state import Leading, RaftState
from pcsx.ring.quorum import longest_keep_ms, option
from pcsx.values import Now


def without_former_timeout(config: RingConfig) -> RingConfig:
    options = tuple(pair for pair in config.options if pair[0] != FORMER_TIMEOUT)
    return replace(config, options=options)


def with_former_timeout(new: RingConfig, current: RingConfig) -> RingConfig:
    """Return *new* with the longest timeout of *current* recorded, if that exceeds its own."""
    new = without_former_timeout(new)
    if current.longest_down_ms <= new.timers.down_ms:
        return new
    former = (FORMER_TIMEOUT, f"{current.longest_down_ms}ms")
    return replace(new, options=tuple(sorted((*new.options, former))))


def track_former_timeout(state: RaftState, leading: Leading, now: Now) -> bool:
    """Note since when all nodes have the new timeout; return whether the former one has expired."""
    config = state.voters.newest
    index = state.entries.voters_index
    if option(config, FORMER_TIMEOUT) is None or state.is_changing or not leading.noop_committed:
        return False
    # A node without the entry on its disk uses the former timeout, also after a restart. One that
    # has left the view may still be stopping its services, so its wait must not shrink.
    others = (node.id for node in config.nodes if node.id != state.me)
    if not all(id in state.members and leading.progress[id].match >= index for id in others):
        leading.replicated_config = (0, 0)
        return False
    if leading.replicated_config[0] != index:
        leading.replicated_config = (index, now.ms)
    # Leases and quorum from before the change last as long as they were granted. The 1 % is for
    # clock drift.
    return now.ms - leading.replicated_config[1] > longest_keep_ms(config) * 1.01
