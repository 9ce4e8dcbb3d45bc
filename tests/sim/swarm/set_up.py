"""Sets up the features that need more than a piece of configuration."""

from random import Random
from typing import Final

from lxml import etree

from pcsx.cib.new_cluster import DEFAULTS_PREFIX, RESOURCE_DEFAULTS
from pcsx.cib.state.sbd_report import ATTRIBUTE, ReaderReport
from pcsx.protocol import QuorumUpdate, TicketSet, Tool
from tests.sim.agents import AgentCall, AgentModel
from tests.sim.cluster_faults import Scene
from tests.sim.configurations import set_meta
from tests.sim.machine import Machine
from tests.sim.provisioning import append_to
from tests.sim.switch import HABITS

TICKET: Final = "site"
REPLICAS: Final = 2
SBD_WAIT_S: Final = 10
SLOW_PROBE_MS: Final = 1500


def run_sbd_readers(scene: Scene) -> None:
    """Have each node report an SBD reader. The agent returns once the message wait is over."""
    cluster = scene.cluster
    cluster.faults.fence_lingers_ms = 1000 * SBD_WAIT_S
    report = Tool("attrd_updater", ("-n", ATTRIBUTE, "-U", str(ReaderReport(SBD_WAIT_S, ("a1",)))))

    def report_readers() -> None:
        for machine in cluster.members():
            if machine.member is not None and ATTRIBUTE not in machine.member.local.attributes:
                cluster.ask(machine.id, report)
        cluster.at(1000, report_readers)

    cluster.at(100, report_readers)


def report_power(scene: Scene) -> None:
    """Have the fence devices report the power of nodes, not always correctly."""
    chance = Random(f"power {scene.seed}")
    scene.cluster.power_poll_ms = chance.choice((300, 2000))
    scene.cluster.switch.report({side: chance.choice(HABITS) for side in ("", "2")})


def provide_filters(scene: Scene) -> None:
    scene.cluster.leases.is_available = True


def enable_forecasts(scene: Scene) -> None:
    scene.cluster.makes_forecasts = True


def discover_watchdogs(scene: Scene) -> None:
    scene.cluster.discovers_watchdogs = True


def let_watchdogs_follow_failure_timeout(scene: Scene) -> None:
    """Set the option that `cluster setup` stores. A cluster of mixed releases refuses it."""
    scene.ask(QuorumUpdate((("watchdog_timeout", "auto"),)))
    scene.cluster.run(1000)


def add_setup_defaults(scene: Scene) -> None:
    """Add the resource defaults of `cluster setup`, with which a service can use up its nodes."""

    def change(tree: etree._Element) -> None:
        for name, value in RESOURCE_DEFAULTS:
            pair = f'<nvpair id="{DEFAULTS_PREFIX}{name}" name="{name}" value="{value}"/>'
            append_to(tree, "configuration/rsc_defaults/meta_attributes", pair)

    scene.cluster.edit(change)


def add_ticket(scene: Scene) -> None:
    """Grant a ticket, and make `db` depend on it."""
    cluster = scene.cluster
    call = cluster.ask(1, TicketSet(TICKET, (("granted", "true"),)))
    cluster.until(lambda: call.done, 10_000, 10)
    policy = Random(f"ticket {scene.seed}").choice(("stop", "stop", "freeze", "fence"))
    text = f'<rsc_ticket id="db-ticket" rsc="db" ticket="{TICKET}" loss-policy="{policy}"/>'
    cluster.edit(lambda tree: append_to(tree, "configuration/constraints", text))


def add_guest(scene: Scene) -> None:
    _attract_services(scene, scene.cluster.add_guest("vm"))


def add_remote(scene: Scene) -> None:
    _attract_services(scene, scene.cluster.add_remote())


def _attract_services(scene: Scene, machine: Machine) -> None:
    """Have `db` and the primary prefer the first node outside the ring, and the group the last."""
    machine.is_outside_ring = True
    scene.remotes.append(machine)
    locations = {"service": ""}
    if len(scene.remotes) == 1:
        locations |= {"db": "", "stores": 'role="Promoted"'}

    def change(tree: etree._Element) -> None:
        for resource, role in locations.items():
            if tree.find(f"configuration/resources/*[@id='{resource}']") is not None:
                _set_home(tree, resource, machine, role)

    scene.cluster.edit(change)


def _set_home(tree: etree._Element, resource: str, machine: Machine, role: str = "") -> None:
    place = f'node="{machine.name}" score="100" {role}'
    text = f'<rsc_location id="{resource}-home" rsc="{resource}" {place}/>'
    append_to(tree, "configuration/constraints", text)


def allow_guest_migration(scene: Scene) -> None:
    scene.cluster.edit(lambda tree: set_meta(tree, "vm", "allow-migrate", "true"))


def set_reconnect_interval(scene: Scene) -> None:
    path = f".//primitive[@id='{scene.remotes[-1].name}']/instance_attributes"
    pair = '<nvpair id="reconnect" name="reconnect_interval" value="20s"/>'
    scene.cluster.edit(lambda tree: append_to(tree, path, pair))


def add_bundle(scene: Scene) -> None:
    """Add a bundle with a primary. Its containers prefer remote nodes, if there are any."""
    cluster = scene.cluster
    if not scene.remotes:
        scene.service = "box"
    guests = [guest.name for guest in cluster.guests.values()]
    cluster.add_bundle(REPLICAS, tuple(m.name for m in scene.remotes if m.name not in guests))


def displace(scene: Scene) -> None:
    """Let only stickiness keep `db` where it is.

    A scheduler that forgets `db` then starts it on another node. Otherwise it would start it on the
    same node again, which does no harm and so hides the fault.
    """
    cluster = scene.cluster
    if scene.remotes:
        cluster.until(lambda: "db" in scene.remotes[0].services, 60_000)
    holder = next(m for m in cluster.machines.values() if "db" in m.services)
    host = scene.find("host")
    other = min(cluster.members(), key=lambda machine: (machine is holder, machine is host))

    def change(tree: etree._Element) -> None:
        set_meta(tree, "db", "resource-stickiness", "1000")
        _set_home(tree, "db", other)

    cluster.edit(change)


class SlowProbes(AgentModel):
    """The probe that would find a service is the last one to return."""

    def delay_ms(self, call: AgentCall) -> int:
        is_found = call.task == "probe" and call.resource in call.machine.services
        return SLOW_PROBE_MS if is_found else 0


def slow_down_probes(scene: Scene) -> None:
    scene.cluster.agent_models.append(SlowProbes())
