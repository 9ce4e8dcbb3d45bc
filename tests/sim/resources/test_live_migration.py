"""A service that migrates live runs once, whatever happens to the nodes meanwhile."""

from unittest.mock import patch

import pytest

from pcsx.daemon.member.received_orders import ReceivedOrders
from pcsx.daemon.state.messages import Orders
from tests.sim.cluster import Cluster
from tests.sim.cluster_faults import set_standby
from tests.sim.faults import Faults
from tests.sim.resources.live_migration_support import DB

pytestmark = pytest.mark.gate


@pytest.mark.parametrize("options", ["", 'record-pending="false"'])
@pytest.mark.parametrize("seed", [1, 2, 3])
@pytest.mark.sample(3)
def test_a_service_is_not_started_elsewhere_while_it_migrates_and_the_view_changes(
    seed: int, options: str
) -> None:
    location = '<rsc_location id="wish" rsc="db" node="n4" score="100"/>'
    cluster = Cluster(seed, 4, profile="fast", resources=DB.format(options), constraints=location)
    cluster.judge.exclusive = {"db"}
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    cluster.switch.lies.add(4)  # it stays off
    cluster.power_off(4)
    cluster.until(lambda: cluster.active("db") not in ([], ["n4"]) and cluster.at_rest(), 60_000)
    (source,) = cluster.active("db")
    cluster.faults = Faults(agent_ms=(5000, 6000))
    cluster.commit(1, lambda tree: set_standby(tree, source, "on"))
    cluster.until(lambda: any("migrate db" in line for line in cluster.trace), 5000)
    cluster.run(200)
    cluster.boot(4)
    cluster.run(4000)
    cluster.until(cluster.at_rest, 60_000)
    assert cluster.moved and len(cluster.active("db")) == 1


@pytest.mark.parametrize("fencing", ["true", "false"])
@pytest.mark.parametrize("lost", ["source", "target"])
@pytest.mark.parametrize("after_ms", [100, 2000, 4900, 6100])
@pytest.mark.parametrize("how", ["power", "daemon", "daemon, for long"])
@pytest.mark.sample(7)
def test_a_service_runs_once_although_a_node_is_lost_while_it_migrates(
    fencing: str, lost: str, after_ms: int, how: str
) -> None:
    cluster = Cluster(
        after_ms,
        4,
        profile="fast",
        resources=DB.format(""),
        properties=(("stonith-enabled", fencing),),
        options=(("auto_tie_breaker", "1"),),
    )
    cluster.judge.exclusive = {"db"}
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    (source,) = cluster.active("db")
    cluster.faults = Faults(agent_ms=(5000, 5000))
    cluster.commit(1, lambda tree: set_standby(tree, source, "on"))
    cluster.until(lambda: any("migrate db" in line for line in cluster.trace), 5000)
    cluster.run(after_ms)
    line = next(line for line in cluster.trace if "migrate db" in line)
    name = source if lost == "source" else line.split()[-1]
    id = int(name.removeprefix("n"))
    (cluster.power_off if how == "power" else cluster.kill)(id)
    cluster.faults = Faults()
    cluster.run({"power": 12_000, "daemon": 500}.get(how, 3000))
    cluster.power_on(id) if how == "power" else cluster.boot(id)
    cluster.until(cluster.at_rest, 60_000)
    assert len(cluster.active("db")) == 1


def call_off_migration(cluster: Cluster, source: str) -> None:
    """Let the service reach its target, although the next plan wants it on *source* again.

    The last daemon restarts meanwhile, because only a membership change interrupts a migration.
    """
    cluster.commit(1, lambda tree: set_standby(tree, source, "on"))
    cluster.until(lambda: "db" in cluster.migrating, 5000, 10)
    cluster.commit(1, lambda tree: set_standby(tree, source, "off"))
    last = max(cluster.machines)
    cluster.kill(last)
    cluster.boot(last)
    cluster.until(lambda: cluster.moved > 0, 10_000)


@pytest.mark.parametrize("options", ["", 'record-pending="false"'])
@pytest.mark.parametrize("seed", range(1, 9))
@pytest.mark.sample(5)
def test_a_service_that_migrated_and_is_being_stopped_is_not_started_elsewhere(
    seed: int, options: str
) -> None:
    """Nothing but its running stop tells that it is there, and the view changes meanwhile."""
    stop = f'<op id="s" name="stop" interval="0" timeout="60s" {options}/></operations>'
    db = DB.format(options).replace("</operations>", stop)
    cluster = Cluster(seed, 4, profile="fast", resources=db)
    cluster.judge.exclusive = {"db"}
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    (source,) = cluster.active("db")
    cluster.faults = Faults(agent_ms=(500, 9000))
    call_off_migration(cluster, source)
    (target,) = cluster.active("db")
    third = next(each for each in cluster.machines.values() if each.name not in (source, target))

    def stops_on_target() -> bool:
        running = {
            (each.name, one.argv[-1])
            for each in cluster.machines.values()
            for one in each.children.values()
        }
        return (target, "stop") in running and (source, "stop") not in running

    cluster.until(stops_on_target, 30_000)
    cluster.power_off(third.node_id)
    cluster.run(12_000)
    cluster.faults = Faults()
    cluster.until(cluster.at_rest, 60_000)
    assert len(cluster.active("db")) == 1


@pytest.mark.sample(4)
@pytest.mark.parametrize("seed", range(1, 5))
def test_a_migrated_service_is_stopped_on_its_target_before_its_source(seed: int) -> None:
    """Until its source is stopped, that one tells where the service went."""
    cluster = Cluster(seed, 3, profile="fast", resources=DB.format(""))
    cluster.judge.exclusive = {"db"}
    cluster.boot()
    cluster.until(cluster.at_rest, 60_000)
    (source,) = cluster.active("db")
    cluster.faults = Faults(agent_ms=(1000, 2000))
    call_off_migration(cluster, source)
    (target,) = cluster.active("db")

    def stopping() -> list[str]:
        return [
            each.name
            for each in cluster.machines.values()
            if any(one.argv[-1] == "stop" for one in each.children.values())
        ]

    cluster.until(lambda: bool(stopping()), 10_000)
    assert stopping() == [target]
    cluster.until(lambda: stopping() == [source], 10_000)
    assert cluster.active("db") == []
    cluster.until(cluster.at_rest, 60_000)
    assert cluster.active("db") == [source]


@pytest.mark.parametrize("delay_ms", [0, 3, 10])
@pytest.mark.parametrize("does_crash", [True, False])
def test_a_service_runs_once_although_its_source_falls_silent_as_it_orders_the_migration(
    does_crash: bool, delay_ms: int
) -> None:
    locations = "".join(
        f'<rsc_location id="on-{node}" rsc="db" node="{node}" score="{score}"/>'
        for node, score in (("n1", 200), ("n3", 100))
    )
    cluster = Cluster(1, 3, resources=DB.format(""), constraints=locations)
    cluster.judge.exclusive = {"db"}
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    cluster.commit(1, lambda tree: set_standby(tree, "n3", "on"))
    cluster.until(cluster.at_rest, 40_000)
    cluster.faults = Faults(agent_ms=(50, 50))
    member = cluster.machines[1].node.member
    assert (cluster.active("db"), member.cluster_state.leader) == (["n1"], 1)
    multicast = member.multicast

    def mute() -> None:
        cluster.network.deaf = {(1, 2), (1, 3)}

    def tell(message, now, **how):
        if isinstance(message, Orders) and message.orders[0].task == "migrate_to":
            member.multicast = multicast
            cluster.at(delay_ms, mute) if delay_ms else mute()
        return multicast(message, now, **how)

    member.multicast = tell
    cluster.commit(1, lambda tree: set_standby(tree, "n1", "on"))
    cluster.until(lambda: bool(cluster.network.deaf), 5000, 1)
    cluster.run(100)
    if does_crash:
        cluster.kill(1)
        cluster.network.deaf.clear()
        cluster.boot(1)
    cluster.commit(2, lambda tree: set_standby(tree, "n3", "off"))  # the next plan chooses n3
    cluster.until(lambda: does_crash or not cluster.machines[1].powered, 20_000)
    cluster.network.deaf.clear()
    cluster.run(5000)
    cluster.until(cluster.at_rest, 60_000)
    assert len(cluster.active("db")) == 1


def running_on_n2(*, may_run_on_n1: bool = True) -> Cluster:
    """Return a cluster whose service runs on n2, and would migrate to n3."""
    scores = {"n1": 0 if may_run_on_n1 else "-INFINITY", "n2": 200, "n3": 100}
    locations = "".join(
        f'<rsc_location id="on-{node}" rsc="db" node="{node}" score="{score}"/>'
        for node, score in scores.items()
    )
    cluster = Cluster(1, 3, profile="fast", resources=DB.format(""), constraints=locations)
    cluster.judge.exclusive = {"db"}
    cluster.boot()
    cluster.until(lambda: cluster.active("db") == ["n2"] and cluster.at_rest(), 60_000)
    return cluster


def begin_migration(cluster: Cluster) -> None:
    """Put n2 in standby, and return when the migration, which takes 4 s, has begun."""
    cluster.faults = Faults(agent_ms=(4000, 4000))
    cluster.commit(2, lambda tree: set_standby(tree, "n2", "on"))
    cluster.until(lambda: "db" in cluster.migrating, 5000, 10)


@pytest.mark.parametrize("after_ms", [1000, 3500])
@pytest.mark.parametrize("fencing", ["slow", "failing"])
@pytest.mark.parametrize("has_other_node", [True, False])
def test_a_service_runs_once_although_its_lost_target_returns_before_it_is_fenced(
    after_ms: int, fencing: str, has_other_node: bool
) -> None:
    """The target has no record of the service, and its frozen daemon cannot stop it."""
    cluster = running_on_n2(may_run_on_n1=has_other_node)
    begin_migration(cluster)
    cluster.run(after_ms)
    cluster.faults = (
        Faults(fence_ms=(15_000, 15_000)) if fencing == "slow" else Faults(fence_fails=1)
    )
    cluster.pause(3, 7000)
    cluster.until(lambda: any("fence n3" in line for line in cluster.trace), 10_000, 10)
    cluster.run(5000)
    assert cluster.active("db") == ["n3"]
    cluster.commit(1, lambda tree: set_standby(tree, "n2", "off"))
    cluster.run(4000)
    cluster.faults = Faults()
    cluster.until(cluster.at_rest, 120_000)
    assert len(cluster.active("db")) == 1


def test_a_service_runs_once_although_quorum_is_lost_with_the_target_of_its_migration() -> None:
    cluster = running_on_n2()
    cluster.switch.lies.add(1)  # it stays off
    cluster.power_off(1)
    cluster.run(8000)
    cluster.until(cluster.at_rest, 60_000)
    begin_migration(cluster)
    cluster.commit(2, lambda tree: set_standby(tree, "n2", "off"))
    cluster.run(3500)
    cluster.faults = Faults()
    cluster.pause(3, 12_000)
    cluster.run(20_000)
    cluster.until(cluster.at_rest, 90_000)
    assert len(cluster.active("db")) == 1


@pytest.mark.parametrize("target", ["frozen", "cut off"])
@pytest.mark.parametrize("restarted", [(1,), (1, 2)], ids=["DC", "DC and source"])
def test_a_service_runs_once_although_only_its_lost_target_remembers_the_migration(
    target: str, restarted: tuple[int, ...]
) -> None:
    """A target that is cut off probes and stops the service before it has arrived."""
    cluster = running_on_n2()
    with patch("tests.sim.moves._carry_out"):  # by chance, it would arrive at once
        begin_migration(cluster)
    cluster.run(1000)
    cluster.faults = Faults(fence_fails=1)
    if target == "frozen":
        cluster.pause(3, 20_000)
    else:
        cluster.network.deaf = {(1, 3), (2, 3), (3, 1), (3, 2)}
    cluster.run(8000)
    assert cluster.active("db") == ["n3"]
    for node in restarted:
        cluster.kill(node)
    cluster.run(300)
    for node in restarted:
        cluster.boot(node)
    cluster.run(6000)
    cluster.commit(1, lambda tree: set_standby(tree, "n2", "off"))
    cluster.run(4000)
    cluster.network.deaf = set()
    cluster.run(8000)
    cluster.faults = Faults()
    cluster.until(cluster.at_rest, 120_000)
    assert len(cluster.active("db")) == 1


def test_a_migration_that_has_ended_causes_no_probe_when_its_source_is_lost() -> None:
    cluster = running_on_n2()
    begin_migration(cluster)
    cluster.faults = Faults()
    cluster.until(lambda: cluster.active("db") == ["n3"] and cluster.at_rest(), 60_000)
    cluster.commit(1, lambda tree: set_standby(tree, "n3", "on"))
    cluster.until(lambda: cluster.active("db") == ["n1"] and cluster.at_rest(), 60_000)
    known = len(cluster.trace)
    cluster.power_off(2)
    cluster.run(8000)
    cluster.until(cluster.at_rest, 60_000)
    assert not [line for line in cluster.trace[known:] if "n3 executor db" in line]


def test_a_migration_whose_source_was_fenced_causes_no_probes_later() -> None:
    """Such a probe would also clear the fail count."""
    cluster = running_on_n2()
    begin_migration(cluster)
    cluster.run(1000)
    cluster.faults = Faults()
    cluster.switch.lies.add(2)  # it stays off
    cluster.power_off(2)
    cluster.run(10_000)
    cluster.commit(1, lambda tree: set_standby(tree, "n3", "on"))
    cluster.until(lambda: cluster.active("db") == ["n1"] and cluster.at_rest(), 60_000)
    known = len(cluster.trace)
    cluster.boot(2)
    cluster.run(10_000)
    assert not [line for line in cluster.trace[known:] if "n3 executor db" in line]


def test_the_dc_probes_a_returning_target_that_does_not_do_so_itself(monkeypatch) -> None:
    """That is how a node of release 0.4 behaves."""
    monkeypatch.setattr(ReceivedOrders, "_probe_incoming_migrations", lambda *_: [])
    test_a_service_runs_once_although_its_lost_target_returns_before_it_is_fenced(
        1000, "failing", has_other_node=True
    )
