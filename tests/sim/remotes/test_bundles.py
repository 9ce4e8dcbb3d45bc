"""Bundles: replicas run in containers, are promoted, and are recovered with their hosts."""

from typing import Any

import pytest

from tests.sim.chaos import RESOURCES
from tests.sim.remotes.bundles_support import bundled, host_of, promoted
from tests.sim.remotes.remotes_support import UNFENCED
from tests.sim.remotes.world import RemoteCluster, append_to


def test_replicas_run_in_containers_and_one_is_promoted():
    cluster = bundled()
    assert sorted(cluster.inside()) == [f"box-podman-{n}/sql" for n in range(3)]
    assert len({host_of(cluster, inside) for inside in cluster.inside()}) == 3
    assert not cluster.judge.fencings


def test_a_container_that_ends_is_started_again_and_no_node_is_fenced():
    cluster = bundled()
    (inside,) = promoted(cluster)
    cluster.end_container(inside.partition("/")[0])
    took_ms = cluster.until(lambda: len(cluster.inside()) == 3 and bool(promoted(cluster)), 30_000)
    cluster.until(cluster.at_rest, 20_000)
    assert took_ms < 5000 and not cluster.judge.fencings


@pytest.mark.parametrize(("properties", "within_ms"), [((), 4000), (UNFENCED, 12_000)])
def test_another_replica_is_promoted_when_the_host_is_lost(properties: Any, within_ms: int):
    """Nothing is waited for but the host's silence and its fencing; without fencing, its stops."""
    cluster = bundled(properties=properties)
    (inside,) = promoted(cluster)
    old = host_of(cluster, inside)
    cluster.power_off(old)
    cluster.until(lambda: bool(promoted(cluster)), within_ms)
    cluster.power_on(old)
    cluster.until(lambda: len(cluster.inside()) == 3, 60_000)
    cluster.until(cluster.at_rest, 20_000)
    assert len(promoted(cluster)) == 1


@pytest.mark.parametrize("restarts", [1, pytest.param(3, marks=pytest.mark.slow)])
def test_container_is_found_by_a_daemon_whose_log_lacks_its_last_restarts(restarts: int):
    cluster = bundled()
    inside = next(name for name in cluster.inside() if name not in promoted(cluster))
    host = cluster.machines[host_of(cluster, inside)]
    host.disk.failing = "read-only file system"
    for _ in range(restarts):
        cluster.end_container(inside.partition("/")[0])
        cluster.run(5000)
        assert inside in host.services

    # The new daemon probes the container before it has heard from the other nodes.
    host.disk.failing = ""
    cluster.kill(host.id)
    cluster.partition((host.id,), tuple({1, 2, 3} - {host.id}))
    cluster.boot(host.id)
    cluster.run(1000)
    cluster.partition()
    cluster.run(10_000)
    assert cluster.at_rest() and not cluster.judge.fencings
    assert not cluster.remote_judge.disagreement()


def test_a_restart_of_the_host_s_daemon_touches_no_container():
    cluster = bundled()
    before = cluster.inside()
    (inside,) = promoted(cluster)
    host = host_of(cluster, inside)
    since = len(cluster.trace)
    cluster.kill(host)
    cluster.run(500)
    cluster.boot(host)
    cluster.run(10_000)
    cluster.until(cluster.at_rest, 30_000)
    assert cluster.inside() == before and not cluster.judge.fencings
    logged = [line.split(maxsplit=3)[3] for line in cluster.trace[since:] if " executor " in line]
    assert not [text for text in logged if " stop " in text or "demote" in text]


@pytest.mark.parametrize("hangs", [False, True])
def test_a_container_without_tools_fails_to_start_and_its_node_stays(hangs: bool):
    cluster = RemoteCluster(1, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    if hangs:
        cluster.containers.hung.add(2)
    else:
        cluster.containers.no_tools[2] = "no space left on device"
    cluster.add_bundle(3)
    cluster.until(lambda: len(cluster.inside()) == 2 and bool(promoted(cluster)), 60_000)
    cluster.until(cluster.at_rest, 90_000)
    assert {host_of(cluster, inside) for inside in cluster.inside()} == {1, 3}
    assert not cluster.judge.fencings and len(cluster.quorate()) == 3
    why = "timed out writing the tools" if hangs else "no space left on device"
    assert any(why in line for line in cluster.trace)


def test_fewer_replicas_and_none_leave_nothing_behind():
    cluster = bundled()
    cluster.add_bundle(2)
    cluster.until(lambda: len(cluster.inside()) == 2, 20_000)
    cluster.until(cluster.at_rest, 20_000)
    cluster.until(lambda: cluster.remote_id("box-2") == 0, 5_000)

    def remove(tree: Any) -> None:
        bundle = tree.find(".//bundle")
        bundle.getparent().remove(bundle)

    cluster.edit(remove)
    cluster.until(lambda: not cluster.inside(), 20_000)
    cluster.until(lambda: cluster.remote_id("box-0") == 0, 20_000)
    cluster.until(cluster.at_rest, 20_000)
    assert not [m for m in cluster.machines.values() if any("box" in name for name in m.services)]
    assert not cluster.judge.fencings


@pytest.mark.parametrize("replicas", (1, 0))
def test_a_removed_replica_is_demoted_and_stopped_before_its_container(replicas: int):
    cluster = bundled(replicas=2)
    cluster.end_container("box-podman-0")
    cluster.until(lambda: len(cluster.inside()) == 2 and cluster.at_rest(), 20_000)
    assert promoted(cluster) == ["box-podman-1/sql"]
    cluster.faults.agent_ms = (5, 2000)
    since = len(cluster.trace)

    def remove(tree: Any) -> None:
        tree.find("configuration/resources").remove(tree.find(".//bundle"))

    cluster.add_bundle(replicas) if replicas else cluster.edit(remove)
    cluster.until(lambda: cluster.remote_id("box-1") == 0, 30_000)
    assert cluster.inside() == ({"box-podman-0/sql": "promoted"} if replicas else {})
    logged = [line.split()[3:] for line in cluster.trace[since:] if " executor " in line]
    assert [words[:3] for words in logged if {"box-1", "box-podman-1"} & {words[0], words[-1]}][
        :4
    ] == [
        ["sql", "demote", "ok"],
        ["sql", "stop", "ok"],
        ["box-1", "stop", "ok"],
        ["box-podman-1", "stop", "ok"],
    ]
    assert replicas == 0 or not [w for w in logged if w[1] == "stop" and "box-0" in (w[0], w[-1])]
    assert not [line for line in cluster.trace[since:] if "fencing of" in line or "failed" in line]


def test_a_scaled_bundle_keeps_its_replicas():
    cluster = bundled(replicas=1)
    before = cluster.inside()
    since = len(cluster.trace)
    cluster.add_bundle(3)
    cluster.until(lambda: len(cluster.inside()) == 3, 20_000)
    cluster.until(cluster.at_rest, 20_000)
    assert before.items() <= cluster.inside().items()
    logged = [line.split(maxsplit=3)[3] for line in cluster.trace[since:] if " executor " in line]
    assert not [text for text in logged if " stop " in text or "demote" in text]


@pytest.mark.parametrize(("policy", "runs"), [("stop", False), ("freeze", True)])
@pytest.mark.parametrize("last", [1, 2, 3])
def test_a_replica_obeys_the_policy_for_lost_quorum(policy: str, runs: bool, last: int):
    cluster = bundled(properties=(("no-quorum-policy", policy),))
    for id in {1, 2, 3} - {last}:
        cluster.switch_off(cluster.machines[id])
    cluster.run(20_000)
    assert bool(cluster.inside()) == runs


def test_without_fencing_a_restarted_daemon_that_is_cut_off_stops_its_containers():
    cluster = bundled(properties=UNFENCED)
    host = host_of(cluster, promoted(cluster)[0])
    cluster.partition((host,), tuple({1, 2, 3} - {host}))
    cluster.kill(host)
    cluster.boot(host)
    cluster.run(25_000)
    assert not cluster.machines[host].services and len(promoted(cluster)) == 1


def test_a_container_that_keeps_ending_moves_with_its_service():
    cluster = bundled(replicas=1)
    limit = '<nvpair id="t" name="migration-threshold" value="2"/>'
    meta = f'<meta_attributes id="d">{limit}</meta_attributes>'
    cluster.edit(lambda tree: append_to(tree, ".//bundle", meta))
    hosts = []
    for _ in range(3):
        hosts.append(host_of(cluster, promoted(cluster)[0]))
        cluster.end_container("box-podman-0")
        cluster.until(lambda: bool(promoted(cluster)) and cluster.at_rest(), 10_000)
    assert hosts[0] == hosts[1] != hosts[2], cluster.tail()


@pytest.mark.parametrize("is_renamed", (False, True))
def test_removed_bundle_stops_after_its_dependents_and_before_its_successor(is_renamed: bool):
    cluster = bundled(replicas=2)
    order = '<rsc_order id="box-first" first="box" then="db"/>'
    cluster.edit(lambda tree: append_to(tree, "configuration/constraints", order))
    cluster.until(cluster.at_rest, 20_000)
    cluster.faults.agent_ms = (5, 2000)
    since = len(cluster.trace)

    def remove(tree: Any) -> None:
        bundle = tree.find(".//bundle")
        constraint = tree.find(".//rsc_order")
        if is_renamed:
            bundle.set("id", "crate")
            constraint.set("first", "crate")
        else:
            bundle.getparent().remove(bundle)
            constraint.getparent().remove(constraint)

    cluster.edit(remove)
    cluster.until(lambda: cluster.remote_id("box-0") == 0 and cluster.at_rest(), 120_000)
    logged = [line.split()[3:5] for line in cluster.trace[since:] if " executor " in line]
    box = [n for n, (name, task) in enumerate(logged) if name.startswith("box") and task == "stop"]
    assert logged.index(["db", "stop"]) < logged.index(["sql", "demote"]) < box[0]
    assert all(n > box[-1] for n, (name, _) in enumerate(logged) if name.startswith("crate"))
    assert cluster.active("db") and len(cluster.inside()) == 2 * is_renamed
    assert not cluster.judge.fencings


@pytest.mark.parametrize("has_node_maintenance", [False, True])
def test_bundle_keeps_its_primary_and_fails_over_after_a_restart_in_maintenance(
    typed, has_node_maintenance: bool
):
    cluster = bundled(count=2, replicas=2)
    cluster.containers.scores_on_monitor = False
    (primary,) = promoted(cluster)
    since = len(cluster.trace)
    host = host_of(cluster, primary)
    lines = [
        "maintenance on",
        "cluster stop --all",
        "cluster start --all --wait",
        "maintenance off",
    ]
    if has_node_maintenance:
        lines = [f"node maintenance n{host}", *lines, f"node unmaintenance n{host}"]
    for line in lines:
        assert typed(cluster, 1, line).status == 0, line
        cluster.run(2000)
    assert not [line for line in cluster.trace[since:] if " stop ok" in line or " demote " in line]
    assert promoted(cluster) == [primary]
    cluster.switch_off(cluster.machines[host])
    cluster.until(lambda: bool(promoted(cluster)), 30_000)
