"""Recovery after the loss of most voters: force a new one-node cluster, and rejoin it.

The survivor keeps its log, records the other nodes as manually fenced, and becomes the only voter.
The log gets a new *lineage* (its id), so that a node which returns with the old one is rejected
until it runs `pcsx cluster rejoin`.
"""

from collections.abc import Iterator

from pcsx.daemon.effects import Effect
from pcsx.daemon.joining.announcements import CONSIDERED_RUNNING_MS
from pcsx.daemon.requests.context import RequestContext
from pcsx.daemon.state.ledger import FencedAlone
from pcsx.errors import Failed, Finding, Refused
from pcsx.protocol import ClusterForceNew, ClusterRejoin
from pcsx.ring.config import LINEAGE_BYTES, next_lineage
from pcsx.ring.port import Proposed
from pcsx.ring.transport.frames import Reach
from pcsx.text.released_texts import MANUAL_DEVICE
from pcsx.text.split_brain import force_new_advice
from pcsx.values import Now


def force_new(context: RequestContext, request: ClusterForceNew, now: Now) -> list[Effect]:
    """Force a new cluster that consists of this node alone.

    The administrator must confirm that every other node is off. A node that kept running could have
    quorum too, and both sides would start the same resources.
    """
    member = context.member
    cluster_state = member.cluster_state
    newest = member.ring.log.voters.newest  # may be uncommitted, unlike `cluster_state.config`
    if cluster_state.quorum.quorate:
        hint = "To remove a node that is permanently lost, run: pcsx cluster node remove NODE"
        raise Failed("this partition has quorum, so force-new is not needed", hint)
    # This includes nodes whose removal has begun but was not committed.
    others = {str(node.name): node for node in cluster_state.config.nodes if node.id != member.me}
    findings = [
        Finding.error("no-such-node", name, f"node {name} does not exist, or is the local node")
        for name in request.lost
        if name not in others
    ]
    for name, node in others.items():
        if node.id in cluster_state.members or cluster_state.reaches(node.id) is Reach.UP:
            text = f"{name} is up, and is sending heartbeats to this node"
            hint = (
                f"Stop it first with pcsx cluster stop {name}. It can then join with pcsx cluster "
                "rejoin."
            )
            findings.append(Finding.error("is-up", name, text, hint=hint))
        elif name not in request.lost:
            text = f"{name} has not been confirmed as powered off"
            hint = f"{force_new_advice(others)}."
            findings.append(Finding.error("not-answered-for", name, text, hint=hint))
    findings += _running_peers(context, now)
    if findings:
        raise Refused(findings)
    wall_s = now.wall_s
    confirmations = tuple(
        FencedAlone(
            target=node.id,
            boot=max(node.boot, cluster_state.newest_boot(node.id)),
            action="off",
            device=MANUAL_DEVICE,
            executor=0,
            took_ms=0,
            by=context.user,
            began_s=wall_s,
            ended_s=wall_s,
        )
        for node in others.values()
        if newest.has(node.id)
    )
    lineage = next_lineage(newest.lineage, context.life_cycle.own.entropy(LINEAGE_BYTES))

    def on_proposed(proposed: Proposed, _: Now) -> list[Effect]:
        if not proposed.is_committed:
            return list(context.fail(Failed(f"force-new failed: {proposed.refusal}")))
        return list(context.ok({"lineage": f"{lineage:016x}", "lost": list(others)}))

    return list(member.proposals.force_new(lineage, confirmations, context.user, now, on_proposed))


def _running_peers(context: RequestContext, now: Now) -> Iterator[Finding]:
    """Yield an error for each node that sends no heartbeats, but keeps connecting over TCP."""
    state = context.member.cluster_state
    ids = {node.key: node.id for node in state.config.nodes}
    for key, (address, at_ms) in context.life_cycle.announced.running_peers(now).items():
        id = ids.get(key, 0)  # 0: this node's configuration does not list it
        if id in state.members or at_ms <= state.lost_ms.get(id, 0):
            continue  # it has been a member since that connection
        name = state.name_of(id) if id else "a node that joined while this one was offline"
        text = f"{name} is running at {address.host}, and might have quorum"
        hint = (
            "Open the cluster's UDP port between the two nodes, and this node will join "
            "automatically. If you have just powered that node off, try again in "
            f"{CONSIDERED_RUNNING_MS // 1000} s."
        )
        yield Finding.error("is-up", name, text, hint=hint)


def rejoin(context: RequestContext, request: ClusterRejoin, now: Now) -> list[Effect]:
    """Rejoin a cluster that `force-new` has restarted without this node."""
    return context.node.formation.rejoin(request, context.answer, now)
