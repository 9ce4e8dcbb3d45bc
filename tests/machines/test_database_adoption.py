"""Databases that Debian's systemd units run are adopted, handed back and released."""

import re
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from pcsx.common.status_model import leaves
from pcsx.services.postgresql.agent.hba import ACCESS
from tests.machines.cluster import Cluster
from tests.machines.pages import PATIENCE_S, fenced_cluster
from tests.machines.postgresql import ADDRESS, Database
from tests.machines.rig import NET, until

pytestmark = pytest.mark.live


@pytest.fixture(scope="module")
def cluster(deb: Path) -> Iterator[Cluster]:
    with fenced_cluster(deb, "adoption", light=True, packages="postgresql") as made:
        yield made


def disable_unit_as_advised(cluster: Cluster, recipe: str) -> None:
    refused = cluster.machines.run("n1", recipe, check=False)
    advice = re.search(r"systemctl disable \w[\w.@-]+", refused.out)
    assert refused.status and advice, refused.out
    cluster.run(advice[0])


def is_active(cluster: Cluster, unit: str) -> bool:
    return cluster.machines.run("n1", f"systemctl is-active {unit}", check=False).status == 0


def test_postgresql_leaves_its_unit_and_returns_to_it(cluster: Cluster):
    machines = cluster.machines
    database = Database(cluster)
    version = cluster.run("ls /etc/postgresql").strip()
    unit = f"postgresql@{version}-main"
    data = f"/var/lib/postgresql/{version}/main"
    files = f"/etc/postgresql/{version}/main"
    machines.everywhere(f"printf '%s\\n' {shlex.join(ACCESS)} >>{files}/pg_hba.conf")
    machines.everywhere(f"systemctl disable --now postgresql {unit}; mv {data} {data}.old", ["n2"])
    cluster.run(f"systemctl enable postgresql && systemctl restart {unit}")
    database.sql("n1", "CREATE TABLE t AS SELECT 1", "postgres")
    write = "INSERT INTO t VALUES (1); SELECT count(*) FROM t"
    recipe = (
        f"pcsx recipe run postgresql id=db ip={ADDRESS} nodes=n1,n2 data={data} "
        f"config={files}/postgresql.conf --wait"
    )
    disable_unit_as_advised(cluster, recipe)

    machines.everywhere(f"ip route add unreachable {ADDRESS}", ["n2", "n3"])
    assert "is running as before" in machines.run("n1", recipe, check=False).out
    until(lambda: is_active(cluster, unit), PATIENCE_S, "the unit has its server again", 1)
    assert database.sql("n1", write, "postgres") == "2"
    machines.everywhere(f"ip route del unreachable {ADDRESS}", ["n2", "n3"])

    cluster.run(recipe)
    assert database.wait_until_whole(2) == "n1" and not is_active(cluster, unit)
    cluster.run("pcsx recipe release db")
    machines.everywhere(f"systemctl is-active {unit}", ["n1", "n2"])
    assert is_active(cluster, unit) and database.sql("n1", write, "postgres") == "3"
    count = "SELECT count(*) FROM t"
    until(lambda: database.sql("n2", count, "postgres") == "3", PATIENCE_S, "n2 follows", 1)


def test_redis_leaves_its_unit_and_returns_to_it(cluster: Cluster):
    machines = cluster.machines
    unit = "redis-server"
    client = f"redis-cli -h {NET}.85"
    settings = shlex.join(["bind * -::*", "protected-mode no", 'save ""'])
    machines.everywhere(f"printf '%s\\n' {settings} >>/etc/redis/redis.conf")
    cluster.run(f"systemctl disable --now {unit}", "n2")
    cluster.run(f"systemctl enable {unit} && systemctl restart {unit} && redis-cli incr count")
    process = cluster.run(f"pidof -s {unit}")
    recipe = f"pcsx recipe run redis id=cache ip={NET}.85 nodes=n1,n2 --wait"
    disable_unit_as_advised(cluster, recipe)
    cluster.run(recipe)
    assert process.strip() in cluster.run(f"pidof {unit}").split() and not is_active(cluster, unit)
    assert cluster.run(f"{client} incr count").strip() == "2"

    def is_healthy() -> bool:
        return "replica" in (rsc.get("health") for rsc in leaves(cluster.status()["resources"]))

    until(is_healthy, PATIENCE_S, "n2 can take over", 3)
    cluster.run("pcsx node standby n1 --wait")
    assert cluster.run(f"{client} incr count").strip() == "3"
    assert not is_active(cluster, unit) and not cluster.run(f"pidof {unit} || :")

    cluster.run("pcsx node unstandby n1 --wait")
    until(is_healthy, PATIENCE_S, "the replica is back", 3)
    assert f"systemctl enable {unit}" in cluster.run("pcsx recipe release cache")
    machines.everywhere(f"systemctl is-active {unit}", ["n1", "n2"])
    assert cluster.run(f"{client} incr count").strip() == "4"
