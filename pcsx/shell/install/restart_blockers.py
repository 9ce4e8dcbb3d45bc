"""Decides whether a node's daemon can restart now without disturbing any service.

The daemon that is asked may be of the previous release.
"""

from collections.abc import Mapping
from typing import NamedTuple

from pcsx.agents.outcome import NOT_RUNNING, OK, plain
from pcsx.cib.evaluate import duration_ms_of
from pcsx.common.readiness_model import MemberFaults
from pcsx.common.status_model import resets_without_quorum
from pcsx.errors import PcsxError
from pcsx.pe.model import Node, Primitive, Role, WorkingSet
from pcsx.pe.probing.reprobes import history_name
from pcsx.pe.read.parameters import params_of
from pcsx.protocol import GetStatus, QuorumInfo, RunAgent
from pcsx.readiness.decoding import NO_FAULTS, decode_facts
from pcsx.shell.agents.runs import run_without_daemon
from pcsx.shell.sources.live import LiveSource
from pcsx.text.listing import listed

RETRY = "pcsx install-unit --restart"
_PROBE_TIMEOUT_MS = 20_000
_STOPPED_CODES = (NOT_RUNNING, 2, 5)
"""The results of a probe that count as stopped; 2 and 5 mean that a file or program is missing."""


class RestartBlocker(NamedTuple):
    """Why the restart is put off, and what to do."""

    why: str
    hint: str
    is_brief: bool = False
    """Whether it is likely to pass in a moment."""
    is_queued: bool = False
    """Whether the restart only waits for that of another node."""


class OnlinePeer(NamedTuple):
    """Another cluster node that is online."""

    name: str
    votes: int
    can_vote: bool = True
    """False if its disk is full or gone, or if its daemon is not responding."""
    reaches_witness: bool = True
    resets_without_quorum: bool = False
    """Whether it must stop its services or be reset when quorum is lost."""


class QuorumOutlook(NamedTuple):
    """The votes during the restart of a cluster node."""

    peers: tuple[OnlinePeer, ...]
    votes: int
    """The votes of the *peers* and of the witness, after this node has left cleanly."""
    needed: int
    witness_votes: int = 0
    """How many of *votes* come from the witness."""
    offline: tuple[str, ...] = ()
    """The voters that are missing now."""
    is_settling: bool = False
    """Whether a node is joining, or is about to get its vote back."""
    waits_for_all: bool = False


def read_outlook(source: LiveSource, me: str) -> QuorumOutlook:
    """Ask the daemon what the votes would be without the cluster node *me*."""
    quorum = source.call(QuorumInfo(lost=(me,), how="stopped"))
    live = source.call(GetStatus())
    facts = decode_facts(live.get("reserve_facts"))
    faults = facts["faults"] if facts else {}
    nodes = {node["name"]: node for node in live["nodes"]}
    present = [node for node in quorum["nodes"] if node["present"]]

    def peer(name: str, votes: int) -> OnlinePeer:
        fault = faults.get(name, MemberFaults(**NO_FAULTS, slow=False))
        node = nodes.get(name)
        is_up = node is not None and node["online"] and node.get("reach") == "up"
        return OnlinePeer(
            name,
            votes,
            can_vote=is_up and not (fault["disk"] or fault["slow"]),
            reaches_witness=not fault["witness"],
            resets_without_quorum=bool(node and resets_without_quorum(node)),
        )

    witness = quorum["witness"]
    offline = [node["name"] for node in quorum["nodes"] if node["votes"] and not node["present"]]
    if witness and not witness["here"]:
        offline.append("the witness")

    is_joining = any(node["pending"] or node["reach"] == "suspect" for node in live["nodes"])
    return QuorumOutlook(
        peers=tuple(peer(node["name"], node["votes"]) for node in present if node["name"] != me),
        votes=quorum["foreseen"]["votes"],
        needed=quorum["foreseen"]["needed_votes"],
        witness_votes=witness["votes"] if witness and witness["here"] else 0,
        offline=tuple(offline),
        is_settling=is_joining or quorum["changing"] or any(node["owed"] for node in present),
        waits_for_all="wait_for_all" in quorum["flags"],
    )


def quorum_blocker(outlook: QuorumOutlook, me: str, *, is_frozen: bool) -> RestartBlocker | None:
    """Return why the cluster needs the vote of *me* now, or None.

    *is_frozen*: maintenance mode keeps all services running, even without quorum.
    """
    voters = [peer for peer in outlook.peers if peer.can_vote]
    unable = [peer.name for peer in outlook.peers if peer.votes and not peer.can_vote]
    votes = outlook.votes - sum(peer.votes for peer in outlook.peers if not peer.can_vote)
    # The witness only lends its vote to a node that can reach it.
    if outlook.witness_votes and not any(peer.reaches_witness for peer in voters):
        votes -= outlook.witness_votes
        unable.append("the witness")

    if voters and votes >= outlook.needed:
        return None

    # No leader would admit the new daemon, so it would wait for the missing voters.
    if outlook.waits_for_all and outlook.offline:
        return RestartBlocker(
            f"quorum would not return without {listed(outlook.offline)} (wait_for_all)",
            f"When all voters are online, run: {RETRY}",
        )

    # Maintenance mode protects the services, but only once the watchdogs are paused.
    can_freeze = not any(peer.resets_without_quorum for peer in outlook.peers)
    if not outlook.peers or (is_frozen and can_freeze):
        return None

    why = f"{listed([peer.name for peer in outlook.peers])} would lose quorum without {me}"
    with_maintenance = f"pcsx maintenance on; {RETRY}; pcsx maintenance off"
    if missing := [*outlook.offline, *unable]:
        why += f" while {listed(missing)} cannot vote"
        hint = f"When {listed(missing)} can vote again, run: {RETRY}"
        if can_freeze:
            hint += f"\nTo restart now, first protect all services: {with_maintenance}"
    elif can_freeze:
        hint = f"Protect all services during the restart: {with_maintenance}"
    else:
        hint = f"Give the other nodes enough votes (pcsx quorum status), and then run: {RETRY}"
    return RestartBlocker(why, hint, is_brief=outlook.is_settling)


def remote_blocker(work: WorkingSet, me: str) -> RestartBlocker | None:
    """Return which remote or guest nodes would stop their services without *me*, or None.

    Without fencing, they do that a few seconds after they lose contact with a quorum. Another
    member takes over the connection of a remote node in time, but not that of a guest.
    """
    if work.options.fencing_enabled:
        return None

    # In maintenance mode, or without another member, nobody would take over a connection.
    members = [node.name for node in work.nodes if node.online and node.connection is None]
    is_replaceable = members != [me] and not work.options.maintenance_mode

    names = [
        node.name
        for node in work.nodes
        if node.connection is not None and not node.is_bundle and node.running
        if any(host.name == me for host in node.connection.active)
        if node.is_guest or not is_replaceable
    ]
    if not names:
        return None

    words = " ".join(names)
    return RestartBlocker(
        f"without fencing, the services on {listed(names)} would stop during the restart",
        f"Move them first: pcsx node drain {words}; {RETRY}; pcsx node unstandby {words}",
    )


def maintenance_blocker(source: LiveSource, work: WorkingSet, me: str) -> RestartBlocker | None:
    """Return which services were stopped or demoted by hand in the maintenance of *me*, or None.

    Only their operation history binds them to this node, and the new daemon's probes replace it.
    They would start elsewhere, and run twice once the administrator starts them here again.
    """
    node = work.node_of(me)
    if node is None or not node.in_maintenance:
        return None

    services = [rsc for rsc in node.running if not (rsc.is_fence_device or rsc.is_connection)]
    end_maintenance = f"end the maintenance (pcsx node unmaintenance {me}), and then run: {RETRY}"
    try:
        names = [history_name(rsc) for rsc in services if _was_stopped(source, work, rsc, node)]
    except PcsxError as error:
        why = f"{me} is in maintenance, and its resources cannot be probed ({error})"
        return RestartBlocker(why, f"Fix that or {end_maintenance}")

    if not names:
        return None
    return RestartBlocker(
        f"another node would take over {listed(names)}, found stopped or demoted on {me} during "
        "its maintenance",
        f"Start or promote {listed(names)} on {me} again or {end_maintenance}",
    )


def _was_stopped(source: LiveSource, work: WorkingSet, rsc: Primitive, node: Node) -> bool:
    """Probe *rsc*, which nothing monitors in maintenance; return whether it has lost its role."""
    timeouts = (duration_ms_of(op.timeout) for op in rsc.ops if op.name == "monitor" and op.timeout)
    timeout_ms = max(timeouts, default=0) or _PROBE_TIMEOUT_MS

    probe = RunAgent(
        agent=":".join(filter(None, rsc.agent)),
        task="monitor",
        resource=history_name(rsc),
        params=tuple(sorted(params_of(work, rsc, node).items())),
        meta=tuple(sorted(rsc.meta.items())),
        timeout_ms=timeout_ms,
        node=node.name,
    )

    if node.connection is None:
        rc = plain(source.call(probe, timeout_s=timeout_ms / 1000 + 30)["rc"])
    else:  # the cluster runs no agent at the request of a remote node
        rc = plain(run_without_daemon(probe)["rc"])
    return rc in _STOPPED_CODES or (rc == OK and rsc.role is Role.PROMOTED)


def turn_blocker(deadlines: Mapping[str, int], me: str, now_s: float) -> RestartBlocker | None:
    """Return which other node is restarting, by the *deadlines* of all restarts, or None."""
    for name, until_s in sorted(deadlines.items()):
        if name != me and now_s <= until_s:
            hint = f"When {name} is online again, run: {RETRY}"
            why = f"{name} is restarting its daemon"
            return RestartBlocker(why, hint, is_brief=True, is_queued=True)
    return None
