"""Real programs are deployed from one node to blank standbys, and survive the loss of a machine.

The tests share one cluster, and run in this order.
"""

import contextlib
import shlex
from collections.abc import Iterator

import pytest

from tests.machines.rig import NET, until
from tests.machines.scenario import PATIENCE_S
from tests.machines.volume_support import SPEED_UP, TRUST_USERS, DiskMachines, VolumeCluster

pytestmark = pytest.mark.live

SITE = f"{NET}.51"
SHOP = f"{NET}.52"

DEFINITION = f"""
[app.site]
release = "webserver"
command = "./webserver run --config /etc/site/Caddyfile --adapter caddyfile"
user = "site"
ip = "{SITE}"
port = 8081
data = "none"
env = {{ HOME = "/tmp/site" }}
secrets = ["GREETING"]
files = {{ "/etc/site/Caddyfile" = "Caddyfile" }}

[app.shop]
release = "shop.tar.gz"
command = "python3 -m shop"
migrate = "python3 -m shop.migrate"
user = "shop"
ip = "{SHOP}"
port = 8082
data = ["/var/lib/shop"]
size = "128M"
secrets = ["STRIPE_KEY"]
"""
CADDYFILE = '{\n\tadmin off\n\tauto_https off\n}\n:8081 {\n\trespond "{env.GREETING}"\n}\n'
MIGRATION = """import sqlite3
sqlite3.connect("/var/lib/shop/shop.db", isolation_level=None).execute("create table orders (item)")
"""
SERVER = """import os, sqlite3
from wsgiref.simple_server import make_server

database = sqlite3.connect("/var/lib/shop/shop.db", isolation_level=None)
key = open(os.environ["CREDENTIALS_DIRECTORY"] + "/STRIPE_KEY").read()

def serve(request, respond):
    if item := request["PATH_INFO"][1:]:
        database.execute("insert into orders values (?)", (item,))
    respond("200 OK", [])
    return [" ".join([key, *(row[0] for row in database.execute("select * from orders"))]).encode()]

make_server("", 8082, serve).serve_forever()
"""
FILES = {
    "apps.toml": DEFINITION,
    "Caddyfile": CADDYFILE,
    "shop/__init__.py": "",
    "shop/__main__.py": SERVER,
    "shop/migrate.py": MIGRATION,
}


@pytest.fixture(scope="module")
def cluster() -> Iterator[VolumeCluster]:
    with DiskMachines(3, "deployed") as machines:
        machines.update_code()
        # Only n1 has the program, and n3 can become a blank machine again.
        machines.everywhere("rm /usr/bin/caddy", ["n2", "n3"])
        machines.everywhere(f"{SPEED_UP}; {TRUST_USERS}; sync")
        machines.take_snapshot("n3")

        cluster = VolumeCluster(machines)
        cluster.create()
        yield cluster


def get(cluster: VolumeCluster, address: str, port: int, path: str = "/") -> str:
    with contextlib.suppress(OSError), cluster.machines.connect(address, port, 1) as client:
        client.settimeout(10)
        client.sendall(f"GET {path} HTTP/1.0\r\n\r\n".encode())
        return client.makefile().read().partition("\n\n")[2]
    return ""


def await_answers(cluster: VolumeCluster) -> None:
    def are_right() -> bool:
        return (get(cluster, SITE, 8081), get(cluster, SHOP, 8082)) == ("hello", "sk_1 apples")

    until(are_right, PATIENCE_S, "both applications answer with their secrets and data", 1)


def await_second_copy(cluster: VolumeCluster, node: str) -> None:
    def is_current() -> bool:
        return "UpToDate/UpToDate" in cluster.machines.run(node, "cat /proc/drbd", check=False).out

    until(is_current, PATIENCE_S, f"{node} has a current copy", 3)


def test_programs_reach_blank_standbys(cluster: VolumeCluster):
    writes = (f"printf %s {shlex.quote(text)} >{name}" for name, text in FILES.items())
    cluster.run(
        f"mkdir -p /root/apps/shop && cd /root/apps && {' && '.join(writes)} && "
        "tar -czf shop.tar.gz shop && mv /usr/bin/caddy webserver && "
        "echo hello | pcsx app secret set site GREETING && "
        "echo sk_1 | pcsx app secret set shop STRIPE_KEY && "
        f"pcsx apply apps.toml --wait={PATIENCE_S}"
    )

    assert get(cluster, SHOP, 8082, "/apples") == "sk_1 apples"
    query = "pcsx app exec shop -- sqlite3 /var/lib/shop/shop.db 'select * from orders'"
    assert cluster.run(query, "n3") == "apples\n"
    await_answers(cluster)


def test_each_survives_a_power_cut(cluster: VolumeCluster):
    for node in {cluster.place("site-server"), cluster.place("shop-server")}:
        cluster.machines.cut_power(node)
        until(
            lambda node=node: node in cluster.fenced(only_confirmed=True), PATIENCE_S, "fenced", 3
        )
        await_answers(cluster)

        # Its lease has expired, so no BMC has switched it on.
        cluster.machines.boot(node)
        until(lambda: len(cluster.online()) == 3, PATIENCE_S, f"{node} is back", 3)
        await_second_copy(cluster, cluster.place("shop-server"))


def test_blank_replacement_takes_over(cluster: VolumeCluster):
    machines = cluster.machines
    cluster.run(f"pcsx node standby n3 --wait={PATIENCE_S}")
    takeovers = cluster.fenced(only_confirmed=True).count("n3")
    machines.cut_power("n3")

    def has_lease_expired() -> bool:
        return cluster.fenced(only_confirmed=True).count("n3") > takeovers

    until(has_lease_expired, PATIENCE_S, "the lease of n3 has expired", 2)
    cluster.run("pcsx cluster node remove n3")

    machines.restore_snapshot("n3")
    machines.boot("n3")
    assert machines.run("n3", "id shop || ls /opt/pcsx-releases", check=False).status
    token = max(cluster.run("pcsx cluster token 2>/dev/null").split(), key=len)
    cluster.run(f"systemctl enable --now pcsx && pcsx cluster join {token} {NET}.3", "n3")

    # Then only the new machine is left to take over. A node in standby would keep its copy.
    active = cluster.place("shop-server")
    (other,) = {"n1", "n2"} - {active}
    cluster.run(f"pcsx node standby {other} --wait={PATIENCE_S}")
    cluster.run(f"pcsx volume relocate shop n3 --wait={PATIENCE_S}")

    machines.cut_power(active)
    until(lambda: cluster.place("shop-server") == "n3", PATIENCE_S, "n3 takes over", 3)
    await_answers(cluster)
    assert cluster.place("site-server") == "n3"
