"""The restart of `pcsx install-unit --restart` never costs other nodes their quorum."""

import time
from collections.abc import Callable

import pytest

from pcsx.cib.edit import nodes, restarts
from pcsx.errors import Failed
from pcsx.protocol import Tool
from pcsx.shell.install import restarting
from pcsx.shell.install.restart_blockers import OnlinePeer, QuorumOutlook, quorum_blocker
from pcsx.shell.sources.live import LiveSource
from tests.sim.cluster import Cluster, set_property
from tests.sim.membership.daemon_restart_support import UNFENCED, settle
from tests.sim.membership.daemon_restart_support import started as with_primary
from tests.sim.membership.feature_levels_support import stored_at
from tests.sim.remotes.guests_support import hosted
from tests.sim.remotes.remotes_support import served
from tests.sim.resources.left_running_support import stop_daemon

RESOURCES = """
<primitive id="power" class="stonith" type="fence_pcsx_demo"/>
<clone id="all"><primitive id="web" class="ocf" provider="pcsx" type="dummy"/></clone>
"""


class Killed(Exception):
    """The command's process ends here."""


def started(count: int = 3, **more) -> Cluster:
    cluster = Cluster(1, count, resources=RESOURCES, **more)
    cluster.boot()
    cluster.until(cluster.at_rest, 30_000)
    return cluster


@pytest.fixture
def upgrade(typed, monkeypatch):
    """Restart a daemon as the packages do; *meanwhile* runs while it is down."""

    def run(cluster: Cluster, id: int, meanwhile: Callable[[], object] = tuple, **more) -> None:
        def restart_daemon() -> None:
            stop_daemon(cluster, id)
            cluster.run(500)
            meanwhile()
            cluster.run(6000)
            cluster.boot(id)

        def wall_s() -> float:
            return cluster.machines[id].clock.now(cluster.now_ms).wall.timestamp()

        with typed.connected(cluster, id), monkeypatch.context() as patch:
            patch.setattr(time, "time", wall_s)
            restarting.DaemonRestart(LiveSource(60), restart_daemon, print, **more).run()

    return run


def node_attributes(cluster: Cluster, name: str) -> dict[str, str]:
    member = next(m.node.member for m in cluster.members() if m.node.member is not None)
    return nodes.attributes(member.ledger.replica.cib).get(name, {})


def assert_undisturbed(cluster: Cluster, since: int) -> None:
    settle(cluster)
    assert not [
        line for line in cluster.trace[since:] if " stop ok" in line and "power" not in line
    ]
    assert not cluster.judge.fencings


def stop_node(cluster: Cluster, id: int) -> None:
    stop_daemon(cluster, id)
    cluster.run(100)
    settle(cluster)


@pytest.mark.sample(9)
@pytest.mark.parametrize("properties", [(), UNFENCED], ids=["fencing", "no fencing"])
@pytest.mark.parametrize(
    ("count", "down", "options"),
    [
        (1, 0, ()),
        (2, 0, ()),
        (2, 1, ()),
        (3, 0, ()),
        (3, 1, (("last_man_standing", "1"),)),
        (4, 0, (("auto_tie_breaker", "1"),)),
        (5, 1, (("wait_for_all", "1"),)),
    ],
)
def test_upgrade_of_each_node_disturbs_nothing(upgrade, count, down, options, properties):
    cluster = started(count, options=options, properties=properties)
    if down:
        stop_node(cluster, count)
    since = len(cluster.trace)
    for id in range(1, count + 1 - down):
        upgrade(cluster, id)
        assert node_attributes(cluster, f"n{id}") == {}
    assert_undisturbed(cluster, since)


@pytest.mark.parametrize(
    ("count", "down", "change", "why"),
    [
        (3, 1, "", "n2 would lose quorum without n1 while n3 cannot vote"),
        (4, 1, "", "n2 and n3 would lose quorum without n1 while n4 cannot vote"),
        (3, 0, "votes.n1=3", "n2 and n3 would lose quorum without n1"),
        (2, 0, "auto_tie_breaker=1", "n2 would lose quorum without n1"),
    ],
)
@pytest.mark.sample(4)
def test_upgrade_that_would_cost_quorum_needs_maintenance_mode(
    typed, upgrade, count, down, change, why
):
    cluster = started(count)
    if change:
        assert typed(cluster, 1, f"quorum update {change} --force").status == 0
    if down:
        stop_node(cluster, count)
    since = len(cluster.trace)
    boots = cluster.machines[1].boots
    with pytest.raises(Failed, match=f"old version, because {why}$") as refused:
        upgrade(cluster, 1)
    assert cluster.machines[1].boots == boots and node_attributes(cluster, "n1") == {}
    assert "pcsx maintenance on" in refused.value.hint

    assert typed(cluster, 1, "maintenance on").status == 0
    upgrade(cluster, 1)
    assert typed(cluster, 1, "maintenance off").status == 0
    assert_undisturbed(cluster, since)


@pytest.mark.parametrize(
    ("outlook", "is_frozen", "why"),
    [
        (QuorumOutlook((OnlinePeer("n2", 1),), 2, 2, 1), False, ""),
        (
            QuorumOutlook((OnlinePeer("n2", 1),), 1, 2, 0, ("the witness",)),
            False,
            "the witness cannot",
        ),
        (
            QuorumOutlook((OnlinePeer("n2", 1, reaches_witness=False),), 2, 2, 1),
            False,
            "witness cannot",
        ),
        (
            QuorumOutlook((OnlinePeer("n2", 1), OnlinePeer("n3", 1, can_vote=False)), 2, 2),
            False,
            "n3 cannot",
        ),
        (QuorumOutlook((), 1, 2, 1, ("n2",)), False, ""),
        (QuorumOutlook((), 1, 2, 1, ("n2",), waits_for_all=True), False, "wait_for_all"),
        (
            QuorumOutlook((OnlinePeer("n2", 1),), 1, 2, 0, ("n3",), waits_for_all=True),
            True,
            "wait_for",
        ),
        (
            QuorumOutlook((OnlinePeer("n2", 1, resets_without_quorum=True),), 1, 2),
            True,
            "lose quorum",
        ),
    ],
)
def test_only_votes_that_can_be_cast_count(outlook, is_frozen, why):
    blocker = quorum_blocker(outlook, "n1", is_frozen=is_frozen)
    assert why in blocker.why if why else blocker is None


@pytest.mark.slow
def test_second_upgrade_waits_while_another_node_restarts(upgrade, monkeypatch):
    cluster = started()
    monkeypatch.setattr(restarting, "TURN_TIMEOUT_S", 3)

    def upgrade_n2() -> None:
        with pytest.raises(Failed, match="n1 is restarting its daemon"):
            upgrade(cluster, 2)

    upgrade(cluster, 1, upgrade_n2) and upgrade(cluster, 2)


def test_two_upgrades_that_begin_together_do_not_both_go_ahead(upgrade, monkeypatch):
    cluster = started()
    read_outlook = restarting.read_outlook
    monkeypatch.setattr(restarting, "TURN_TIMEOUT_S", 3)

    def overtaken(source, me):
        base = source.cib()
        source.commit(base, restarts.with_restart(base, "n2", int(time.time()) + 60), "other")
        return read_outlook(source, me)

    monkeypatch.setattr(restarting, "read_outlook", overtaken)
    with pytest.raises(Failed, match="n2 is restarting its daemon"):
        upgrade(cluster, 1)


def test_maintenance_of_an_administrator_stays(typed, upgrade):
    cluster = started()
    assert typed(cluster, 2, "node maintenance").status == 0
    upgrade(cluster, 2)
    assert node_attributes(cluster, "n2") == {"maintenance": "on"}


@pytest.mark.sample(2)
@pytest.mark.parametrize("kind", ["member", "remote"])
def test_service_stopped_by_hand_in_maintenance_puts_off_the_restart(
    typed, upgrade, monkeypatch, kind
):
    cluster, id, name = (started(), 2, "web") if kind == "member" else (served(), 4, "db")
    assert typed(cluster, 1, f"node maintenance n{id}").status == 0
    cluster.run(2000)
    services = cluster.machines[id].services
    state = services.pop(name)
    monkeypatch.setattr(
        "pcsx.shell.install.restart_blockers.run_without_daemon",
        lambda probe: {"rc": 0 if probe.resource in services else 7},
    )
    with pytest.raises(Failed, match=f"another node would take over {name}, found stopped"):
        upgrade(cluster, id)
    services[name] = state
    upgrade(cluster, id)


def test_primary_demoted_by_hand_in_maintenance_puts_off_the_restart(typed, upgrade):
    cluster = with_primary()
    assert typed(cluster, 1, "node maintenance n2").status == 0
    cluster.run(2000)
    cluster.machines[2].services["sql"] = cluster.machines[3].services["sql"]
    with pytest.raises(Failed, match="another node would take over sql, found"):
        upgrade(cluster, 2)
    cluster.machines[2].services["sql"] = "promoted"
    upgrade(cluster, 2)


@pytest.mark.parametrize("words", ["node maintenance n2", "maintenance on --node n2", ""])
@pytest.mark.sample(3)
def test_maintenance_requested_during_the_restart_outlasts_it(typed, upgrade, words):
    cluster = started()

    def request() -> None:
        if words:
            assert typed(cluster, 1, words).status == 0
        else:
            call = cluster.ask(1, Tool("crm_attribute", ("-Nn2", "-nmaintenance", "-von")))
            cluster.until(lambda: call.done, 5000)

    upgrade(cluster, 2, request)
    assert list(node_attributes(cluster, "n2")) == ["maintenance"]


def test_timed_maintenance_requested_during_the_restart_ends_on_time(typed, upgrade):
    cluster = started()
    upgrade(cluster, 2, lambda: typed(cluster, 1, "maintenance on --node n2 --for 30s"))
    assert list(node_attributes(cluster, "n2")) == ["maintenance"]
    cluster.until(lambda: not node_attributes(cluster, "n2"), 60_000)


def test_maintenance_of_a_killed_command_ends_once_the_node_is_back(upgrade, monkeypatch):
    cluster = started()
    monkeypatch.setattr(restarting, "REJOIN_TIMEOUT_S", 10)
    since = len(cluster.trace)

    def kill() -> None:
        raise Killed

    with pytest.raises(Killed):
        upgrade(cluster, 2, kill)
    cluster.run(40_000)
    assert node_attributes(cluster, "n2")["maintenance"] == "on"
    cluster.boot(2)
    cluster.until(lambda: not node_attributes(cluster, "n2"), 30_000)
    assert_undisturbed(cluster, since)


def test_node_without_quorum_or_with_locks_keeps_its_daemon(upgrade):
    cluster = started()
    with pytest.raises(Failed, match="would be fenced after a restart") as refused:
        upgrade(cluster, 2, holds_locks=True)
    assert "pcsx node standby n2" in refused.value.hint
    cluster.partition((2,), (1, 3))
    with pytest.MonkeyPatch.context() as patch, pytest.raises(Failed, match="without quorum"):
        patch.setattr(cluster, "power_off", lambda _id: None)
        cluster.run(8000)
        upgrade(cluster, 2)


@pytest.mark.parametrize("properties", [(), UNFENCED], ids=["fencing", "no fencing"])
@pytest.mark.sample(2)
def test_upgrade_of_a_remote_node_and_of_its_host_disturbs_nothing(upgrade, properties):
    cluster = served(properties=properties)
    since = len(cluster.trace)
    upgrade(cluster, 4, is_busy_remote=True)
    cluster.run(3000)
    upgrade(cluster, cluster.host_of("n4").id)
    cluster.run(10_000)
    assert not [line for line in cluster.trace[since:] if "db stop" in line], cluster.tail(90)
    assert cluster.active("db") == ["n4"] and not cluster.judge.fencings


@pytest.mark.parametrize("kind", ["guest", "remote of the only member"])
@pytest.mark.sample(2)
def test_host_without_fencing_waits_until_its_dependents_are_drained(typed, upgrade, kind):
    cluster = hosted(properties=UNFENCED) if kind == "guest" else served(1, 1, properties=UNFENCED)
    (name,) = cluster.active("db")
    host = cluster.host_of(name).id
    with pytest.raises(Failed, match=f"the services on {name} would stop"):
        upgrade(cluster, host)
    assert typed(cluster, host, f"node drain {name}").status == 0
    upgrade(cluster, host)


def test_remote_node_upgrades_itself_under_access_lists(upgrade):
    cluster = served()
    cluster.edit(lambda tree: set_property(tree, "enable-acl", "true"))
    since = len(cluster.trace)
    seen = {}
    upgrade(cluster, 4, lambda: seen.update(node_attributes(cluster, "n4")))
    assert seen["maintenance"] == "on" and restarts.MARK in seen
    cluster.run(3000)
    assert node_attributes(cluster, "n4") == {}
    assert not [line for line in cluster.trace[since:] if "db stop" in line]


def test_daemon_is_not_restarted_in_a_cluster_before_the_last_release(upgrade):
    cluster = stored_at(4)
    for machine in cluster.machines.values():
        machine.features = (1, 4)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    with pytest.raises(Failed, match=r"not restarted .* upgraded to pcsx 0\.8\.0"):
        upgrade(cluster, 1)
    assert cluster.machines[1].boots == 1 and node_attributes(cluster, "n1") == {}
