"""Random slow operations of every kind, beside services that must not wait for them.

A *service* is a set of resources that constraints link, and no constraint links two services.
Services crash, move and are created, and nodes fail, shut down or go into standby. The agents'
calls are checked against a model that does not use the scheduler's code:

- A service that is not in its configured state runs an operation at least every `PATIENCE_MS`.
- No resource runs twice, no two instances are promoted, and the orders in a service hold.
- An instance that was promoted is notified of that before its next demotion.
"""

from collections import Counter
from dataclasses import dataclass
from random import Random

from lxml import etree

from pcsx.daemon.member.shutdown import PROBE_WAIT_MS
from pcsx.protocol import NodeStop
from tests.sim.agents import AgentCall, AgentModel, running_calls
from tests.sim.cluster import Cluster, set_property
from tests.sim.cluster_faults import set_standby

SLOW_TASKS = (
    "start",
    "stop",
    "promote",
    "demote",
    "notify",
    "probe",
    "monitor",
    "migrate_to",
    "migrate_from",
)
MONITOR_MS = 1000
PATIENCE_MS = MONITOR_MS + 900
"""A crash is noticed within one monitor interval."""
MEMBERSHIP_MS = 9000
"""How long the nodes may take to agree on a membership, and to fence a lost node."""
ALL = "*"
SLOW_MS = (12_000, 20_000)
DEVICE = '<primitive id="power" class="stonith" type="fence_pcsx_demo"/>'
KINDS = ("plain", "group", "ordered", "migrating", "clone", "database", "notified")


@dataclass
class Service:
    """Its first resource is `NAME-a`. The second, `NAME-b`, needs that, or its promoted role."""

    name: str
    kind: str
    home: int

    @property
    def first(self) -> str:
        return f"{self.name}-a"

    @property
    def second(self) -> str:
        return "" if self.kind in ("plain", "migrating", "clone") else f"{self.name}-b"

    @property
    def is_promotable(self) -> bool:
        return self.kind in ("database", "notified")

    @property
    def is_cloned(self) -> bool:
        return self.is_promotable or self.kind == "clone"

    def resources(self, *, has_capacity: bool) -> str:
        # Only one service of each cluster uses capacity, which would link two of them.
        first = _primitive(self.first, self.kind, has_capacity=has_capacity)
        second = _primitive(self.second, "plain") if self.second else ""
        if self.kind == "group":
            return f'<group id="{self.name}">{first}{second}</group>'
        if not self.is_cloned:
            return first + second
        meta = _meta(self.name, promotable=self.is_promotable, notify=self.kind != "database")
        return f'<clone id="{self.name}">{meta}{first}</clone>{second}'

    def constraints(self) -> str:
        top = self.name if self.is_cloned or self.kind == "group" else self.first
        role = 'role="Promoted"' if self.is_promotable else ""
        text = "".join(
            f'<rsc_location id="{self.name}-on{node}" rsc="{top}" node="n{node}" {role} '
            f'score="{500 if node == self.home else 10}"/>'
            for node in (1, 2, 3)
        )
        if self.second and self.kind != "group":
            task = "promote" if self.is_promotable else "start"
            text += (
                f'<rsc_order id="{self.name}-order" first="{top}" first-action="{task}" '
                f'then="{self.second}" then-action="start"/>'
            )
        if self.is_promotable:
            text += (
                f'<rsc_colocation id="{self.name}-with" rsc="{self.second}" with-rsc="{top}" '
                'with-rsc-role="Promoted" score="INFINITY"/>'
            )
        return text


def _meta(id: str, **values: bool) -> str:
    pairs = "".join(
        f'<nvpair id="{id}-{name}" name="{name.replace("_", "-")}" value="{str(value).lower()}"/>'
        for name, value in values.items()
    )
    return f'<meta_attributes id="{id}-meta">{pairs}</meta_attributes>'


def _primitive(id: str, kind: str, *, has_capacity: bool = False) -> str:
    tasks = [task for task in SLOW_TASKS if task != "probe"]
    ops = [f'<op id="{id}-{task}" name="{task}" interval="0" timeout="300s"/>' for task in tasks]
    ops.append(f'<op id="{id}-m" name="monitor" interval="{MONITOR_MS}ms" timeout="300s"/>')
    if kind in ("database", "notified"):
        ops.append(
            f'<op id="{id}-p" name="monitor" interval="900ms" role="Promoted" timeout="5m"/>'
        )
    capacity = (
        f'<utilization id="{id}-u"><nvpair id="{id}-cpu" name="cpu" value="0"/></utilization>'
    )
    return (
        f'<primitive id="{id}" class="ocf" provider="pcsx" type="dummy">'
        f"{_meta(id, allow_migrate=kind == 'migrating')}{capacity if has_capacity else ''}"
        f"<operations>{''.join(ops)}</operations></primitive>"
    )


class SlowServices(AgentModel):
    """Three nodes whose agents are sometimes slow, and check each call."""

    def __init__(self, seed: int) -> None:
        self.cluster = Cluster(seed, 3, resources=DEVICE)
        self.cluster.agent_models.append(self)
        self.chance = Random(f"waiting {seed}")
        self.services: dict[str, Service] = {}
        self.slow_tasks = Counter[str]()
        """How many slow operations of each kind have run."""
        self._has_capacities = self.chance.random() < 0.25
        self._wanted_slow: set[tuple[str, str]] = set()
        """The service and task of the next operations that will be slow."""
        self._slow: dict[tuple[int, int, int], str] = {}
        """The service of each slow child, by machine, boot and child."""
        self._standby = self._stopped = 0
        """The node that is in standby, and the one that was told to shut down."""
        self._excused_until_ms = Counter[str]()
        """By service. The entry `ALL` also covers the services that are created later."""
        self._unnotified: dict[str, int] = {}
        """The machine of each promotion whose post-notification is missing."""

    # --- the agents ---

    def begin(self, call: AgentCall) -> None:
        service = self.services.get(call.resource.partition("-")[0])
        machine = call.machine
        if service is None:
            return
        self._check_call(service, call)
        if (service.name, call.task) in self._wanted_slow:
            self._wanted_slow.remove((service.name, call.task))
            self.slow_tasks[call.task] += 1
            self._slow[machine.id, machine.boots, call.child] = service.name
            self.cluster.log_line(machine, "sim", f"the {call.task} of {call.resource} is slow")

    def delay_ms(self, call: AgentCall) -> int:
        is_slow = (call.machine.id, call.machine.boots, call.child) in self._slow
        return self.cluster.random.randint(*SLOW_MS) if is_slow else 0

    def _check_call(self, service: Service, call: AgentCall) -> None:
        machine = call.machine
        name = call.resource
        task = call.task
        env = call.env
        what = f"{task} of {name} on {machine.name}"
        if task != "monitor":
            self._excuse(PATIENCE_MS, service.name)
        needed = "promote" if service.is_promotable else "start"
        if name == service.second and task == "start" and self._is_running(service.first, needed):
            self.cluster.judge.fail("order", f"{what} during the {needed} of {service.first}")
        ending = "demote" if service.is_promotable else "stop"
        has_quorum = machine.node.member.cluster_state.quorum.quorate
        if (
            (name, task) == (service.first, ending)
            and has_quorum
            and self.cluster.active(service.second)
        ):
            self.cluster.judge.fail("order", f"{what} while {service.second} runs")
        if service.kind == "notified" and name == service.first:
            meta = "OCF_RESKEY_CRM_meta_notify_"
            is_post = (env.get(meta + "type"), env.get(meta + "operation")) == ("post", "promote")
            if task == "promote":
                self._unnotified[name] = machine.id
            elif self._unnotified.get(name) == machine.id and is_post:
                del self._unnotified[name]
            elif self._unnotified.get(name) == machine.id and task == "demote":
                self.cluster.judge.fail("notification", f"{what} without news of its promotion")

    def _is_running(self, name: str, task: str) -> bool:
        calls = (call for machine in self.cluster.members() for call in running_calls(machine))
        return any((call.resource, call.task) == (name, task) for call in calls)

    def _promoted(self, name: str) -> list[str]:
        return [machine.name for machine in self.cluster.promoted(name)]

    # --- the invariant ---

    def _excuse(self, for_ms: int, *names: str) -> None:
        """Allow the services *names*, or all, to do nothing for so long."""
        for name in names or [ALL]:
            self._excused_until_ms[name] = max(
                self._excused_until_ms[name], self.cluster.now_ms + for_ms
            )

    def _is_as_configured(self, service: Service) -> bool:
        members = (m for m in self.cluster.members() if m.node.member is not None)
        usable = {m.name for m in members if m.id not in (self._standby, self._stopped)}
        running = set(self.cluster.active(service.first))
        places = self._promoted(service.first) if service.is_promotable else running
        if service.is_cloned and running != usable:
            return False
        home = f"n{service.home}"
        is_placed = home in places if home in usable else bool(usable.intersection(places))
        has_second = not service.second or bool(
            usable.intersection(self.cluster.active(service.second))
        )
        return is_placed and has_second

    def watch(self, for_ms: int) -> None:
        """Let time pass, and check that no service waits."""
        for _ in range(for_ms // 100):
            self.cluster.run(100)
            for (id, boots, child), name in self._slow.items():
                if (
                    self.cluster.machines[id].boots == boots
                    and child in self.cluster.machines[id].children
                ):
                    self._excuse(PATIENCE_MS, name)
            for name, service in self.services.items():
                if self._is_as_configured(service):
                    self._excuse(PATIENCE_MS, name)
                elif max(self._excused_until_ms[key] for key in (name, ALL)) < self.cluster.now_ms:
                    self.cluster.judge.fail("no service waits", f"{name} has nothing to wait for")

    # --- what happens ---

    def _write(self, tree: etree._Element) -> None:
        resources = DEVICE + "".join(
            service.resources(has_capacity=self._has_capacities and name == "s0")
            for name, service in self.services.items()
        )
        constraints = "".join(service.constraints() for service in self.services.values())
        for tag, text in (("resources", resources), ("constraints", constraints)):
            tree.find(f"configuration/{tag}")[:] = etree.fromstring(f"<all>{text}</all>")
        set_property(tree, "placement-strategy", "balanced" if self._has_capacities else "default")
        for node in (1, 2, 3):
            set_standby(tree, f"n{node}", "on" if node == self._standby else "off")

    def _configure(self) -> None:
        self.cluster.trace.append(
            f"{self.cluster.now_ms:>8} edit standby={self._standby} {self.services}"
        )
        for _ in range(30):
            members = [m for m in self.cluster.members() if m.node.member is not None]
            member = self.chance.choice([m for m in members if m.id != self._stopped])
            call = self.cluster.commit(member.id, self._write)
            self.cluster.until(lambda: call.done, 120_000)  # noqa: B023
            if call.ok is not None:
                return self._excuse(PATIENCE_MS)
            self.cluster.run(1000)
        raise AssertionError(call.replies)

    def _add_service(self, kind: str) -> Service:
        name = f"s{len(self.services)}"
        service = self.services[name] = Service(name, kind, self.chance.randint(1, 3))
        if service.second:
            self.cluster.judge.exclusive.add(service.second)
        if service.is_promotable:
            self.cluster.judge.services.promotable.add(service.first)
        elif not service.is_cloned:
            self.cluster.judge.exclusive.add(service.first)
        return service

    def _rehome(self, service: Service) -> None:
        service.home = self.chance.choice([node for node in (1, 2, 3) if node != service.home])

    def create(self) -> None:
        self._add_service(self.chance.choice(KINDS))
        self._configure()

    def move(self) -> None:
        self._rehome(self.chance.choice(list(self.services.values())))
        self._configure()

    def crash(self, service: Service | None = None) -> None:
        service = service or self.chance.choice(list(self.services.values()))
        name = service.second or service.first
        if (running := self.cluster.active(name)) and not self._is_running(name, "migrate_to"):
            machine = self.cluster.machines[int(self.chance.choice(running)[1:])]
            self.cluster.log_line(machine, "sim", f"{name} crashes")
            del machine.services[name]
            self.cluster.judge.acted(machine)

    def toggle_standby(self) -> None:
        self._standby = 0 if self._standby else self.chance.randint(1, 3)
        self._configure()

    def lose_node(self) -> None:
        """Cut the power of a node, which may be the DC. Fencing switches it on again."""
        if self._is_whole():
            id = self.chance.randint(1, 3)
            self.cluster.power_off(id)
            self._unnotified = {name: at for name, at in self._unnotified.items() if at != id}
            self.cluster.at(6000, lambda: self.cluster.power_on(id))
            self._excuse(MEMBERSHIP_MS)

    def shut_down(self) -> None:
        if self._is_whole():
            self._stopped = self.chance.randint(1, 3)
            self.cluster.log_line(
                self.cluster.machines[self._stopped], "sim", "is told to shut down"
            )
            self.cluster.ask(self._stopped, NodeStop())
            machine = self.cluster.machines[self._stopped]
            member = machine.node.member
            if member.local.lacks_probes(member.ledger.replica.cib):
                # A daemon that has just started announces its shutdown only after its probes.
                age_ms = machine.clock.shows(self.cluster.now_ms) - member.shutdown.began_ms
                self._excuse(PROBE_WAIT_MS - age_ms + PATIENCE_MS)

    def _is_whole(self) -> bool:
        states = [
            m.node.member.cluster_state for m in self.cluster.members() if m.node.member is not None
        ]
        is_online = all(state.is_online(id) for state in states for id in (1, 2, 3))
        return len(states) == 3 and is_online and not self._stopped

    def provoke_slow_operation(self) -> None:
        """Choose a kind of operation, and give a service a reason to run it slowly."""
        task = self.chance.choice(SLOW_TASKS)
        kinds = {
            "promote": ("database", "notified"),
            "demote": ("database", "notified"),
            "notify": ("notified",),
            "migrate_to": ("migrating",),
            "migrate_from": ("migrating",),
        }.get(task, KINDS)
        suitable = [service for service in self.services.values() if service.kind in kinds]
        is_new = task == "probe" or not suitable
        kind = self.chance.choice(kinds)
        service = self._add_service(kind) if is_new else self.chance.choice(suitable)
        self._wanted_slow.add((service.name, task))
        if task in ("start", "stop") and not is_new and self.chance.random() < 0.5:
            self.crash(service)
        else:
            self._rehome(service)
            self._configure()

    def play(self) -> None:
        self.cluster.boot()
        self.cluster.until(self.cluster.at_rest, 60_000)
        for kind in self.chance.sample(KINDS, 4):
            self._add_service(kind)
        self._configure()
        self.watch(2000)
        events = (self.crash, self.crash, self.crash, self.move, self.move, self.create)
        for _ in range(3):
            self.provoke_slow_operation()
            for _ in range(2):
                self.watch(self.chance.choice((0, 100, 600, 2500)))
                self.chance.choice((*events, self.toggle_standby, self.lose_node, self.shut_down))()
        self._wanted_slow.clear()
        for _ in range(120):
            self.watch(1000)
            if all(map(self._is_as_configured, self.services.values())) and self._is_idle():
                return
        self.cluster.judge.fail("result", "the cluster does not become idle")

    def _is_idle(self) -> bool:
        members = (machine.node.member for machine in self.cluster.members())
        return any(member is not None and member.controller.at_rest for member in members)


def check(seed: int, *, is_verbose: bool = False) -> Counter[str]:
    """Run *seed*, and count its slow operations by kind. A violation is raised."""
    workload = SlowServices(seed)
    try:
        workload.play()
    finally:
        if is_verbose:
            print(*workload.cluster.trace, sep="\n")
    return workload.slow_tasks
