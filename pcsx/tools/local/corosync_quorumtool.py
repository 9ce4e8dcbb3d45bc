"""`corosync-quorumtool`, for the Ansible roles and exporters that parse its output."""

from collections.abc import Container
from datetime import datetime
from typing import Final

from pcsx.corosync.facts import ClusterFacts
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.exits import OK
from pcsx.tools.local.ring_facts import ring_facts
from pcsx.tools.port import ToolResult, shown

NOT_QUORATE: Final = 2
_FLAGS: Final = {
    "wait_for_all": "WaitForAll",
    "last_man_standing": "LastManStanding",
    "auto_tie_breaker": "AutoTieBreaker",
    "allow_downscale": "AllowDownscale",
}


def corosync_quorumtool(call: ToolCall) -> ToolResult:
    """Print the quorum state, or with -l the members; the exit status is 2 without quorum."""
    facts, _ = ring_facts()
    is_good = facts.quorate or "list" in call.options
    return shown([state_text(facts, call.options)], status=OK if is_good else NOT_QUORATE)


def state_now(*options: str) -> str:
    """Return the text that `corosync-quorumtool` prints with these *options*."""
    return state_text(ring_facts()[0], options)


def state_text(facts: ClusterFacts, options: Container[str]) -> str:
    """Return the quorum state and the members; with the option `list`, only the members."""
    members = members_text(facts, options)
    if "list" in options:
        return members
    return f"{quorum_text(facts, datetime.now().astimezone().ctime())}\n{members}"


def quorum_text(facts: ClusterFacts, date: str) -> str:
    """Return the text above the list of members."""
    is_two_node = "two_node" in facts.flags
    flags = ["2Node"] if is_two_node else []
    flags += ["Quorate"] if facts.quorate else []
    flags += [word for name, word in _FLAGS.items() if name in facts.flags]
    flags += ["Qdevice"] if facts.witness else []
    blocked = " " if facts.quorate else "Activity blocked"
    return f"""\
Quorum information
------------------
Date:             {date}
Quorum provider:  corosync_votequorum
Nodes:            {len(facts.members)}
Node ID:          {facts.me}
Ring ID:          {facts.coordinator:x}.{facts.epoch:x}
Quorate:          {"Yes" if facts.quorate else "No"}

Votequorum information
----------------------
Expected votes:   {facts.expected}
Highest expected: {facts.expected}
Total votes:      {facts.votes}
Quorum:           {1 if is_two_node else facts.needed} {blocked}
Flags:            {"".join(f"{flag} " for flag in flags)}"""


def members_text(facts: ClusterFacts, options: Container[str]) -> str:
    """Return the list of members in the form that *options* ask for."""
    with_device = facts.witness or "parsable" in options
    lines = ["", "Membership information", "----------------------"]
    lines.append(f"    Nodeid      Votes {'   Qdevice ' if with_device else ''}Name")
    for node in facts.nodes:
        if node.id in facts.members:
            names = node.addresses if "address" in options else (node.name,)
            shown = ", ".join(names if "all" in options else names[:1])
            device = f"{'A,V,NMW' if facts.witness else 'NR':>10} " if with_device else ""
            local = " (local)" if node.id == facts.me else ""
            lines.append(f"{node.id:>10} {node.votes:>10} {device}{shown}{local}")
    return "\n".join(lines)


PROGRAM: Final = Program(
    corosync_quorumtool,
    "status|s list|l parsable|p address|i all|a order|o= version|V",
    {
        "v= n= e=": "use pcsx quorum expected-votes COUNT",
        "m": "to follow changes, use pcsx status --watch",
        "H": "node IDs are always printed in decimal",
        "f": "use pcsx quorum witness remove",
    },
)
