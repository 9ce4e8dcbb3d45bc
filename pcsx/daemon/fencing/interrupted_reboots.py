"""Powers on nodes whose reboot was interrupted between *off* and *on* by the loss of a member.

For example, n1 (the *executor*) switches n2 off, and crashes before it switches n2 on. The leader
then opens a *case* (a fencing request in the log) with the action `on`, so that any other member
can carry it out. If quorum was lost too, the partition's local DC gives the request directly to its
own `Fencer`, without a case. `switch_on.py` does the same in a two-node cluster.
"""

from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect
from pcsx.daemon.fencing.fencer import POWER_ON_CASE_MAX, FenceDone, Fencer, FenceTarget
from pcsx.daemon.fencing.switch_on import RETRY_MS
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import FenceIntent, Fencing
from pcsx.ring.config import WITNESS
from pcsx.ring.port import Note, Priority, Proposed
from pcsx.ring.quorum import Voters, has_quorum
from pcsx.ring.transport.frames import Boot, Reach
from pcsx.text.released_texts import cluster_author
from pcsx.values import Now, earlier


@dataclass(slots=True)
class _Reboot:
    """A reboot whose executor may not have powered the target on yet."""

    case: Fencing
    until_ms: int
    """When a surviving executor must have powered the target on; see `_is_obsolete`."""
    executor_boot: Boot | None = None
    """The boot of the node that carried out the reboot, once known."""
    is_executor_lost: bool = False
    """Whether that node was lost or has restarted since."""
    is_power_on_requested: bool = False
    """Whether the target is being switched on, or has been."""
    earliest_power_on_ms: int = 0
    """The earliest time at which a node without quorum switches the target on."""


class InterruptedReboots:
    """Finds the nodes that a lost executor left powered off, and has each powered on once."""

    def __init__(self, cluster_state: ClusterState, fencer: Fencer, proposals: Proposals) -> None:
        self._cluster_state = cluster_state
        self._fencer = fencer
        self._proposals = proposals
        self._reboots: dict[int, _Reboot] = {}
        """The last reboot of each node that succeeded, or that was open when quorum was lost."""
        self.deadline_ms: int | None = None
        """When `power_on_targets` must be called again, even if no event arrives."""

    def on_case_closed(self, case: Fencing, now: Now) -> None:
        """Start tracking *case*, which has just been closed, if it is a successful reboot."""
        self._reboots.pop(case.target, None)
        is_old = now.wall.timestamp() > case.ended_s + case.limit_ms / 1000
        if is_old and self._cluster_state.view is None:
            return  # replayed from disk at startup; the target may be off for repair by now
        if (case.action, case.verdict) == ("reboot", "done") and case.executor:
            self._reboots[case.target] = _Reboot(case, now.ms + case.limit_ms)

    def power_on_targets(self, now: Now) -> list[Effect | FenceTarget]:
        """Power on each node that a lost executor left off."""
        state = self._cluster_state
        effects = list[Effect | FenceTarget]()
        self.deadline_ms = None
        if not state.quorum.quorate:
            self._track_open_reboots(now)

        for target, reboot in list(self._reboots.items()):
            if self._is_obsolete(reboot, now):
                del self._reboots[target]
                continue

            self._check_executor_lost(reboot)
            if (
                not reboot.is_executor_lost
                or reboot.is_power_on_requested
                or state.reaches(target) is Reach.UP
            ):
                continue
            if not state.in_charge:
                continue

            if not state.quorum.quorate:
                effects += self._power_on_without_quorum(reboot, now)
            elif state.is_clean_down(target):
                effects += self._propose_power_on(reboot, now)
        return effects

    def _track_open_reboots(self, now: Now) -> None:
        """Track the reboots whose result cannot be committed. Their executor may be running."""
        for case in self._cluster_state.ledger.open_cases():
            tracked_reboot = self._reboots.get(case.target)
            if case.action == "reboot" and (
                tracked_reboot is None or tracked_reboot.case.case != case.case
            ):
                ends_ms = now.ms + case.limit_ms
                self._reboots[case.target] = _Reboot(
                    case, ends_ms, is_executor_lost=True, earliest_power_on_ms=ends_ms
                )

    def _is_obsolete(self, reboot: _Reboot, now: Now) -> bool:
        """Return whether to stop tracking *reboot*.

        It expires at `until_ms`, because a node that is off much later may be off for repair.
        """
        cluster_state = self._cluster_state
        case = reboot.case
        if not case.verdict:
            return cluster_state.quorum.quorate  # the DC assigns the open case again
        is_back = cluster_state.newest_boot(case.target) > case.boot
        # Without quorum no case can be opened in time, so the expiry is suspended.
        awaits_quorum = reboot.is_executor_lost and not cluster_state.quorum.quorate
        is_late = now.ms > reboot.until_ms and not awaits_quorum
        return is_back or is_late or not cluster_state.knows(case.target)

    def _check_executor_lost(self, reboot: _Reboot) -> None:
        """Record whether the executor was lost. A member's boot is known from its status."""
        executor = reboot.case.executor
        node_state = self._cluster_state.node_table.nodes.get(executor)
        if executor not in self._cluster_state.members:
            reboot.is_executor_lost = True
        elif node_state is not None and node_state.present:
            reboot.executor_boot = reboot.executor_boot or node_state.boot
            reboot.is_executor_lost |= node_state.boot != reboot.executor_boot

    def _propose_power_on(self, reboot: _Reboot, now: Now) -> list[Effect]:
        cluster_state = self._cluster_state
        target = reboot.case.target
        name = str(cluster_state.name_of(target))
        if not self._fencer.known.uses_power_devices(name):
            return []  # access to storage is restored only when a node rejoins
        reboot.is_power_on_requested = True
        by = cluster_author(cluster_state.name)
        wall_s = now.wall_s
        limit_ms = self._fencer.limit_ms(name, "on")
        boot = cluster_state.newest_boot(target)
        intent = FenceIntent(target, boot, "on", limit_ms, lost=True, by=by, wall_s=wall_s)
        executor = cluster_state.name_of(reboot.case.executor)
        text = f"powering {name} back on, because {executor} was lost while rebooting {name}"

        def on_proposed(answer: Proposed, _: Now) -> list[Effect]:
            reboot.is_power_on_requested = bool(answer.index)  # 0 if it was refused
            return []

        effects = self._proposals.propose(intent, now, on_proposed)
        return [Note("fencer", text, Priority.NOTICE), *effects]

    # --- without quorum ---------------------------------------------------------------------------

    def _power_on_without_quorum(self, reboot: _Reboot, now: Now) -> list[Note | FenceTarget]:
        """Switch the target on without a case, unless nodes elsewhere may have quorum."""
        cluster_state = self._cluster_state
        target = reboot.case.target
        config = cluster_state.config
        members = cluster_state.members
        is_pair = cluster_state.partner or Voters(config).pair
        if is_pair or target in members or not cluster_state.knows(target):
            return []
        if has_quorum(config, members):
            return []  # only a leader is missing, which will open a case

        absent_nodes = {node.id for node in config.nodes} - {*members, target}
        name = str(cluster_state.name_of(target))
        others_may_have_quorum = has_quorum(config, absent_nodes | {WITNESS})
        if others_may_have_quorum or not self._fencer.known.uses_power_devices(name):
            return []
        if now.ms < reboot.earliest_power_on_ms:
            self.deadline_ms = earlier(self.deadline_ms, reboot.earliest_power_on_ms)
            return []

        reboot.is_power_on_requested = True
        text = (
            f"powering on {name} without quorum, because its reboot might have been interrupted "
            "after the power-off"
        )
        # No log entry numbers this request, so it gets a reserved number that encodes the target's
        # id. `on_power_on_result` decodes it.
        number = POWER_ON_CASE_MAX - target
        order = FenceTarget(number, name, "on", self._fencer.limit_ms(name, "on"))
        return [Note("fencer", text, Priority.NOTICE), order]

    def on_power_on_result(self, done: FenceDone, now: Now) -> list[Note]:
        """Handle the result of a power-on request made without quorum. Retry it after a failure."""
        target = POWER_ON_CASE_MAX - done.case
        if done.ok or (reboot := self._reboots.get(target)) is None:
            return []
        reboot.is_power_on_requested = False
        reboot.earliest_power_on_ms = now.ms + RETRY_MS
        name = self._cluster_state.name_of(target)
        return [Note("fencer", f"{name} could not be powered on: {done.reason}", Priority.WARNING)]
