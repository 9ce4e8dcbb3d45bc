"""Draws a configuration and a state from a seed, and writes them as a CIB."""

from dataclasses import dataclass, field
from itertools import pairwise
from random import Random

from lxml import etree

from pcsx.cib.document import Cib
from tests.pe import small

ANY = ""
PROMOTED = "Promoted"
UNPROMOTED = "Unpromoted"


@dataclass
class Service:
    """A primitive or a group of *members*, possibly cloned."""

    id: str
    members: list[str]
    is_group: bool
    is_clone: bool
    is_promotable: bool
    meta: str


@dataclass
class Scenario:
    """A configuration with its mandatory constraints as plain facts, and the state of the nodes."""

    nodes: list[str]
    services: list[Service] = field(default_factory=list)
    constraints: list[str] = field(default_factory=list)
    bans: list[tuple[str, str, str]] = field(default_factory=list)
    """Resource, node and role."""
    colocations: list[tuple[str, str, str, str, bool]] = field(default_factory=list)
    """Dependent and its role, primary and its role, and whether they must be together."""
    orders: list[tuple[str, str, str, str]] = field(default_factory=list)
    """First and its action, then and its action."""
    standby: set[str] = field(default_factory=set)
    lost: set[str] = field(default_factory=set)
    exhausted: set[tuple[str, str]] = field(default_factory=set)
    """The primitives that have reached their migration threshold, with the node."""
    failed: set[tuple[str, str]] = field(default_factory=set)
    """The running primitives whose monitor has failed, with the node."""
    promotion_scores: dict[tuple[str, str], int] = field(default_factory=dict)
    demands: dict[str, int] = field(default_factory=dict)
    capacities: dict[str, int] = field(default_factory=dict)
    running: dict[tuple[str, str], bool] = field(default_factory=dict)
    """Whether each running primitive is promoted, by primitive and node."""

    def members_of(self, id: str) -> list[str]:
        """Return the primitives that the resource *id* stands for."""
        return next((service.members for service in self.services if service.id == id), [id])

    def service_of(self, id: str) -> Service:
        """Return the service that is, or contains, the resource *id*."""
        return next(service for service in self.services if id in (service.id, *service.members))


def draw(seed: int) -> Scenario:
    """Return the scenario of *seed*."""
    chance = Random(seed)
    scenario = Scenario([f"n{number}" for number in range(1, chance.randint(2, 4) + 1)])
    for number in range(chance.randint(2, 6)):
        scenario.services.append(_draw_service(chance, f"r{number}", len(scenario.nodes)))
    for _ in range(chance.randint(1, 7)):
        kinds = (_add_location, _add_colocation, _add_colocation, _add_order, _add_set)
        chance.choice(kinds)(chance, scenario, f"c{len(scenario.constraints)}")
    _draw_state(chance, scenario)
    return scenario


def _draw_service(chance: Random, id: str, node_count: int) -> Service:
    is_group = chance.random() < 0.35
    is_clone = chance.random() < 0.35
    is_promotable = is_clone and chance.random() < 0.5
    members = [f"{id}{letter}" for letter in "abc"[: chance.randint(2, 3) if is_group else 1]]
    meta = [f"resource-stickiness={chance.choice((0, 1, 100, 'INFINITY'))}"]
    meta += ["target-role=Stopped"] * (chance.random() < 0.07)
    meta += [f"priority={chance.randint(1, 3)}"] * (chance.random() < 0.2)
    if is_clone:
        meta += [f"clone-max={chance.randint(1, node_count)}", f"promotable={is_promotable}"]
        meta += ["interleave=true"] * (chance.random() < 0.4)
    own_id = id if is_group or is_clone else members[0]
    return Service(own_id, members, is_group, is_clone, is_promotable, " ".join(meta))


def _draw_name(chance: Random, service: Service) -> str:
    """Return the id of *service*, or sometimes of one of its members."""
    is_plain_group = service.is_group and not service.is_clone
    return (
        chance.choice(service.members) if is_plain_group and chance.random() < 0.3 else service.id
    )


def _draw_role(chance: Random, service: Service) -> str:
    return chance.choice((ANY, PROMOTED, PROMOTED, UNPROMOTED)) if service.is_promotable else ANY


def _draw_ascending(chance: Random, scenario: Scenario, count: int) -> list[Service]:
    """Return some services in the order of the configuration, so that no loop arises."""
    services = scenario.services
    return [services[at] for at in sorted(chance.sample(range(len(services)), count))]


def _element(tag: str, inner: str = "", **attributes: object) -> str:
    pairs = (f'{name.replace("_", "-")}="{value}"' for name, value in attributes.items() if value)
    return f"<{tag} {' '.join(pairs)}>{inner}</{tag}>"


def _add_location(chance: Random, scenario: Scenario, id: str) -> None:
    service = chance.choice(scenario.services)
    node = chance.choice(scenario.nodes)
    name = _draw_name(chance, service)
    score = chance.choice(("-INFINITY", "INFINITY", "50"))
    role = PROMOTED if _draw_role(chance, service) == PROMOTED else ANY
    scenario.constraints.append(
        _element("rsc_location", id=id, rsc=name, node=node, score=score, role=role)
    )
    if score == "-INFINITY":
        scenario.bans.append((name, node, role))


def _add_colocation(chance: Random, scenario: Scenario, id: str) -> None:
    primary, dependent = _draw_ascending(chance, scenario, 2)
    score = chance.choice(("INFINITY", "INFINITY", "-INFINITY", "-INFINITY", "100", "-100"))
    rsc = _draw_name(chance, dependent)
    role = _draw_role(chance, dependent)
    with_rsc = _draw_name(chance, primary)
    with_role = _draw_role(chance, primary)
    role = ANY if role == UNPROMOTED else role
    scenario.constraints.append(
        _element(
            "rsc_colocation",
            id=id,
            rsc=rsc,
            rsc_role=role,
            with_rsc=with_rsc,
            with_rsc_role=with_role,
            score=score,
        )
    )
    if "INFINITY" in score:
        scenario.colocations.append((rsc, role, with_rsc, with_role, score == "INFINITY"))


def _add_order(chance: Random, scenario: Scenario, id: str) -> None:
    services = _draw_ascending(chance, scenario, 2)
    first, then = (_draw_name(chance, service) for service in services)
    first_action, then_action = (
        "promote" if _draw_role(chance, service) == PROMOTED else "start" for service in services
    )
    scenario.constraints.append(
        _element(
            "rsc_order",
            id=id,
            first=first,
            first_action=first_action,
            then=then,
            then_action=then_action,
        )
    )
    scenario.orders.append((first, first_action, then, then_action))


def _add_set(chance: Random, scenario: Scenario, id: str) -> None:
    services = _draw_ascending(chance, scenario, min(3, len(scenario.services)))
    names = [service.id for service in services]
    references = "".join(_element("resource_ref", id=name) for name in names)
    members = _element("resource_set", references, id=f"{id}-set")
    score = chance.choice(("INFINITY", "-INFINITY", ""))
    tag = "rsc_colocation" if score else "rsc_order"
    scenario.constraints.append(_element(tag, members, id=id, score=score))
    if not score:
        scenario.orders += [(first, "start", then, "start") for first, then in pairwise(names)]
    elif score == "INFINITY":
        scenario.colocations += [(b, ANY, a, ANY, True) for a, b in pairwise(names)]
    else:
        pairs = [(b, a) for at, b in enumerate(names) for a in names[:at]]
        scenario.colocations += [(b, ANY, a, ANY, False) for b, a in pairs]


def _draw_state(chance: Random, scenario: Scenario) -> None:
    nodes = scenario.nodes
    scenario.standby = {node for node in nodes if chance.random() < 0.12}
    scenario.lost = {node for node in nodes[1:] if chance.random() < 0.08}
    if chance.random() < 0.25:
        scenario.capacities = {node: chance.randint(2, 8) for node in nodes}
    is_cold = chance.random() < 0.3
    for service in scenario.services:
        count = chance.randint(0, len(nodes) if service.is_clone else 1)
        hosts = [] if is_cold else chance.sample(nodes, count)
        primary = hosts[0] if hosts and service.is_promotable and chance.random() < 0.7 else ""
        for member in service.members:
            scenario.demands[member] = chance.randint(0, 2)
            for node in nodes:
                if service.is_promotable and chance.random() < 0.9:
                    scenario.promotion_scores[member, node] = chance.choice((5, 10))
                if chance.random() < 0.03:
                    scenario.exhausted.add((member, node))
                if node in hosts:
                    scenario.running[member, node] = node == primary
                    if chance.random() < 0.05:
                        scenario.failed.add((member, node))


def as_cib(scenario: Scenario) -> Cib:
    """Return *scenario* as a CIB."""
    cib = small.cluster(
        "".join(map(_service_xml, scenario.services)),
        nodes=" ".join(scenario.nodes),
        constraints="".join(scenario.constraints),
        options="placement-strategy=utilization" if scenario.capacities else "",
        histories={node: _histories(scenario, node) for node in scenario.nodes},
        attributes={node: _attributes(scenario, node) for node in scenario.nodes},
        lost=" ".join(scenario.lost),
        fencing=True,
    )

    def add_utilization(tree: etree._Element) -> None:
        amounts = scenario.demands | scenario.capacities
        for element in tree.xpath("//primitive[@class='ocf'] | //node"):
            id = element.get("id")
            element.append(etree.fromstring(small.pairs("utilization", id, f"cpu={amounts[id]}")))

    return cib.edited(add_utilization) if scenario.capacities else cib


def _service_xml(service: Service) -> str:
    is_bare = not (service.is_group or service.is_clone)
    meta = f"migration-threshold=3 {service.meta if is_bare else ''}"
    xml = "".join(small.primitive(name, ops="monitor=10s", meta=meta) for name in service.members)
    if service.is_clone:
        inner = small.group(f"{service.id}-group", xml) if service.is_group else xml
        return small.clone(service.id, inner, service.meta)
    own = small.pairs("meta_attributes", service.id, service.meta)
    return small.group(service.id, own, xml) if service.is_group else xml


def _histories(scenario: Scenario, node: str) -> str:
    histories = []
    for name in (member for service in scenario.services for member in service.members):
        if (name, node) not in scenario.running:
            histories.append(small.stopped(name))
            continue
        is_promoted = scenario.running[name, node]
        entries = [small.operation(name, "promote" if is_promoted else "start", 2)]
        if (name, node) in scenario.failed:
            code, expected = (9, 8) if is_promoted else (1, 0)
            entries.append(
                small.operation(name, "monitor", 3, rc=code, expected=expected, interval=10_000)
            )
        histories.append(small.history(name, *entries))
    return "".join(histories)


def _attributes(scenario: Scenario, node: str) -> str:
    scores = scenario.promotion_scores.items()
    words = [f"master-{name}={score}" for (name, host), score in scores if host == node]
    for name, host in sorted(scenario.exhausted):
        words += [f"fail-count-{name}#monitor_10000=3"] * (host == node)
    return " ".join(words + ["standby=on"] * (node in scenario.standby))
