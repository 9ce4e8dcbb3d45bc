"""The standalone binary on machines that have neither Python nor resource agents."""

import hashlib
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.machines.cluster import PATIENT, Cluster
from tests.machines.postgresql import ADDRESS, PATIENCE_S, Database
from tests.machines.rig import NET, Machines, until

pytestmark = pytest.mark.live

DOWNLOAD = "/home/pcsx-download"


def download(machines: Machines, node: str, content: bytes) -> None:
    (machines.folder(node) / "download").write_bytes(content)
    machines.run(node, f"install -o nobody /host/download {DOWNLOAD}")


def another_build(content: bytes) -> bytes:
    """Return the same program with another build id. Bytes after the gzip stream are ignored."""
    body = content[:-59] + b"another"
    return body + hashlib.sha256(body).hexdigest()[:32].encode() + content[-27:]


@pytest.fixture(scope="module")
def cluster(binary: Path) -> Iterator[Cluster]:
    with Machines(3, "standalone", light=True, packages="postgresql") as machines:
        cluster = Cluster(machines)
        machines.everywhere("rm -r /usr/bin/python3* /usr/lib/python3* /usr/lib/ocf")
        for node in machines.nodes:
            download(machines, node, binary.read_bytes())
        cluster.run("mkdir /etc/pcsx")
        cluster.share_key()
        machines.everywhere(f"umask 077; {DOWNLOAD} install-unit --now && rm {DOWNLOAD}")
        cluster.run(f"pcsx cluster setup prod n1={NET}.1 n2={NET}.2 n3={NET}.3 --profile wan")
        cluster.run(f"pcsx property set stonith-enabled=false && {PATIENT}")
        cluster.run(f"pcsx recipe run postgresql id=db ip={ADDRESS} --wait={PATIENCE_S}")
        yield cluster


def test_bundled_agents_switch_a_database_over(cluster: Cluster):
    database = Database(cluster)
    target = min({*cluster.machines.nodes} - {database.wait_until_whole()})
    cluster.machines.connect(ADDRESS, 5432).close()
    cluster.run(f"pcsx resource move db {target} --promoted --wait")
    assert database.wait_until_whole() == target == cluster.place("db-ip")
    cluster.machines.connect(ADDRESS, 5432).close()


def test_program_moves_with_its_ipv6_address(cluster: Cluster):
    address = "2001:db8::9"
    for number, node in enumerate(cluster.machines.nodes, 1):
        cluster.run(f"ip address add 2001:db8::{number}/64 dev eth0 nodad", node)
        cluster.run(f"echo {node} >/var/www/html/node", node)
    command = """'/usr/sbin/nginx -g "daemon off;"'"""
    cluster.run(f"pcsx recipe app shop command={command} ip={address} port=80 --wait")
    source = cluster.place("shop-ip")
    fetch = f"curl -sSg -m 10 http://[{address}]/node"
    target, client = sorted({*cluster.machines.nodes} - {source})
    assert cluster.run(fetch, client).strip() == source
    cluster.run(f"pcsx resource move shop {target} --wait")
    # The client has sent nothing since, so only the announcement can have told it.
    mac = cluster.run("ip -brief link show eth0", target).split()[2]
    assert mac in cluster.run(f"ip neighbour show {address}", client)
    assert cluster.run(fetch, client).strip() == target
    until(lambda: cluster.status()["reserve"]["state"] == "whole", PATIENCE_S, "readiness", 3)


def test_daemon_has_its_name_and_forks_its_agents(cluster: Cluster):
    assert cluster.run("ps -o comm= $(systemctl show --value -p MainPID pcsx)").strip() == "pcsx"
    cluster.run("pgrep -f '^/usr/local/lib/pcsx/.*/fork_server.py$'")


def test_other_users_can_run_the_installation_but_not_change_it(cluster: Cluster):
    assert cluster.run("find /usr/local/bin/pcsx /usr/local/lib/pcsx ! -user 0 -o -perm /22") == ""
    cluster.run("pcsx compat install && usermod -aG pcsx postgres")
    for tools in ("/usr/sbin", "/run/pcsx/compat"):
        assert cluster.run(f"runuser -u postgres -- {tools}/crm_node --name").strip() == "n1"
    cluster.run("systemctl start pcsx-exporter")
    scrape = "curl -s http://127.0.0.1:9664/metrics || true"
    until(lambda: "pcsx_up 1" in cluster.run(scrape), PATIENCE_S, "the exporter answers")


def test_upgrade_keeps_the_database_running(cluster: Cluster, binary: Path):
    database = Database(cluster)
    content = another_build(binary.read_bytes())
    node = database.wait_until_whole()
    query = "SELECT pg_postmaster_start_time()"
    started = database.sql(node, query, "postgres")
    download(cluster.machines, node, content)
    assert "kept running" in cluster.run(f"{DOWNLOAD} install-unit", node)
    daemon = cluster.run("readlink /proc/$(systemctl show --value -p MainPID pcsx)/exe", node)
    assert content[-59:-27].decode() in daemon
    assert database.wait_until_whole() == node
    assert started and database.sql(node, query, "postgres") == started


def test_removal_leaves_only_settings_and_state(cluster: Cluster):
    files = "find /usr /etc/systemd ! -type d '(' -path '*pcsx*' -o -lname '*pcsx*' ')'"
    assert "/licenses/openssl" in cluster.run(files)
    assert '"/usr/local/bin/pcsx"' in cluster.run("pcsx --json install-unit --remove")
    assert cluster.run(files) == ""
    cluster.run("ls /etc/pcsx/pcsx.toml /var/lib/pcsx/*/member.json && ! pgrep postgres")
