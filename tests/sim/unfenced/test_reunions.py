"""After a split, the copy that served the clients keeps running, and its node is not blamed."""

import pytest

from pcsx.daemon import events
from tests.sim.agents import AgentCall, AgentModel
from tests.sim.cluster import Cluster
from tests.sim.configurations import BALANCER, DB, POWER, set_meta
from tests.sim.outages import UNFENCED, problems_on, restart_all, started
from tests.sim.planning import Planning
from tests.sim.provisioning import append_to

ADDRESS = '<instance_attributes id="at"><nvpair id="ip" name="ip" value="192.0.2.9"/>'
STICKY = '<nvpair id="balancer-s" name="resource-stickiness" value="10"/></meta_attributes>'
WEBSITE = BALANCER.replace("</meta_attributes>", STICKY).replace(
    'provider="pcsx" type="dummy">',
    f'provider="heartbeat" type="IPaddr2">{ADDRESS}</instance_attributes>',
)


class Calls(AgentModel):
    """Notes each call of an agent as `n1 front stop`."""

    def __init__(self) -> None:
        self.lines: list[str] = []

    def begin(self, call: AgentCall) -> None:
        self.lines.append(f"{call.machine.name} {call.resource} {call.action}")

    def changes(self) -> list[str]:
        return [line for line in self.lines if line.endswith(("start", "stop", "announce"))]


def serving(count: int = 2, resources: str = WEBSITE, constraints: str = "") -> Cluster:
    """Return a cluster without fencing in which n1 runs the group."""
    home = '<rsc_location id="home" rsc="balancer" node="n1" score="1"/>'
    cluster = Cluster(
        1, count, resources=resources, constraints=home + constraints, properties=UNFENCED
    )
    cluster.judge.exclusive = {"db"}
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    cluster.run(2000)
    return cluster


def split(cluster: Cluster, id: int, *, is_unplugged: bool = True) -> None:
    cluster.partition((id,), tuple(other for other in cluster.machines if other != id))
    if is_unplugged:
        cluster.deliver(cluster.machines[id], events.CarrierChanged(()))
    cluster.run(12_000)


def reunite(cluster: Cluster) -> Calls:
    """End the split, and return the calls from then on."""
    calls = Calls()
    cluster.agent_models.append(calls)
    cluster.partition()
    cluster.run(10_000)
    cluster.until(cluster.at_rest, 10_000)
    return calls


@pytest.mark.sample(3)
@pytest.mark.parametrize(
    ("count", "cut_off", "is_unplugged", "kept", "stopped"),
    [
        (2, 1, True, "n2", "n1"),
        (2, 2, True, "n1", "n2"),
        (2, 1, False, "n1", "n2"),  # nothing tells them apart, so the older copy stays
        (3, 3, False, "n1", "n3"),
        (3, 1, False, "n2", "n1"),
    ],
)
def test_only_the_copy_that_was_cut_off_stops(count, cut_off, is_unplugged, kept, stopped):
    cluster = serving(count)
    split(cluster, cut_off, is_unplugged=is_unplugged)
    assert cluster.active("proxy") == sorted((kept, stopped))

    assert reunite(cluster).changes() == [
        f"{stopped} proxy stop",
        f"{stopped} front stop",
        f"{kept} front announce",
    ]


@pytest.mark.slow
def test_each_split_is_judged_separately():
    cluster = serving()
    for unplugged, kept in ((1, "n2"), (2, "n1"), (2, "n1"), (1, "n2")):
        split(cluster, unplugged)
        reunite(cluster)
        assert cluster.active("proxy") == [kept]
        cluster.run(60_000)  # a node that keeps dropping out has to wait before it rejoins


@pytest.mark.slow
def test_service_that_cannot_be_duplicated_keeps_its_address():
    constraints = (
        '<rsc_colocation id="with" rsc="db" with-rsc="balancer" score="INFINITY"/>'
        '<rsc_order id="after" first="balancer" then="db"/>'
    )
    cluster = serving(2, WEBSITE + DB, constraints)
    split(cluster, 1)

    assert reunite(cluster).changes() == ["n2 proxy stop", "n2 front stop", "n1 front announce"]


@pytest.mark.slow
def test_complete_group_stays_rather_than_a_broken_one():
    cluster = serving()
    cluster.scripted_agents.failing.add((2, "proxy", "start"))
    split(cluster, 1)

    calls = reunite(cluster)
    assert cluster.active("front") == cluster.active("proxy") == ["n1"]
    assert "n1 proxy stop" not in calls.lines


@pytest.mark.slow
def test_ordered_services_stop_in_reverse_order():
    exporter = (
        '<primitive id="exporter" class="ocf" provider="pcsx" type="dummy"><meta_attributes '
        'id="e"><nvpair id="e-r" name="requires" value="nothing"/></meta_attributes></primitive>'
    )
    constraints = (
        '<rsc_order id="after" first="balancer" then="exporter"/>'
        '<rsc_location id="e-home" rsc="exporter" node="n1" score="1"/>'
    )
    cluster = serving(2, exporter + WEBSITE, constraints)
    split(cluster, 2)

    stops = reunite(cluster).changes()[:-1]
    assert stops == ["n2 exporter stop", "n2 proxy stop", "n2 front stop"]


@pytest.mark.slow
def test_explicit_multiple_active_keeps_its_meaning():
    cluster = serving()
    cluster.edit(lambda tree: set_meta(tree, "balancer", "multiple-active", "stop_start"))
    cluster.run(1000)
    split(cluster, 2)

    assert {"n1 proxy stop", "n2 proxy stop"} <= set(reunite(cluster).lines)


@pytest.mark.slow
def test_surplus_copy_that_fails_to_stop_is_tried_once():
    cluster = serving()
    split(cluster, 2)
    cluster.scripted_agents.failing.add((2, "proxy", "stop"))

    assert reunite(cluster).lines.count("n2 proxy stop") == 1
    assert any(problem["code"] == "blocked" for problem in problems_on(cluster, 1))


@pytest.mark.sample(2)
@pytest.mark.parametrize("count", [2, 3])
def test_start_that_failed_in_isolation_is_forgotten(count):
    cluster = serving(count)
    cluster.scripted_agents.failing.add((2, "front", "start"))
    split(cluster, 2)
    assert any("n2 executor front start failed" in line for line in cluster.trace)

    calls = reunite(cluster)
    assert problems_on(cluster, 1, "front") == []
    assert not [line for line in calls.lines if line.startswith("n1") and line.endswith("stop")]

    cluster.scripted_agents.failing.clear()
    prefer = '<rsc_location id="move" rsc="balancer" node="n2" score="900"/>'
    cluster.edit(lambda tree: append_to(tree, "configuration/constraints", prefer))
    cluster.until(lambda: cluster.active("proxy") == ["n2"], 1000)


@pytest.mark.slow
def test_start_that_failed_with_quorum_still_counts_after_a_split():
    cluster = serving(3)
    cluster.scripted_agents.failing.add((2, "front", "start"))
    split(cluster, 1)
    assert cluster.active("proxy") == ["n1", "n3"]

    reunite(cluster)
    assert problems_on(cluster, 1, "its start failed on n2")
    assert sum("n2 executor front start failed" in line for line in cluster.trace) == 1


@pytest.mark.slow
@pytest.mark.parametrize(("properties", "is_named"), [((), True), (UNFENCED, False)])
def test_cluster_check_names_what_can_run_twice_despite_fencing(
    typed, monkeypatch, properties, is_named
):
    monkeypatch.setattr("socket.getaddrinfo", lambda *_: [])
    cluster = Planning(1, 2, resources=BALANCER + DB + POWER, properties=properties)
    cluster.boot()
    cluster.until(cluster.at_rest, 30_000)

    said = typed(cluster, 1, "cluster check").err
    named = [id for id in ("front", "proxy", "db") if f"{id} has requires=nothing" in said]
    assert named == (["front", "proxy"] if is_named else []), said


@pytest.mark.slow
def test_status_is_critical_while_services_wait_after_a_power_cut():
    cluster = started(3, resources=DB)
    restart_all(cluster, boot=(1, 2))
    cluster.run(6000)

    (waiting,) = problems_on(cluster, 1, "Services will start after a wait")
    assert waiting["severity"] == "critical" and not cluster.active("db")


@pytest.mark.slow
def test_start_whose_stop_outlasts_the_split_is_forgotten_too():
    cluster = serving()
    cluster.scripted_agents.failing.add((2, "front", "start"))
    cluster.delays_ms[2, "front", "stop"] = 14_000
    split(cluster, 2)

    calls = reunite(cluster)
    assert problems_on(cluster, 1, "front") == [] and "n1 proxy stop" not in calls.lines
