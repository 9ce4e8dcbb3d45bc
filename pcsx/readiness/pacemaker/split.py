"""Predict what Corosync and Pacemaker would do if the nodes lost contact, but kept running.

Usually at most one side has quorum, and fences the other. Both sides act with `two_node`, and with
`no-quorum-policy=ignore`. Only a delay then keeps them from fencing each other.
"""

from collections.abc import Sequence
from typing import Final

from pcsx.cib.nodes.fence_delays import delay_base_ms, delay_max_ms, fixed_delay_ms
from pcsx.cib.properties.cluster_options import QuorumPolicy
from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import Problem, new_problem
from pcsx.pe.model import WorkingSet
from pcsx.readiness.pacemaker.fencing import PacemakerFencing
from pcsx.readiness.pacemaker.quorum import CorosyncVotes

_RESERVATION_AGENTS: Final = ("fence_scsi", "fence_mpath")
"""The disk serialises these agents' commands, so only one of two nodes can succeed."""
_HEAD_START_MS: Final = 1000
"""A smaller difference between two delays does not decide a race."""
_REQUIRE_QUORUM: Final = "pcsx property set no-quorum-policy=stop"


def find_split_problem(
    work: WorkingSet,
    members: Sequence[str],
    votes: CorosyncVotes,
    fencing: PacemakerFencing,
    *,
    are_votes_assumed: bool,
) -> Problem | None:
    """Return the harm that a split between the *members* would do, if any."""
    ignores_quorum = work.options.no_quorum_policy is QuorumPolicy.IGNORE
    if len(members) < 2 or not (ignores_quorum or votes.is_two_node):
        return None

    opening = "If the network splits"
    if are_votes_assumed and not ignores_quorum:
        opening += " and there is no quorum device"

    if not work.options.fencing_enabled:
        text = f"{opening}, both sides run the services (split brain), because fencing is off."
        # The status already says how to set up fencing.
        return new_problem(kinds.SPLIT_BRAIN, text, nodes=members, commands="pcsx stonith config")

    # sbd resets a node that has lost quorum, unless Pacemaker ignores that loss.
    if ignores_quorum and fencing.is_diskless_sbd and not fencing.devices:
        text = (
            f"{opening}, both sides run the services (split brain), because sbd resets neither "
            "side with no-quorum-policy=ignore."
        )
        return new_problem(kinds.SPLIT_BRAIN, text, nodes=members, commands=_REQUIRE_QUORUM)

    if len(members) > 2:
        text = (
            f"{opening}, both sides fence each other, because no-quorum-policy=ignore lets even a "
            "single node act."
        )
        return new_problem(kinds.FENCE_RACE, text, nodes=members, commands=_REQUIRE_QUORUM)

    if device := _find_racing_device(work, members, fencing):
        text = (
            f"{opening}, {members[0]} and {members[1]} can fence each other at the same time "
            "(a fence race), because no delay lets one of them win."
        )
        command = f"pcsx stonith update {device} pcmk_delay_max=15"
        return new_problem(kinds.FENCE_RACE, text, nodes=members, commands=command)
    return None


def _find_racing_device(work: WorkingSet, pair: Sequence[str], fencing: PacemakerFencing) -> str:
    """Return a device that needs a delay so that the *pair* do not fence each other, or ""."""
    first, second = pair
    levels = {
        first: fencing.first_level(first, [second]),
        second: fencing.first_level(second, [first]),
    }

    # A node that cannot be fenced wins, and is reported for that.
    if not all(levels.values()):
        return ""
    if any(level[0].agent in _RESERVATION_AGENTS for level in levels.values()):
        return ""

    delays_ms = {}
    for target, level in levels.items():
        if any(delay_max_ms(device, target) > delay_base_ms(device, target) for device in level):
            return ""
        delays_ms[target] = sum(fixed_delay_ms(device, target) for device in level)

    # priority-fencing-delay protects the node whose resources have the higher priority, if one has.
    priorities = {node.name: node.priority for node in work.nodes}
    if priorities[first] != priorities[second]:
        delays_ms[max(pair, key=priorities.__getitem__)] += work.options.priority_fencing_delay_ms

    if abs(delays_ms[first] - delays_ms[second]) >= _HEAD_START_MS:
        return ""
    return levels[first][0].id


def loses_quorum_in_even_split(work: WorkingSet, votes: CorosyncVotes, online: int) -> bool:
    """Return whether a split of the *online* members into two halves leaves neither with quorum."""
    has_arbiter = votes.device_votes or votes.tie_breakers or len({*votes.votes.values()}) > 1
    needs_quorum = work.options.no_quorum_policy is not QuorumPolicy.IGNORE
    return needs_quorum and online > 2 and online % 2 == 0 and not has_arbiter
