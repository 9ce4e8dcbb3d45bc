"""A web service and a database survive the loss of machines, cables and daemons."""

import time
from collections.abc import Iterator

import pytest

from tests.figures import Figure
from tests.machines.cluster import WEB, Cluster
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S, move_by, switched_on_again
from tests.machines.watch import Client

pytestmark = pytest.mark.live


@pytest.fixture(autouse=True)
def whole(cluster: Cluster) -> Iterator[None]:
    """Begin and end each scenario with all nodes online and all services up, and nothing twice."""
    until(cluster.whole, PATIENCE_S, "all services run before the scenario")
    yield
    try:
        until(cluster.whole, PATIENCE_S, "all nodes and services are back")
    finally:
        cluster.check_ran_once()


def test_power_cut_of_the_leader(cluster: Cluster, figure: Figure):
    leader = cluster.dc()
    before = cluster.fenced()
    began = time.monotonic()
    cluster.machines.cut_power(leader)
    until(lambda: cluster.dc() not in ("", leader), PATIENCE_S, "another node leads")
    figure("power cut of the leader", "another node leads", time.monotonic() - began)
    until(lambda: cluster.fenced() == [leader, *before], PATIENCE_S, "the leader is fenced")
    figure("power cut of the leader", "the lost node is fenced", time.monotonic() - began)


def test_power_cut_of_the_primary_loses_no_data(cluster: Cluster, figure: Figure):
    primary = cluster.place("db", "Promoted")
    replica = cluster.place("db", "Unpromoted")
    cluster.run("redis-cli -e set told before", primary)
    until(
        lambda: cluster.run("redis-cli get told", replica).strip() == "before",
        PATIENCE_S,
        "the replica follows the primary",
    )
    began = time.monotonic()
    # Back before the replica is promoted, the lost machine would have an equal score and no data.
    with cluster.machines.unplugged(primary):
        until(
            lambda: cluster.place("db", "Promoted") not in ("", primary),
            PATIENCE_S,
            "another machine is the primary",
        )
    figure("power cut of the primary", "the replica is promoted", time.monotonic() - began)
    heir = cluster.place("db", "Promoted")
    assert cluster.run("redis-cli get told; redis-cli -e set told after", heir).split() == [
        "before",
        "OK",
    ]


def test_cable_cut_of_the_active_machine(cluster: Cluster, figure: Figure):
    before = cluster.fenced()
    lost = move_by(cluster, figure, "cable cut", cluster.machines.cut_cable)
    assert cluster.fenced() == [lost, *before]
    cluster.machines.reconnect_cable(lost)


def test_reboot_of_the_active_machine_fences_nothing(cluster: Cluster, figure: Figure):
    before = cluster.fenced()
    with switched_on_again(cluster.machines) as rebooted:
        move_by(cluster, figure, "reboot", lambda node: cluster.run("systemctl reboot", node))
        until(lambda: rebooted and cluster.whole(), PATIENCE_S, "all nodes and services are back")
    assert cluster.fenced() == before


def test_stop_of_the_daemon_moves_its_services(cluster: Cluster, figure: Figure):
    before = cluster.fenced()
    stopped = move_by(
        cluster,
        figure,
        "systemctl stop pcsx",
        lambda node: cluster.run("systemctl stop pcsx", node),
    )
    cluster.run("systemctl start pcsx", stopped)
    assert cluster.fenced() == before


def test_restart_of_the_daemon_while_services_run(cluster: Cluster, figure: Figure):
    active = cluster.place("nginx")
    before = cluster.fenced()
    with Client(cluster.machines, WEB) as client:
        until(lambda: client.last, 60, "the service answers before the scenario")
        cluster.run("systemctl restart pcsx", active)
        until(cluster.whole, PATIENCE_S, "all nodes and services are back")
        ended = time.monotonic()
        until(lambda: client.last > ended, 60, "the service answers after the scenario")
    figure("systemctl restart pcsx", "longest time without an answer", client.longest_s)
    assert cluster.fenced() == before


def test_report_and_journal_tell_the_failovers(cluster: Cluster, figure: Figure):
    if not cluster.fenced():
        move_by(cluster, figure, "power cut, reported", cluster.machines.cut_power)
    lost = cluster.fenced()[0]
    journals = cluster.machines.everywhere("journalctl -t pcsx --no-pager")
    logged = "".join(journal.out for journal in journals)
    assert f"fencing of {lost} done" in logged
    assert "nginx start ok" in logged
    report = cluster.run("pcsx report /tmp/fault.tar.gz >&2 && tar -xzOf /tmp/fault.tar.gz")
    assert "cluster setup" in report or "stonith create power" in report
    assert lost in report
