"""The liveness invariants L1 to L5 and L7: what must happen, and how soon, after the faults end.

Time counts from the last moment at which anything was done to a machine or to the network: a power
switch that was told to act before peace may act after it. Nobody is waited for whom damping holds
out, and a node whose key opens nothing has the time to ask for the one in use.
"""

from typing import Final

from pcsx.daemon.joining.key_recovery import ISOLATION_DELAY_MS
from pcsx.daemon.state.node_states import LOG
from tests.sim.cluster_faults import RESTART_MAX_MS
from tests.sim.gray_failures import awaits_fencing
lazy from pcsx.daemon.member.member import Member
lazy from tests.sim.cluster import Cluster

VIEW_MS: Final = 2_000
"""L1: one view within the failure timeout plus this time."""
LEADER_MS: Final = 3_000
"""L2: a leader within this further time."""
EQUAL_MS: Final = 5_000
"""L3: the same CIB on all nodes within this further time."""
PLACED_MS: Final = 20_000
"""L4: all placed so much later. It takes an agent that hangs so long to run out of its time, and
the DC so long to give up on a node that nobody has seen; all else is done in seconds.
"""
FENCING_MS: Final = 60_000
"""How much longer where the agent that fences may hang: so long is it waited for."""
FOR_EVER_MS: Final = 600_000
"""The longest time for which a node may be held out of the view."""
PATIENCE: Final = 3
"""The limits assume an idle cluster, but here earlier operations may still be finishing.

Of a hundred seeds the slowest took three quarters of its limit; this finds what never ends.
"""
VIEWS_MAX: Final = 20
"""L7: the most views that one node may go through before all nodes have merged."""
KEY_MS: Final = ISOLATION_DELAY_MS + 5_000
"""How long a node needs that asks for the cluster's key over TCP, one node after the other."""


class Liveness:
    """Polls a cluster without faults, and fails if an invariant's time limit is exceeded."""

    def __init__(self, cluster: Cluster, *, fencing_hung: bool = False, extra_ms: int = 0) -> None:
        """Start checking. With *fencing_hung*, an earlier fence agent may still be hanging."""
        self.cluster = cluster
        self._fencing_hung = fencing_hung
        self._extra_ms = extra_ms
        """How much longer L4 may take."""
        self._since_ms = self._began_ms = cluster.now_ms
        self._disturbances = cluster.disturbances
        self._views: dict[int, set[object]] = {}
        self.took_ms: dict[str, int] = {}
        """The longest time that each invariant took to hold."""

    def look(self) -> None:
        """Check the present state of the cluster."""
        cluster = self.cluster
        members = [m.node.member for m in cluster.members() if m.node is not None]
        known = [member for member in members if member is not None]
        if cluster.disturbances != self._disturbances or len(known) < len(members):
            self._disturbances = cluster.disturbances
            self._since_ms = cluster.now_ms
            self._views.clear()
        if any(member.shutdown.verdict for member in known):
            self._since_ms = cluster.now_ms  # it begins anew once slow agents have stopped all
        if not members and cluster.now_ms <= self._began_ms + RESTART_MAX_MS:
            self._since_ms = cluster.now_ms  # the operator has stopped all daemons, and starts them
        if self._fencing_hung and any(awaits_fencing(m, cluster) for m in known):
            self._since_ms = cluster.now_ms
        stood = [m.stood_until_ms for m in cluster.members()]
        kept_out = [self._kept_out_until(member) for member in known]
        self._since_ms = max([self._since_ms, *stood, *kept_out])
        for member in known:
            views = self._views.setdefault(member.me, set())
            views.add(member.cluster_state.view)
            if len(views) > VIEWS_MAX:
                cluster.judge.fail("L7 no flapping", f"n{member.me}: {len(views)} views")
        limit_ms = cluster.config.timers.down_ms + VIEW_MS
        if len({member.keys.rotation.keys for member in known}) > 1:
            limit_ms += KEY_MS
        elif any(machine.host for machine in cluster.members()):
            limit_ms += KEY_MS  # it asks for its new address in the same way
        self._judge("L1 one view", _in_one_view(known), limit_ms)
        untold = [reason for member in known if (reason := _unexplained(member, cluster))]
        self._judge(f"L5 what holds a node up is seen: {untold}", not untold, limit_ms)
        led = {(m.cluster_state.term, m.cluster_state.leader) for m in known}
        limit_ms += LEADER_MS
        self._judge("L2 a leader", len(led) == 1 and bool(known[0].cluster_state.leader), limit_ms)
        equal = len({member.ledger.replica.cib.digest for member in known}) == 1
        self._judge("L3 equal documents", equal, limit_ms + EQUAL_MS)

    def placed(self, *, well: bool, why: str = "") -> None:
        """Check L4: everything that should run is running, and the scheduler plans nothing more."""
        limit_ms = self.cluster.config.timers.down_ms + VIEW_MS + LEADER_MS + EQUAL_MS + PLACED_MS
        if self._fencing_hung:
            limit_ms += FENCING_MS
        took_ms = self.cluster.now_ms - self._since_ms
        whole_ms = self.cluster.now_ms - self._began_ms
        if not well and (took_ms > limit_ms + self._extra_ms or whole_ms > FOR_EVER_MS):
            text = f"{why or 'not so'}, {took_ms} ms after the last fault"
            self.cluster.judge.fail("L4 all that should run does", text)

    def stays(self) -> bool:
        """Let *down* pass twice, and judge that the view that there was in between stays.

        What the last fault did to anybody is seen after the first. Returns whether there was none
        meanwhile: else nothing is said, and all may have to settle again.
        """
        down_ms = self.cluster.config.timers.down_ms
        disturbances = self.cluster.disturbances
        self.cluster.run(max(0, self._since_ms + down_ms - self.cluster.now_ms))
        before = self._standing()
        has_leader = all(leader for _, _, leader in before)
        if not has_leader and self.cluster.now_ms < self._since_ms + down_ms + VIEW_MS + LEADER_MS:
            return False  # L2 allows the election more time
        self.cluster.run(down_ms)
        after = self._standing()
        if self.cluster.disturbances != disturbances:
            return False
        if after != before:
            self.cluster.judge.fail("L7 what is reached stays", f"{before}, then {after}")
        return True

    def _kept_out_until(self, member: Member) -> int:
        """Return when the last wait ends that *member* imposes on nodes outside of its view.

        It may have ended since the last look.
        """
        peers = member.ring.views.peers
        clock = self.cluster.machine_of(member.me).clock
        waits = [record.until_ms for record in peers.damping._records.values()]
        waits += [until_ms for until_ms, _ in peers._invite_again.values()]
        return max((clock.when(until_ms) for until_ms in waits if until_ms is not None), default=0)

    def _standing(self) -> list[tuple[object, int, int]]:
        members = [m.node.member for m in self.cluster.members() if m.node is not None]
        scenes = [member.cluster_state for member in members if member is not None]
        return [
            (cluster_state.view, cluster_state.term, cluster_state.leader)
            for cluster_state in scenes
        ]

    def _judge(self, invariant: str, holds: bool, limit_ms: int) -> None:
        took_ms = self.cluster.now_ms - self._since_ms
        if holds:
            return
        self.took_ms[invariant] = max(self.took_ms.get(invariant, 0), took_ms)
        if took_ms > PATIENCE * limit_ms:
            self.cluster.judge.fail(invariant, f"not {took_ms} ms after the last fault")


def _unexplained(member: Member, cluster: Cluster) -> str:
    """Return what keeps *member* from counting that its status does not name, or nothing."""
    machine = cluster.machine_of(member.me)
    if member.cluster_state.view is None:
        return ""
    now = machine.clock.now(cluster.now_ms)
    if member.ring.log.status(now).role == "amnesiac" and not member.local.attributes.get(LOG):
        return "it lost its log, and does not say so"
    quorum = member.cluster_state.quorum
    if not quorum.quorate and not quorum.reason:
        return "it has no quorum, and does not say why"
    if member.ring.log.blocked and not quorum.quorate and "wait" not in quorum.reason:
        return f"it waits for all, and says {quorum.reason}"
    return ""


def _in_one_view(known: list[Member]) -> bool:
    ids = sorted(member.me for member in known)
    views = {member.cluster_state.view for member in known}
    return len(views) == 1 and list(known[0].cluster_state.members) == ids
