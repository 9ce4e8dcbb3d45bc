"""The page on Galera, with a client that writes, through a move, power cuts and a new node.

The client runs on n4, which joins the cluster only in the last test.
"""

import contextlib
import re
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.figures import Figure
from tests.machines.cluster import Cluster
from tests.machines.pages import PATIENCE_S, fenced_cluster, follow, section, standby_warnings
from tests.machines.rig import NET, until
from tests.machines.writes import NumberWriter

pytestmark = pytest.mark.live

PAGE = "services/galera"
PACKAGES = "mariadb-server mariadb-backup galera-4 openssl redis-server"
SERVERS = ["n1", "n2", "n3"]
CLIENT = f"timeout 2 mariadb --skip-ssl -h {NET}.82 -u app -pPASSWORD app"


def promoted(cluster: Cluster) -> list[str]:
    clones = [one for one in cluster.status()["resources"] if one["id"] == "galera"]
    instances = [one for clone in clones for one in clone["children"] if not one["pending"]]
    return sorted(one["nodes"][0] for one in instances if one["role"] == "Promoted")


def wait_for(cluster: Cluster, servers: list[str]) -> None:
    """Wait until just these servers are promoted, and the address runs."""
    try:
        until(
            lambda: promoted(cluster) == servers and cluster.place("galera-ip"),
            2 * PATIENCE_S,
            f"{servers} serve",
            2,
        )
    except BaseException as error:
        error.add_note(cluster.run("pcsx status --full || :"))
        raise


def problems(cluster: Cluster) -> str:
    return "\n".join(one["text"] for one in cluster.status().get("problems", ()))


def failures(cluster: Cluster) -> list[dict]:
    return [one for one in cluster.status()["failures"] if one["resource"].startswith("galera")]


@pytest.fixture(scope="module")
def cluster(deb: Path, figure: Figure) -> Iterator[Cluster]:
    """A cluster that only had Debian's packages, after the page's commands."""
    with fenced_cluster(deb, "galera", 4, light=True, packages=PACKAGES) as cluster:
        if "galera-server" not in cluster.run("pcsx status --full"):
            install, *preparation, recipe, user = section(PAGE, "Set up Galera")
            follow(cluster, [install])
            refused = cluster.machines.run("n1", recipe[1], check=False)
            assert refused.status == 1, refused.out
            for fix in ("disable --now mariadb", "adm /var/log/mysql", "wsrep_on=ON"):
                assert fix in refused.out
            follow(cluster, preparation)
            began = time.monotonic()
            follow(cluster, [recipe])
            figure("Galera", "from the recipe to three servers", time.monotonic() - began)
            assert promoted(cluster) == SERVERS and not failures(cluster)
            follow(cluster, [user])
            cluster.run("mariadb -e 'CREATE TABLE app.seen (id bigint PRIMARY KEY)'")
        yield cluster


@pytest.fixture
def writer(cluster: Cluster) -> Iterator[NumberWriter]:
    """A client that writes. Afterwards every server has every acknowledged row."""

    def write(number: int) -> bool:
        line = f"{CLIENT} -e 'INSERT INTO seen VALUES ({number})'"
        return cluster.machines.run("n4", line, check=False).status == 0

    with NumberWriter(write, 0.3) as client:
        client.wait_for_a_success()
        yield client
        client.wait_for_a_success()
    query = "mariadb -Ne 'SET wsrep_sync_wait=1; SELECT id FROM app.seen'"
    for ran in cluster.machines.everywhere(query, SERVERS):
        assert not client.acknowledged - set(map(int, ran.out.split())), "rows are lost"


@contextlib.contextmanager
def outage(writer: NumberWriter, figure: Figure, what: str) -> Iterator[None]:
    """Note the longest time without a write, until one succeeds after the block."""
    began = time.monotonic()
    yield
    writer.wait_for_a_success()
    figure("Galera", f"no write {what}", writer.longest_gap_s(began))


@contextlib.contextmanager
def blackout_without_n3(cluster: Cluster) -> Iterator[None]:
    """Cut all power, and bring back n1 and n2, until they report that they wait for n3."""
    machines = cluster.machines
    with machines.unplugged("n3"):
        for switch in (machines.cut_power, machines.power_on):
            for node in ("n1", "n2"):
                switch(node)
        until(
            lambda: "It is waiting for n3, " in problems(cluster), PATIENCE_S, "status names n3", 2
        )
        assert machines.run("n1", "pcsx status --check", check=False).status == 2
        yield


def test_the_recipe_is_repeated_without_a_change(cluster: Cluster):
    recipe = section(PAGE, "Set up Galera")[-2][1]
    assert '"changed": false' in cluster.run(f"{recipe} --idempotent --json")


def test_changed_setting_on_a_standby_raises_a_warning(cluster: Cluster):
    file = "/etc/mysql/mariadb.conf.d/zzz-off.cnf"
    assert not standby_warnings(cluster)
    cluster.run(f"printf '[galera]\\nwsrep_on=OFF\\n' >{file}", "n2")
    try:
        assert "on n2: the server's configuration is missing wsrep_on=ON" in standby_warnings(
            cluster
        )
    finally:
        cluster.run(f"rm {file}", "n2")
    assert not standby_warnings(cluster)


def test_the_address_leaves_a_node_in_standby(
    cluster: Cluster, writer: NumberWriter, figure: Figure
):
    cluster.run("pcsx resource move galera-ip n1 --wait; pcsx resource clear galera-ip")
    standby, back = section(PAGE, "Maintenance and failures")
    with outage(writer, figure, "in a planned move"):
        follow(cluster, [standby])
    place = cluster.place("galera-ip")
    cluster.run("rm /var/lib/mysql/grastate.dat")  # so a donor must give a whole copy
    with outage(writer, figure, "while a server is copied"):
        follow(cluster, [back])
        wait_for(cluster, SERVERS)
    assert cluster.place("galera-ip") == place != "n1" and not failures(cluster)


def test_a_node_that_lost_power_rejoins(cluster: Cluster, writer: NumberWriter, figure: Figure):
    with cluster.machines.unplugged(lost := cluster.place("galera-ip")):
        with outage(writer, figure, "after a power cut"):
            pass
        assert cluster.place("galera-ip") != lost
    wait_for(cluster, SERVERS)


def test_a_killed_server_is_restarted(cluster: Cluster, writer: NumberWriter, figure: Figure):
    fenced = cluster.fenced()
    with outage(writer, figure, "after a crash of the server"):
        cluster.run("kill -KILL $(cat /run/mysqld/mysqld.pid)", cluster.place("galera-ip"))
    until(lambda: failures(cluster), PATIENCE_S, "the crash is reported", 2)
    wait_for(cluster, SERVERS)
    assert cluster.fenced() == fenced
    cluster.run("pcsx resource cleanup galera")


def test_all_come_back_after_an_orderly_stop(
    cluster: Cluster, writer: NumberWriter, figure: Figure
):
    with outage(writer, figure, "in a stop and start of all"):
        cluster.run("pcsx cluster stop --all && pcsx cluster start --all")
        wait_for(cluster, SERVERS)
    assert not failures(cluster)


def test_all_come_back_after_a_blackout(cluster: Cluster, writer: NumberWriter, figure: Figure):
    with outage(writer, figure, "after a blackout"):
        for switch in (cluster.machines.cut_power, cluster.machines.power_on):
            for node in SERVERS:
                switch(node)
        wait_for(cluster, SERVERS)


def test_two_of_three_wait_for_the_third(cluster: Cluster, writer: NumberWriter):
    with blackout_without_n3(cluster):
        assert not promoted(cluster)
    wait_for(cluster, SERVERS)


def test_two_of_three_are_forced_and_the_third_is_copied(cluster: Cluster):
    force = section(PAGE, "Recover when no server is promoted")
    with blackout_without_n3(cluster):
        assert "; ".join(line for _, line in force) in problems(cluster)
        follow(cluster, force)
        wait_for(cluster, ["n1", "n2"])
        cluster.run(f"{CLIENT} -e 'REPLACE INTO seen VALUES (-1)'", "n4")
    until(lambda: cluster.online() == SERVERS, PATIENCE_S, "n3 is back", 2)
    follow(cluster, section(PAGE, "Bring the lost node back"))
    wait_for(cluster, SERVERS)
    assert cluster.run("mariadb -Ne 'SELECT min(id) FROM app.seen'", "n3").split() == ["-1"]


def test_a_new_node_stops_nothing_and_becomes_a_server(
    cluster: Cluster, writer: NumberWriter, figure: Figure
):
    def processes() -> list[str]:
        found = cluster.machines.everywhere("cat /run/mysqld/mysqld.pid", SERVERS)
        return [ran.out for ran in found]

    before = processes()
    with outage(writer, figure, "when a node joins"):
        token = cluster.data("pcsx cluster token")["token"]
        cluster.run(f"pcsx cluster join {token}", "n4")
        until(lambda: "n4" in cluster.online(), PATIENCE_S, "n4 is online", 2)
        cluster.run("pcsx status wait")
    assert processes() == before and not failures(cluster)

    (grow,) = section(PAGE, "Add a server")
    cluster.run("rm -r /var/log/mysql /etc/mysql/mariadb.conf.d/61-galera.cnf", "n4")
    refused = cluster.machines.run("n1", grow[1], check=False)
    fixes = re.findall(r"Run on n4:\n +(.*)", refused.out)
    assert refused.status == 1 and len(fixes) == 2, refused.out
    cluster.run(" && ".join(fixes), "n4")
    # With the default method, encryption would need stunnel.
    method = "echo wsrep_sst_method=mariabackup >>/etc/mysql/mariadb.conf.d/zz-galera.cnf"
    cluster.run(method, "n4")
    with outage(writer, figure, "when a server is added"):
        follow(cluster, [grow])
    assert promoted(cluster) == [*SERVERS, "n4"]
