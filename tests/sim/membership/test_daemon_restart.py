"""Transient attributes outlive a restart of the daemon, but no reboot, fencing or cluster stop."""

import pytest

from pcsx.cib.state.saved_attributes import SavedAttributes
from pcsx.daemon import events
from pcsx.daemon.executor.carryover import FRESH_MS
from pcsx.protocol import ConfirmFence
from tests.sim.cluster import Cluster
from tests.sim.membership.daemon_restart_support import (
    UNFENCED,
    set_attribute,
    settle,
    started,
)
from tests.sim.remotes.hands_off_support import maintain as maintain_remote
from tests.sim.remotes.hands_off_support import terminate
from tests.sim.remotes.remotes_support import served
from tests.sim.resources.left_running_support import maintain, stop_daemon


def attributes(cluster: Cluster, id: int) -> dict[str, str]:
    """Return the attributes of node *id* as another node sees them, without the daemon's own."""
    observer = cluster.machines[1 if id != 1 else 2].node.member.cluster_state
    stored = observer.node_table.nodes[id].attributes
    return {name: value for name, value in stored.items() if "#" not in name[:1] or "lsn" in name}


def disturbances(cluster: Cluster, since: int) -> list[str]:
    ended = ("web stop ok", "sql stop ok", "sql demote ok")
    return [line for line in cluster.trace[since:] if any(text in line for text in ended)]


def restart(cluster: Cluster, id: int, absent_ms: int = 500) -> None:
    maintain(cluster, "node", id, on=True)
    stop_daemon(cluster, id)
    cluster.run(absent_ms)
    cluster.boot(id)
    settle(cluster)
    maintain(cluster, "node", id, on=False)
    settle(cluster)


@pytest.mark.parametrize("properties", [(), UNFENCED], ids=["fencing", "no fencing"])
@pytest.mark.sample(2)
def test_restart_in_maintenance_keeps_attributes_and_moves_nothing(properties):
    cluster = started(properties=properties)
    before = [attributes(cluster, id) for id in (2, 3)]
    since = len(cluster.trace)
    for id in (2, 3, 2):
        restart(cluster, id)
    assert [attributes(cluster, id) for id in (2, 3)] == before
    assert not disturbances(cluster, since)


def test_crash_keeps_attributes_and_moves_nothing():
    cluster = started()
    before = attributes(cluster, 2)
    since = len(cluster.trace)
    for _ in range(2):
        cluster.kill(2)
        cluster.boot(2)
        cluster.run(20)
    settle(cluster)
    assert attributes(cluster, 2) == before and not cluster.judge.fencings
    assert not disturbances(cluster, since)


@pytest.mark.slow
def test_restart_of_all_daemons_at_once_keeps_attributes():
    cluster = started()
    before = attributes(cluster, 2)
    since = len(cluster.trace)
    maintain(cluster, "cluster", 0, on=True)
    for id in (1, 2, 3):
        stop_daemon(cluster, id)
    cluster.run(500)
    cluster.boot()
    settle(cluster)
    maintain(cluster, "cluster", 0, on=False)
    settle(cluster)
    assert attributes(cluster, 2) == before and not disturbances(cluster, since)


def test_transient_standby_outlives_a_restart_without_maintenance():
    cluster = started()
    set_attribute(cluster, 3, "standby", "-Uon")
    set_attribute(cluster, 3, "pingd", "-B1", "-d60s")
    set_attribute(cluster, 3, "pingd", "-D")
    set_attribute(cluster, 3, "#node-unfenced", "-U1")
    settle(cluster)
    stop_daemon(cluster, 3)
    cluster.run(5000)
    cluster.boot(3)
    settle(cluster)
    assert attributes(cluster, 3)["standby"] == "on" and not cluster.machines[3].services
    assert not {"pingd", "#node-unfenced"} & cluster.machines[3].node.member.local.attributes.keys()


def test_commands_delete_a_transient_attribute_that_would_override_them(typed):
    cluster = started()
    for name, value, words in (
        ("maintenance", "true", "node unmaintenance n3"),
        ("maintenance", "true", "maintenance off --node n3"),
        ("standby", "on", "node unstandby n3"),
        ("standby", "off", "node standby n3"),
        ("standby", "off", "node drain n3"),
        ("maintenance", "false", "node maintenance n3"),
        ("maintenance", "false", "maintenance on --node n3"),
    ):
        set_attribute(cluster, 3, name, f"-U{value}")
        cluster.run(200)
        assert name in attributes(cluster, 3) and typed(cluster, 1, words).status == 0
        cluster.run(200)
        assert name not in attributes(cluster, 3), words


def test_long_absence_drops_what_agents_saw_but_keeps_the_primary():
    cluster = started()
    since = len(cluster.trace)
    restart(cluster, 3, FRESH_MS + 1000)
    assert attributes(cluster, 3) == {"pingd": "1", "fail-count-web#monitor_1000": "2"}
    restart(cluster, 2, FRESH_MS + 1000)
    assert attributes(cluster, 2) == {"pingd": "1", "master-sql": "1000"}
    assert not disturbances(cluster, since)


def test_changes_during_the_absence_correct_the_inherited_values(typed):
    cluster = started()
    maintain(cluster, "node", 3, on=True)
    stop_daemon(cluster, 3)
    cluster.run(1000)
    set_attribute(cluster, 3, "master-sql", "-U-INFINITY", via=2)
    assert typed(cluster, 1, "resource cleanup web").status == 0
    cluster.boot(3)
    settle(cluster)
    assert attributes(cluster, 3) == {"pingd": "1", "master-sql": "-INFINITY", "#private:lsn": "7"}


def test_crash_of_a_daemon_that_has_long_been_idle_is_no_long_absence():
    cluster = started()
    before = attributes(cluster, 3)
    cluster.run(FRESH_MS)
    cluster.deliver(cluster.machines[3], events.Load(0, 1))
    cluster.run(100)
    cluster.kill(3)
    cluster.boot(3)
    settle(cluster)
    assert attributes(cluster, 3) == before


@pytest.mark.parametrize("is_drained", [False, True])
def test_fencing_without_a_reboot_discards_attributes(is_drained):
    cluster = started()
    if not is_drained:
        maintain(cluster, "node", 2, on=True)
    stop_daemon(cluster, 2)
    cluster.run(2000)
    cluster.machines[2].services.clear()
    call = cluster.ask(1, ConfirmFence("n2"))
    cluster.until(lambda: call.done, 20_000)
    assert call.ok is not None, call.replies
    # A run that ends before it has heard of the fencing must not launder the attributes.
    cluster.boot(2)
    cluster.kill(2)
    cluster.boot(2)
    settle(cluster)
    assert attributes(cluster, 2) == {}
    assert SavedAttributes.from_text(cluster.machines[2].saved_attributes).attributes == ()


def test_takeover_without_fencing_discards_the_former_primarys_score():
    cluster = started(properties=UNFENCED)
    cluster.kill(2)
    cluster.machines[2].services.clear()
    cluster.until(lambda: cluster.machines[3].services["sql"] == "promoted", FRESH_MS - 10_000)
    cluster.boot(2)
    settle(cluster)
    assert attributes(cluster, 2) == {} and cluster.machines[3].services["sql"] == "promoted"


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.sample(2)
def test_cluster_stop_discards_attributes(typed, restarts):
    cluster = started()
    assert typed(cluster, 3, "cluster stop").status == 0
    assert cluster.machines[3].saved_attributes == ""
    if restarts:
        stop_daemon(cluster, 3)
        cluster.run(100)
        cluster.boot(3)
    assert typed(cluster, 3, "cluster start").status == 0
    settle(cluster)
    assert attributes(cluster, 3) == {}


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.sample(2)
def test_cluster_stop_that_leaves_services_running_keeps_the_primary(typed, restarts):
    cluster = started()
    before = attributes(cluster, 2)
    since = len(cluster.trace)
    assert typed(cluster, 1, "maintenance on").status == 0
    assert typed(cluster, 1, "cluster stop --all").status == 0
    if restarts:
        stop_daemon(cluster, 2)
        cluster.run(100)
        cluster.boot(2)
    for id in (1, 2, 3):
        assert typed(cluster, id, "cluster start").status == 0
    settle(cluster)
    assert typed(cluster, 1, "maintenance off").status == 0
    settle(cluster)
    assert attributes(cluster, 2) == before and not disturbances(cluster, since)


def test_remote_node_keeps_attributes_through_a_restart_and_a_crash():
    cluster = served()
    remote = cluster.machines[1].node.member.cluster_state.id_of("n4")
    set_attribute(cluster, 4, "pingd", "-U1", via=1)
    maintain_remote(cluster, "node", on=True)
    terminate(cluster)
    cluster.run(500)
    cluster.boot(4)
    cluster.run(5000)
    maintain_remote(cluster, "node", on=False)
    cluster.kill(4)
    cluster.boot(4)
    cluster.run(5000)
    assert cluster.online("n4") and attributes(cluster, remote) == {"pingd": "1"}


def test_remote_node_that_was_fenced_without_a_reboot_discards_attributes():
    cluster = served()
    remote = cluster.machines[1].node.member.cluster_state.id_of("n4")
    set_attribute(cluster, 4, "pingd", "-U1", via=1)
    cluster.run(1000)
    saved = cluster.machines[4].saved_attributes
    assert "pingd" in saved
    cluster.kill(4)
    # Fencing by storage leaves the machine on, with its file.
    with pytest.MonkeyPatch.context() as patch:
        start = cluster._start
        patch.setattr(
            cluster, "_start", lambda m: (setattr(m, "saved_attributes", saved), start(m))
        )
        cluster.until(lambda: cluster.judge.fencings and cluster.online("n4"), 120_000)
    cluster.run(5000)
    assert attributes(cluster, remote) == {}
