"""Ends all faults and takes back all commands, after which every service must run again.

The operator does only what the manual asks for. In particular, failures are cleaned up only if an
agent was made to fail, because a cleanup would also release a service that is held by mistake.
"""

from functools import partial
from typing import Final

from lxml import etree

from pcsx.daemon.controller.held_actions import held_resources_of
from pcsx.daemon.state import left_running
from pcsx.protocol import Cleanup, ConfirmFence, ConfirmStopped, TicketSet
from tests.sim import cluster_faults, gray_failures, roles
from tests.sim.administrators import administrators_of
from tests.sim.cluster import NEW
from tests.sim.cluster_faults import Scene
from tests.sim.faults import Faults
from tests.sim.liveness import Liveness
from tests.sim.machine import Machine
from tests.sim.swarm.set_up import TICKET
from tests.sim.swarm.traits import Trait

TIDY_MS: Final = 8000
LOOK_MS: Final = 200
UNFENCEABLE_MS: Final = 30_000
"""How long the operator waits for a remote node without a fence device to be reconnected."""
STAYS_EVERY: Final = 10
"""One in so many seeds is watched for a while after it has recovered."""
_HOLDS: Final = etree.XPath(
    "configuration//nvpair[(@name='standby' and @value!='off') or @name='maintenance'"
    " or (@name='maintenance-mode' and @value!='false') or @name='is-managed'"
    " or @name='target-role'] | configuration/constraints/*[starts-with(@id, 'cli-')]"
)
_TICKET_EVENTS: Final = {"ticket-standby", "ticket-revoke", "expire-ticket"}
_FENCING_FAULTS: Final = {
    "break-device",
    "disable-device",
    "fence_fails",
    "fence_hangs",
    "fail-guest-stop",  # a guest node is fenced by stopping its machine
}
_GRANTED: Final = (("granted", "true"), ("standby", "false"), ("expires", "2100000000"))


class Recovery:
    """The end of one run."""

    def __init__(self, scene: Scene, traits: list[Trait]) -> None:
        self._scene = scene
        self._cluster = scene.cluster
        self._traits = traits
        self._names = {trait.name for trait in traits}
        self._is_release_due = False
        self._began_ms = scene.cluster.now_ms

    def run(self) -> None:
        """End the faults, and let time pass until all is well."""
        self._end_faults()
        self._tidy()
        liveness = Liveness(
            self._cluster,
            fencing_hung="fence_hangs" in self._names,
            extra_ms=max(trait.recovery_ms for trait in self._traits),
        )
        is_watched = self._scene.seed % STAYS_EVERY == 0
        while not self._is_over() or (is_watched and not (liveness.stays() and self._is_over())):
            if self._scene.is_lost:
                return
            self._cluster.run(LOOK_MS)
            self._tidy_once_quorate()
            liveness.look()
            shortfall = self._shortfall()
            liveness.placed(well=not shortfall, why=shortfall)

    def _end_faults(self) -> None:
        scene = self._scene
        cluster = self._cluster
        scene.note("all faults end")
        scene.over = True
        cluster.upgrading = None
        cluster.partition()
        cluster.faults = Faults()
        cluster.spawn_hooks.clear()
        cluster.hung_workers.clear()
        cluster.switch.dead.clear()
        cluster.watchdogs.repair()
        cluster.scripted_agents.failing.clear()
        cluster.delays_ms.clear()
        if cluster.witness is not None:
            cluster.witness.cut_off.clear()
        if self._names & {"stop-node", "stop-cluster", "remove-node"}:
            administrators_of(scene)
        if scene.administrators is not None:  # whoever was removed joins again
            scene.ids = [machine.id for machine in cluster.ring_machines()]
            scene.removed.clear()
            for machine in cluster.machines.values():
                machine.clock.set_right(cluster.now_ms)
        for machine in cluster.machines.values():
            cluster.resume(machine)
            machine.disk.failing = ""
            machine.disk.slow_ms = 0
            machine.spawn_fails_until_ms = 0
            if machine.is_up and (machine.features != NEW or machine.disk.failed):
                cluster.kill(machine.id)
            machine.features = NEW
            scene.revive(machine)

    def _tidy(self) -> None:
        """Have an operator put everything in order, again and again until all is well."""
        scene = self._scene
        cluster = self._cluster
        if scene.administrators is not None:
            scene.administrators.tidy()
        self._is_release_due = True
        self._tidy_once_quorate()
        for id in scene.removed:  # a fencing that was under way may have booted it again
            if cluster.machines[id].powered:
                cluster.power_off(id)
        if any(trait.needs_power_on for trait in self._traits):
            for id in scene.ids:
                cluster.power_on(id)
        for machine in scene.remotes:
            if machine.powered:  # its daemon may have taken until now to stop
                scene.revive(machine)
        cluster_faults.power_on_standbys(scene)
        gray_failures.confirm_moved_node(scene)
        cluster_faults.begin_anew(scene)
        cluster.at(TIDY_MS, self._tidy)

    def _tidy_once_quorate(self) -> None:
        """Take back what keeps services from running, as soon as a node can commit that."""
        cluster = self._cluster
        if not self._is_release_due or not cluster.quorate():
            return
        self._is_release_due = False
        machine = self._scene.chance.choice(cluster.quorate())
        if _HOLDS(machine.member.ledger.replica.cib.tree):
            cluster.commit(machine.id, _remove_holds)
        if self._names & _TICKET_EVENTS:
            cluster.ask(machine.id, TicketSet(TICKET, _GRANTED))
        self._confirm_deleted_nodes(machine)
        self._confirm_unfenceable_remotes(machine)
        self._confirm_left_services(machine)
        if any(trait.needs_cleanup for trait in self._traits):
            roles.stop_deleted_spare_by_hand(cluster)
            cluster.ask(machine.id, Cleanup())

    def _confirm_deleted_nodes(self, member: Machine) -> None:
        """Do what the status asks for if a remote node was deleted and could not be fenced."""
        if not self._names & _FENCING_FAULTS:
            return
        holds = held_resources_of(member.member.cluster_state)
        deleted = {hold["node"] for hold in holds if not hold["connection"]}
        for machine in self._scene.remotes:
            if machine.name in deleted:
                self._cluster.switch_off(machine)
                self._cluster.ask(member.id, ConfirmFence(machine.name))

    def _confirm_unfenceable_remotes(self, member: Machine) -> None:
        """Do what the manual asks for if only watchdogs fence, and a remote node stays lost."""
        cluster = self._cluster
        is_overdue = cluster.now_ms >= self._began_ms + UNFENCEABLE_MS
        if "watchdog-fencing" not in self._names or not is_overdue:
            return

        state = member.member.cluster_state
        failed = {
            case.target for case in state.ledger.fencings.values() if case.verdict == "failed"
        }
        for machine in self._scene.remotes:
            if machine.node_id in failed and machine.powered and not cluster.online(machine.name):
                cluster.power_off(machine.id)
                cluster.ask(member.id, ConfirmFence(machine.name))
                cluster.at(TIDY_MS // 2, partial(cluster.power_on, machine.id))

    def _confirm_left_services(self, member: Machine) -> None:
        """Do what the status asks for if a removed node is not known to have stopped its services.

        It has left them running, or has come back after `--force` had confirmed it to be off.
        """
        state = member.member.cluster_state
        records = left_running.read(state.ledger.tickets)
        boots = state.ledger.boots
        returned = [id for id, boot in boots.over.items() if boots.newest(id) > boot]
        names = {state.last_name_of(id) for id in (*returned, *(record.node for record in records))}
        for hold in held_resources_of(state):
            resource, node = hold["resource"], hold["node"]
            if hold["removed"] and node in names and node not in self._cluster.active(resource):
                self._cluster.ask(member.id, ConfirmStopped(resource, node))

    def _is_over(self) -> bool:
        return not self._shortfall() and self._is_answered()

    def _is_answered(self) -> bool:
        administrators = self._scene.administrators
        if administrators is None:
            return True
        if late := administrators.unanswered():
            self._cluster.judge.fail("L8 each request is answered", "; ".join(late))
        return administrators.all_answered

    def _shortfall(self) -> str:
        """Return what has not recovered yet, or "" if all is well."""
        cluster = self._cluster
        members = cluster.members()
        if absent := set(self._scene.ids) ^ {machine.id for machine in members}:
            return f"the machines {sorted(absent)} are not as they should be"
        if not cluster.at_rest():
            return "the cluster is not idle"
        levels = {machine.member.ring.log.committed_config.level for machine in members}
        if "upgrade" in self._names and levels != {NEW[1]}:
            return f"the feature levels are {levels}"
        if _HOLDS(members[0].member.ledger.replica.cib.tree):
            return "a command has not been taken back"
        services = cluster.judge.services
        return services.shortfall() or self._misplaced() or cluster.remote_judge.disagreement()

    def _misplaced(self) -> str:
        """Return a service that is running where it should not, or ""."""
        cluster = self._cluster
        remotes = self._scene.remotes
        tree = cluster.members()[0].member.ledger.replica.cib.tree
        # A resource that is deleted during maintenance is left running on purpose.
        may_be_released = any("maintenance" in name for name in self._names - {"maintenance"})
        is_deleted = tree.find(".//primitive[@id='spare']") is None
        if is_deleted and cluster.active("spare") and not may_be_released:
            return f"the deleted spare is running on {cluster.active('spare')}"
        home = tree.xpath("string(//rsc_location[@id='db-home']/@node)")
        may_stay = self._names & {"displaced", "migration_fails", "crash-service", "crash-loop"}
        if remotes and cluster.online(home) and not may_stay and cluster.active("db") != [home]:
            return f"db has not returned to {home}"
        return ""


def _remove_holds(tree: etree._Element) -> None:
    for element in _HOLDS(tree):
        element.getparent().remove(element)
