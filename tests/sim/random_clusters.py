"""Generates clusters from a seed: services, constraints, fencing, a witness, tickets and faults."""

from itertools import count
from random import Random

from lxml import etree

from pcsx.agents.types import Exit
from pcsx.protocol import FailResource, TicketSet
from pcsx.readiness.reports import empty_report
from pcsx.readiness.round_model import RoundResult
from pcsx.readiness.start_checks import start_checks
from tests.sim.agents import AgentCall, AgentModel
from tests.sim.planning import Planning

SETTLE_MS = 120_000
TYPO = "/typo"
"""With this `state` parameter, a resource starts nowhere."""


class RandomConfiguration:
    """The configuration of one seed, as pieces of XML."""

    def __init__(self, seed: int) -> None:
        self.random = Random(f"configuration {seed}")
        self._ids = count()
        self.nodes = [f"n{id}" for id in range(1, self.random.choice([2, 2, 3, 3, 3, 4, 5]) + 1)]
        self.properties: dict[str, str] = {}
        self.resources: list[str] = []
        self.constraints: list[str] = []
        self.primitives: list[str] = []
        self.kinds: dict[str, str] = {}
        self.levels: list[tuple[str, int, str]] = []
        self.tickets: dict[str, bool] = {}

        self.has_utilization = self.chance(0.3)
        if self.has_utilization:
            strategies = ["balanced", "utilization", "minimal"]
            self.properties["placement-strategy"] = self.random.choice(strategies)
        if self.chance(0.15):
            self.properties["no-quorum-policy"] = self.random.choice(["ignore", "freeze", "demote"])

        for number in range(self.random.randint(1, 5)):
            self._add_service(number)
        self._add_relations()
        self._add_locations()
        self._add_fencing()

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def element(self, tag: str, content: str = "", **attributes) -> str:
        attributes = {"id": f"i{next(self._ids)}"} | attributes
        pairs = " ".join(
            f'{name.replace("_", "-")}="{value}"' for name, value in attributes.items()
        )
        return f"<{tag} {pairs}>{content}</{tag}>"

    def pairs(self, tag: str, values: dict) -> str:
        pairs = (self.element("nvpair", name=name, value=value) for name, value in values.items())
        return self.element(tag, "".join(pairs)) if values else ""

    def _constrain(self, tag: str, content: str = "", **attributes) -> None:
        self.constraints.append(self.element(f"rsc_{tag}", content, **attributes))

    def _primitive(self, id: str, meta: dict, roles: tuple[str, ...] = ()) -> str:
        self.primitives.append(id)
        if self.chance(0.15):
            meta = meta | {"priority": self.random.choice([1, 10, 100])}
        if self.chance(0.3):
            meta = meta | {"migration-threshold": 1}
        needs = (
            {"cpu": self.random.randint(1, 3)} if self.has_utilization and self.chance(0.7) else {}
        )
        monitors = [
            self.element("op", name="monitor", interval=f"{7 + number}s", role=role)
            for number, role in enumerate(roles)
        ] or [self.element("op", name="monitor", interval="10s")]
        content = self.pairs("meta_attributes", meta) + self.pairs("utilization", needs)
        content += f"<operations>{''.join(monitors)}</operations>"
        agent = {"class": "ocf", "provider": "pcsx", "type": "dummy"}
        return self.element("primitive", content, id=id, **agent)

    def _add_service(self, number: int) -> None:
        random = self.random
        kind = random.choice(["plain"] * 2 + ["group"] * 3 + ["clone"] * 2 + ["promotable"])
        id = f"{kind}{number}"
        self.kinds[id] = kind
        meta = (
            {"resource-stickiness": random.choice([0, 100, "INFINITY"])} if self.chance(0.3) else {}
        )
        if kind == "plain":
            self.resources.append(self._primitive(id, meta))
            return
        if kind == "group":
            content = "".join(self._primitive(f"{id}x{n}", {}) for n in range(random.randint(2, 3)))
        else:
            meta |= self._clone_options(id, kind)
            content = self._primitive(f"{id}x", {}, ("Promoted", "Unpromoted") * (kind != "clone"))
        content = self.pairs("meta_attributes", meta) + content
        self.resources.append(self.element("group" if kind == "group" else "clone", content, id=id))

    def _clone_options(self, id: str, kind: str) -> dict:
        random = self.random
        size = len(self.nodes)
        options = (
            (0.6, "interleave", "true"),
            (0.25, "clone-max", random.randint(1, size)),
            (0.15, "clone-min", random.randint(2, size)),
            (0.1, "ordered", "true"),
            (float(kind == "promotable"), "promotable", "true"),
        )
        promotable = random.sample(
            self.nodes, size if self.chance(0.7) else random.randint(1, size)
        )
        if kind == "promotable":
            for node in promotable:
                score = random.choice([10, 10, 50])
                self._constrain("location", rsc=id, role="Promoted", node=node, score=score)
        return {name: value for probability, name, value in options if self.chance(probability)}

    def _add_relations(self) -> None:
        services = list(self.kinds)
        for place, then in enumerate(services):
            for first in services[:place]:
                needs_primary = self.kinds[first] == "promotable" and self.chance(0.7)
                score = self.random.choice(["INFINITY"] * 3 + ["-INFINITY", 100, -100])
                if is_colocated := self.chance(0.3):
                    role = {"with_rsc_role": "Promoted"} if needs_primary else {}
                    self._constrain("colocation", rsc=then, with_rsc=first, score=score, **role)
                if self.chance(0.7 if is_colocated and score == "INFINITY" else 0.2):
                    actions = {"first_action": "promote", "then_action": "start"}
                    kind = self.random.choice(["Mandatory"] * 4 + ["Optional"])
                    more = actions if needs_primary else {}
                    self._constrain("order", first=first, then=then, kind=kind, **more)

    def _add_locations(self) -> None:
        for id in self.kinds:
            if self.chance(0.3):
                score = self.random.choice([100, "INFINITY", "-INFINITY", "-INFINITY"])
                self._constrain(
                    "location", rsc=id, node=self.random.choice(self.nodes), score=score
                )
            if self.chance(0.12):
                site = self.element("expression", attribute="site", operation="eq", value="b")
                self._constrain("location", self.element("rule", site, score="-INFINITY"), rsc=id)
            if self.chance(0.12):
                self.tickets[f"ticket-{id}"] = self.chance(0.8)
                policy = self.random.choice(["stop", "demote", "freeze"])
                self._constrain("ticket", rsc=id, ticket=f"ticket-{id}", loss_policy=policy)

    def _add_device(self, id: str, hosts: list[str], meta: dict) -> None:
        content = self.pairs("instance_attributes", {"pcmk_host_list": " ".join(hosts)})
        content += self.pairs("meta_attributes", meta)
        agent = {"class": "stonith", "type": "fence_pcsx_demo"}
        self.resources.append(self.element("primitive", content, id=id, **agent))

    def _add_fencing(self) -> None:
        random = self.random
        nodes = self.nodes
        kind = random.choice(["shared"] * 3 + ["own", "own", "partial", "levels", "levels", "off"])
        if kind == "off":
            self.properties["stonith-enabled"] = "false"
        elif kind in ("shared", "partial"):
            self._add_device("power", random.sample(nodes, len(nodes) - (kind == "partial")), {})

        if kind in ("own", "levels"):
            for node in nodes:
                id = f"ipmi-{node}"
                self._add_device(
                    id, [node], {"target-role": "Stopped"} if self.chance(0.08) else {}
                )
                others = [other for other in nodes if other != node]
                for banned in [node] if self.chance(0.5) else others if self.chance(0.15) else ():
                    self._constrain("location", rsc=id, node=banned, score="-INFINITY")
                if kind == "levels":
                    self.levels.append(
                        (node, 1, f"ipmi-{random.choice(nodes)}" if self.chance(0.08) else id)
                    )

        if kind == "levels" and self.chance(0.5):
            self._add_device("pdu", random.sample(nodes, len(nodes) - self.chance(0.5)), {})
            self.levels += [(node, 2, "pdu") for node in nodes]


class UnfitStarts(AgentModel):
    """Fails the starts in the cluster's `unfit`, and those with a `TYPO`."""

    def __init__(self, cluster: RandomCluster) -> None:
        self._cluster = cluster

    def result(self, call: AgentCall) -> Exit | None:
        unfit = self._cluster.unfit
        place = (call.resource, call.machine.name)
        if call.action != "start":
            return None
        if call.env.get("OCF_RESKEY_state") == TYPO:
            unfit.setdefault(place, 1)
        if place not in unfit:
            return None
        self._cluster.failed_starts.add(call.machine.name)
        return Exit(code=unfit[place], stderr=b"it is broken", took_ms=5)


class RandomCluster(Planning):
    """A running cluster of one seed. The starts in `unfit` fail, as the nodes' checks predict."""

    def __init__(self, seed: int) -> None:
        self.configuration = plan = RandomConfiguration(seed)
        self.unfit: dict[tuple[str, str], int] = {}
        """The exit code of each start that fails, by resource and node."""
        self.failed_starts: set[str] = set()
        """The nodes on which a start has failed."""

        super().__init__(
            seed,
            len(plan.nodes),
            resources="".join(plan.resources),
            constraints="".join(plan.constraints),
            properties=tuple(plan.properties.items()),
        )
        self.agent_models.append(UnfitStarts(self))
        self.switch.report({})

        self.boot()
        self.settle()

        self.commit(1, self._configure_nodes)
        for ticket, is_granted in plan.tickets.items():
            self.ask(1, TicketSet(ticket, (("granted", str(is_granted).lower()),)))
        self.settle()

        if len(plan.nodes) % 2 == 0 and plan.chance(0.4):
            self.add_witness()
        self._add_faults()

    def settle(self) -> None:
        self.run(1500)
        self.until(self.at_rest, SETTLE_MS, 200)

    def _configure_nodes(self, tree) -> None:
        plan = self.configuration
        standby = plan.random.choice(plan.nodes) if plan.chance(0.15) else ""
        for node in tree.iterfind("configuration/nodes/node"):
            values = {"site": plan.random.choice("ab"), "standby": node.get("uname") == standby}
            node.append(etree.fromstring(plan.pairs("instance_attributes", values)))
            if plan.has_utilization:
                capacity = plan.pairs("utilization", {"cpu": plan.random.randint(3, 9)})
                node.append(etree.fromstring(capacity))
        levels = (
            plan.element("fencing-level", target=node, index=index, devices=device)
            for node, index, device in plan.levels
        )
        if plan.levels:
            topology = f"<fencing-topology>{''.join(levels)}</fencing-topology>"
            tree.find("configuration").append(etree.fromstring(topology))

    def _add_faults(self) -> None:
        plan = self.configuration
        random = self.configuration.random
        for _ in range(random.randint(1, 2) if plan.chance(0.2) else 0):
            if nodes := self.active(id := random.choice(plan.primitives)):
                self.ask(1, FailResource(id, random.choice(nodes)))
                self.settle()

        if len(plan.nodes) > 2 and plan.chance(0.15):
            self.lose(random.choice(plan.nodes))
            self.run(10_000)

        for _ in range(random.randint(1, 3) if plan.chance(0.25) else 0):
            id = random.choice(plan.primitives)
            node = random.choice(plan.nodes)
            if node not in self.active(id):
                self.unfit[id, node] = random.choice([1, 1, 5, 6])

        if self.witness is not None and plan.chance(0.3):
            self.witness.cut_off.update(random.sample(list(self.machines), random.randint(1, 2)))
            self.run(15_000)
            self.look()

        if plan.chance(0.08):
            self.switch.dead.add(random.choice(list(self.machines)))
        if self.switch.dead or plan.chance(0.5):
            self.test_fencing()

        self.check_readiness()
        self.run(3000)

    def lose(self, name: str) -> None:
        """Cut the power of the node *name* for good."""
        self.switch_off(self.machines[int(name[1:])])

    def running(self) -> set[str]:
        """Return what really runs: each primitive, and `ID promoted` for a primary."""
        services = (machine.services for machine in self.machines.values() if machine.powered)
        roles = [pair for own in services for pair in own.items()]
        roles = [(id, role) for id, role in roles if id in self.configuration.primitives]
        return {id for id, _ in roles} | {
            f"{id} {role}" for id, role in roles if role == "promoted"
        }

    def check_starts(self, machine, order):
        ids = [check.resource for check in start_checks(order.read(), order.wall, machine.name)]
        codes = {id: self.unfit[id, machine.name] for id in ids if (id, machine.name) in self.unfit}
        report = {
            "faults": dict.fromkeys(codes, "it is broken"),
            "severities": {id: "fatal" if code == 6 else "failed" for id, code in codes.items()},
            "validated": [id for id in ids if id not in codes],
        }
        return RoundResult(empty_report() | report, order.cache)
