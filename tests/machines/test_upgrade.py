"""Machines get an earlier release by the README, are upgraded under load, and lose power."""

import re
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

import pcsx
from pcsx.ring.feature_levels import FEATURES
from tests.figures import Figure
from tests.machines import readme
from tests.machines.cluster import WEB, Cluster
from tests.machines.pages import fenced_cluster
from tests.machines.postgresql import Database, SingleSession
from tests.machines.released_packages import released_package
from tests.machines.rig import NET, Machines, until
from tests.machines.scenario import PATIENCE_S, move_by
from tests.machines.watch import Client
from tests.released.tree import RELEASED_VERSION

pytestmark = pytest.mark.live

PING = (
    f"pcsx resource create gateway ocf:pacemaker:ping host_list={NET}.101 "
    "op monitor interval=10s clone --wait"
)
"""With the agent's default delay of 5 s."""
NEEDS_PING = "pcsx constraint location db rule score=-INFINITY not_defined pingd or pingd lte 0"
SERVER = "head -1 /var/lib/postgresql/db/postmaster.pid; ip -o address | grep -c '[.]81/' || :"
"""Prints the process id of a machine's database server, and whether it has the virtual IP."""
SLOW_DPKG = r"""
printf '#!/bin/sh\nexec strace -o /dev/null -e inject=rename:delay_exit=10ms dpkg "$@"\n' |
    install /dev/stdin /usr/local/bin/slow-dpkg
echo 'Dir::Bin::dpkg "/usr/local/bin/slow-dpkg";' >/etc/apt/apt.conf.d/slow-dpkg
"""
"""As on a slow disk, the files of two versions are mixed for longer than a monitor's interval."""


@pytest.fixture(scope="module")
def cluster(figure: Figure) -> Iterator[Cluster]:
    """Three machines with the package of the last release, and a web service behind an address."""
    began = time.monotonic()
    released = released_package()
    with Machines(3, "upgrade", light=True) as machines:
        cluster = Cluster(machines)
        cluster.prepare_services()
        cluster.install(released)
        cluster.share_key()
        cluster.start()
        cluster.found(redis=False)
        until(lambda: cluster.place("nginx"), PATIENCE_S, "the web service runs")
        figure("set-up", "the last release serves", time.monotonic() - began)
        yield cluster


@pytest.mark.gate
def test_upgrade_restarts_no_service_and_a_power_cut_is_recovered_afterwards(
    cluster: Cluster, deb: Path, figure: Figure
):
    try:
        upgrade(cluster, deb, figure)
        lost = move_by(cluster, figure, "power cut", cluster.machines.cut_power)
        assert cluster.fenced() == [lost]
        until(lambda: cluster.online() == cluster.machines.nodes, PATIENCE_S, f"{lost} is back")
    finally:
        cluster.check_ran_once()


def upgrade(cluster: Cluster, deb: Path, figure: Figure) -> None:
    """Install our package on one machine after the other."""
    machines = cluster.machines
    active = cluster.place("nginx")
    server = cluster.run("cat /run/nginx.pid", active)
    with Client(machines, WEB) as client:
        for node in machines.nodes:
            began = time.monotonic()
            cluster.install(deb, [node])
            until(lambda: cluster.online() == machines.nodes, PATIENCE_S, f"{node} is back")
            assert f'"version": "{pcsx.__version__}"' in cluster.run("pcsx status --json", node)
            figure("upgrade", f"{node} is upgraded and online", time.monotonic() - began)
        level = f"Feature level: {FEATURES[1]} ("
        until(lambda: level in cluster.run("pcsx ring status"), PATIENCE_S, "the new level starts")
        ended = time.monotonic()
        until(lambda: client.last > ended, 60, "the web service answers")
    figure("upgrade", "longest time without an answer", client.longest_s)
    assert (cluster.place("nginx"), cluster.run("cat /run/nginx.pid", active)) == (active, server)
    assert cluster.fenced() == []
    # A daemon of 0.8 whose restart had been deferred would still run its agents from here.
    cluster.run("test -f /usr/lib/python3/dist-packages/pcsx/agents/invoke.py")


@pytest.mark.parametrize("at_once", [False, True])
def test_upgrade_of_postgresql_under_load_restarts_no_service_and_fails_no_write(
    at_once: bool, deb: Path, figure: Figure
):
    scenario = f"upgrade from {RELEASED_VERSION}" + ", all nodes at once" * at_once
    released = released_package()
    packages = "postgresql iputils-ping strace"
    with fenced_cluster(released, "upgrade-postgresql", light=True, packages=packages) as cluster:
        database = start_database(cluster)
        machines = cluster.machines
        primary = database.primary()
        replica = next(node for node in machines.nodes if node != primary)
        cluster.run(f"pcsx resource failcount set db-ip {replica} 2")
        servers = [ran.out for ran in machines.everywhere(SERVER)]
        machines.everywhere(SLOW_DPKG)
        since = cluster.run("date +@%s").strip()
        with SingleSession(machines) as session:
            session.wait_for_a_row()
            began = time.monotonic()
            for nodes in [machines.nodes] if at_once else [[node] for node in machines.nodes]:
                cluster.install(deb, nodes)
            figure(scenario, "all nodes are upgraded", time.monotonic() - began)
            level = f"Feature level: {FEATURES[1]} ("
            until(lambda: level in cluster.run("pcsx ring status"), PATIENCE_S, "the new level")
            cluster.run("pcsx status --wait=120")
            assert database.wait_until_whole() == primary
            session.wait_for_a_row()
        figure(scenario, f"longest of {len(session.acknowledged)} writes", session.longest_s)
        assert not session.error
        assert database.rows(primary) == set(session.acknowledged)
        assert [ran.out for ran in machines.everywhere(SERVER)] == servers
        for ran in machines.everywhere(f"pcsx --version; journalctl -t pcsx -o cat -S {since}"):
            assert pcsx.__version__ in ran.out and "daemon run ID" in ran.out
            assert not re.findall(r"executor (?:db|gateway)\S* (?:start|stop|demote) .*", ran.out)
            assert "has no quorum" not in ran.out.partition("daemon run ID")[0]
        assert "Nothing is in maintenance" in cluster.run("pcsx maintenance status")
        assert f"{replica}: 2" in cluster.run("pcsx resource failcount show db-ip")
        assert cluster.fenced() == []


def start_database(cluster: Cluster) -> Database:
    """Run the manual's recipe, and tie the database to the nodes that reach a gateway."""
    database = Database(cluster)
    cluster.run(
        next(line for _, line in readme.page("services/postgresql") if "recipe run" in line)
    )
    database.wait_until_whole()
    database.make_table()
    cluster.run(PING)
    count = 'pcsx cluster cib | grep -o \'name="pingd" value="1"\' | wc -l'
    until(lambda: cluster.run(count).strip() == "3", PATIENCE_S, "all nodes have pingd")
    cluster.run(NEEDS_PING)
    database.wait_until_whole()
    return database


def test_package_skips_a_release_only_in_a_stopped_cluster(deb: Path):
    with Machines(1, "upgrade-skip", light=True) as machines:
        cluster = Cluster(machines)
        cluster.install(released_package("0.7.0"))
        cluster.start()
        cluster.run(f"pcsx cluster setup prod {cluster.first}")
        cluster.run("pcsx property set stonith-enabled=false")
        cluster.run("pcsx resource create web ocf:pcsx:dummy --wait")
        (machines.folder(cluster.first) / deb.name).write_bytes(deb.read_bytes())
        assert "to 0.8.0 first" in cluster.run(f"! apt-get -y install /host/{deb.name} 2>&1")
        assert "0.7.0" in cluster.run("pcsx --version") and not cluster.run("dpkg --audit")
        assert "Nothing is in maintenance" in cluster.run("pcsx maintenance status")

        cluster.run("pcsx cluster stop --all && systemctl stop pcsx")
        cluster.install(deb)
        cluster.run("systemctl start pcsx && pcsx cluster start --all")
        until(lambda: cluster.place("web"), PATIENCE_S, "the service runs again")
        assert f"Feature level: {FEATURES[1]} (" in cluster.run("pcsx ring status")
