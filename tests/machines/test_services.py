"""The pages on Apache, HAProxy and the agent pgsql, with clients, moves and power cuts."""

import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from tests.figures import Figure
from tests.machines.cluster import Cluster
from tests.machines.pages import (
    PATIENCE_S,
    Visitor,
    fenced_cluster,
    follow,
    section,
    standby_warnings,
)
from tests.machines.postgresql import Database, Writer
from tests.machines.rig import NET, until

pytestmark = pytest.mark.live

SERVER = """cat >/etc/systemd/system/behind.service <<EOF
[Service]
ExecStart=python3 -m http.server 8080 --directory /var/www/html
[Install]
WantedBy=multi-user.target
EOF
systemctl enable --now behind"""
"""A web server behind HAProxy."""


@pytest.fixture(scope="module")
def services(deb: Path) -> Iterator[Cluster]:
    packages = "apache2 haproxy postgresql"
    with fenced_cluster(deb, "services", light=True, release=13, packages=packages) as cluster:
        yield cluster


def refusal(cluster: Cluster, commands: list[tuple[str, str]]) -> str:
    """Return why the recipe among *commands* is refused, even as a plan."""
    recipe = next(line for _, line in commands if "recipe run" in line)
    ran = cluster.machines.run("n1", f"{recipe} --plan", check=False)
    assert ran.status == 1, ran.out
    return ran.out


def has_page(cluster: Cluster, address: str, port: int) -> bool:
    with cluster.machines.connect(address, port, 1) as client:
        client.sendall(b"GET / HTTP/1.0\r\n\r\n")
        return b"Apache2 Debian Default Page" in client.makefile("rb").read()


def test_apache_and_haproxy_serve_through_a_move_a_power_cut_and_a_freeze(
    services: Cluster, figure: Figure
):
    machines = services.machines
    machines.everywhere(SERVER, ["n2", "n3"])
    for heading, fault in (("Apache", "disable --now apache2"), ("HAProxy", "has no frontend")):
        commands = section("services/apache-haproxy", heading)
        follow(services, commands[:1])
        assert fault in refusal(services, commands)
        assert "-server on n" in follow(services, commands[1:])
    with (
        Visitor(partial(has_page, services, f"{NET}.80", 80)) as shop,
        Visitor(partial(has_page, services, f"{NET}.85", 8000)) as balancer,
    ):
        visitors = {"shop": shop, "balancer": balancer}

        def measure(what: str, began: float, *ids: str) -> None:
            for id in ids:
                visitors[id].wait_for_a_success()
                figure(id, f"no page {what}", visitors[id].longest_gap_s(began))

        for id, visitor in visitors.items():
            if services.place(f"{id}-server") != "n1":
                services.run(f"pcsx resource move {id} n1 --wait")
            visitor.wait_for_a_success()
        began = time.monotonic()
        follow(services, section("services/apache-haproxy", "Move the service"))
        measure("in a move", began, *visitors)
        assert (services.place("shop-server"), services.place("balancer-server")) == ("n2", "n3")
        services.run("apache2ctl graceful", "n2")
        services.run("systemctl reload haproxy", "n3")
        for id, node in (("shop", "n2"), ("balancer", "n3")):
            assert services.place(f"{id}-server") == node
            began = time.monotonic()
            with machines.unplugged(node):
                measure("after a power cut", began, id)
            until(lambda: len(services.online()) == 3, PATIENCE_S, f"{node} is back")
            services.run("pcsx resource enable shop balancer --wait")
        assert not services.status()["failures"]
        for id, name in (("shop", "apache2"), ("balancer", "haproxy")):
            began = time.monotonic()
            services.run(f"kill -STOP $(pidof {name})", services.place(f"{id}-server"))
            measure("when it froze", began, id)
    assert sorted(services.fenced()) == ["n2", "n3"]
    services.run("pcsx resource delete shop balancer --wait")


def set_up_pgsql(services: Cluster) -> None:
    commands = section("services/pgsql", "Set up replication")
    follow(services, commands[:1])
    # The image has one database for all, and its unit belongs to another package.
    services.run("pg_dropcluster 17 main && pg_createcluster 17 main -- --no-sync", "n3")
    services.machines.everywhere("systemctl enable --now postgresql")
    refused = refusal(services, commands)
    faults = ("disable --now postgresql", "listen_addresses", "host replication")
    for fault in (*faults, "not replicas of the same database"):
        assert fault in refused, refused
    assert "pgsql RA" not in services.run("cat /etc/postgresql/17/main/postgresql.conf")
    assert "db-server on n1: promoted" in follow(services, commands[1:])


def test_pgsql_loses_no_row_and_its_former_primaries_come_back_by_the_page(
    services: Cluster, figure: Figure
):
    machines = services.machines
    database = Database(services)
    if "db-server" not in services.run("pcsx status --full || :"):
        set_up_pgsql(services)

    def wait_until_whole() -> None:
        kinds = ["", "asynchronous replica, not eligible for promotion", "replica, synchronous"]
        until(lambda: sorted(database.health().values()) == kinds, PATIENCE_S, "all replicate")

    def bring_back(node: str) -> None:
        steps = section("services/pgsql", "Rebuild a former primary")
        follow(services, [(node, line.replace(" n1 ", f" {node} ")) for _, line in steps])
        wait_until_whole()

    wait_until_whole()
    assert not standby_warnings(services)
    database.make_table()
    with Writer(machines) as writer:
        writer.wait_for_a_row()
        began = time.monotonic()
        follow(services, section("services/pgsql", "Switch over"))
        writer.wait_for_a_row()
        figure("pgsql", "no write in a switchover", writer.longest_gap_s(began))
        bring_back("n1")
        lost = database.primary()
        began = time.monotonic()
        assert lost != "n1"
        machines.run(lost, "kill -STOP $(pgrep -f '[w]alsender')")
        database.sql(lost, "SET synchronous_commit = local; INSERT INTO seen VALUES (-1)")
        with machines.unplugged(lost):
            writer.wait_for_a_row()
            figure("pgsql", "no write after a power cut", writer.longest_gap_s(began))
        status = partial(services.run, "pcsx status || :", database.primary())
        until(lambda: "might have diverged" in status(), PATIENCE_S, "status shows the fix")
        services.run("rm /var/lib/pgsql/tmp/PGSQL.lock; pcsx resource cleanup db --wait", lost)
        until(lambda: "is not replicating" in status(), PATIENCE_S, "status warns of wrong rows")
        bring_back(lost)
        writer.wait_for_a_row()
    rows = database.rows(database.primary())
    assert not set(writer.acknowledged) - rows, "acknowledged rows are lost"
    assert -1 not in rows
    for node in machines.nodes:
        until(lambda n=node: database.rows(n) == database.rows(lost), 60, f"{node} has the same")
    assert "ready to accept" in services.run("cat /var/log/postgresql/postgresql-17-main.log")
