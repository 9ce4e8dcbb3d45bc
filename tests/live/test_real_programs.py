"""Twenty of Debian's programs as applications: those with data never run without it, and those
without are neither refused nor held. Each test builds on the one before.
"""

import shlex
import time
from collections.abc import Iterator
from typing import Final

import pytest

from tests.live.cluster import Cluster
from tests.live.lab import Lab, until
from tests.live.systemd import SystemdMachine

pytestmark = pytest.mark.live

USE_S: Final = 600
PAUSE_S: Final = 20
CURL: Final = "curl --fail --silent --show-error --max-time 20 --output /dev/null"
ORIGIN: Final = "http://127.0.0.1:80/"

SETUP: Final = r"""set -e
echo 'server.port := 8081' >/etc/lighttpd/conf-enabled/port.conf
sed -i /use-ipv6/d /etc/lighttpd/lighttpd.conf
echo 'server { listen 80; listen 8080; root /var/www/html; }' >/etc/nginx/sites-enabled/default
echo hello >/var/www/html/index.html
printf 'listen web\n bind :8082\n server origin 127.0.0.1:80\n' >>/etc/haproxy/haproxy.cfg
printf 'cache_dir ufs /var/spool/squid 20 2 2\n' >/etc/squid/conf.d/a.conf
echo 'shutdown_lifetime 1 second' >>/etc/squid/conf.d/a.conf
printf 'server:\n local-data: "shop.test. A 192.0.2.9"\n' >/etc/unbound/unbound.conf.d/shop.conf
printf 'port=5353\naddress=/shop.test/192.0.2.9\n' >/etc/dnsmasq.d/shop.conf
printf '[pgbouncer]\nlisten_addr = 127.0.0.1\nauth_type = any\n' >/etc/pgbouncer/pgbouncer.ini
mkdir /etc/systemd/system/tinyproxy.service.d
printf '[Service]\nKillMode=mixed\n' >/etc/systemd/system/tinyproxy.service.d/kill.conf
systemctl daemon-reload
install -d -o postgres /run/postgresql
install -d -o nobody /srv/nats /srv/tftp /srv/dumps
git init --quiet --bare /srv/git/shop
"""

WITHOUT_DATA: Final = {
    "nginx": f"{CURL} {ORIGIN}",
    "lighttpd": f"{CURL} http://127.0.0.1:8081/",
    "haproxy": f"{CURL} http://127.0.0.1:8082/",
    "varnish": f"{CURL} http://127.0.0.1:6081/",
    "squid": f"{CURL} --noproxy '' --proxy 127.0.0.1:3128 {ORIGIN}",
    "tinyproxy": f"{CURL} --noproxy '' --proxy 127.0.0.1:8888 {ORIGIN}",
    "unbound": "dig +short @127.0.0.1 shop.test | grep 192.0.2.9",
    "dnsmasq": "dig +short @127.0.0.1 -p 5353 shop.test | grep 192.0.2.9",
    "memcached": r"exec 3<>/dev/tcp/127.0.0.1/11211; printf 'set a 0 0 1\r\nb\r\n' >&3; read <&3",
    "pgbouncer": "psql -h 127.0.0.1 -p 6432 -U anyone pgbouncer -c 'show stats'",
}
"""A request to the program of each unit."""

WITH_VISIBLE_DATA: Final = {
    "redis-server": "/var/lib/redis",
    "mariadb": "/var/lib/mysql",
    "postgresql@15-main": "/var/lib/postgresql",
    "mosquitto": "/var/lib/mosquitto",
    "prometheus": "/var/lib/prometheus",
    "etcd": "/var/lib/etcd",
    "radicale": "/var/lib/radicale",
}

WITH_HIDDEN_DATA: Final = {
    "nats": (
        "/usr/sbin/nats-server --addr 127.0.0.1 --jetstream --store_dir /srv/nats",
        r"""exec 3<>/dev/tcp/127.0.0.1/4222; stream='{"name":"orders"}'
        printf 'CONNECT {"verbose":false}\r\nSUB r 1\r\n' >&3
        printf 'PUB $JS.API.STREAM.CREATE.orders r %d\r\n%s\r\n' ${#stream} $stream >&3
        grep -m1 created <&3""",
    ),
    "git": (
        "/usr/lib/git-core/git-daemon --listen=127.0.0.1 --base-path=/srv/git --export-all "
        "--enable=receive-pack",
        "git init --quiet /tmp/shop && cd /tmp/shop && git -c user.name=a -c user.email=a@b.test "
        "commit --allow-empty -m first && git push git://127.0.0.1/shop HEAD:refs/heads/main",
    ),
    "tftp": (
        "/usr/sbin/in.tftpd --foreground --create --user nobody --address 127.0.0.1 -s /srv/tftp",
        f"{CURL} --upload-file /etc/hostname tftp://127.0.0.1/order",
    ),
}
"""The command of each program, and a request that stores its first data."""


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Lab(2, SystemdMachine) as lab:
        cluster = Cluster(lab)
        cluster.form("wan")
        cluster.pcsx("property set stonith-enabled=false")
        for machine in lab.machines:
            machine.run(SETUP)
        yield cluster


def create_on_n1(cluster: Cluster, recipes: dict[str, str]) -> None:
    cluster.pcsx("node standby n2")
    for id, values in recipes.items():
        cluster.pcsx(f"recipe app {id} {values}")
    cluster.pcsx("resource defaults resource-stickiness=100")
    cluster.pcsx("node unstandby n2 --wait=120")
    assert list_on(cluster, "n1") >= recipes.keys(), cluster.pcsx("status", check=False).out


def list_on(cluster: Cluster, node: str) -> set[str]:
    groups = cluster.status()["resources"]
    return {group["id"] for group in groups if group["children"][-1]["nodes"] == [node]}


def list_with(cluster: Cluster, *kinds: str) -> set[str]:
    problems = (problem for problem in cluster.status()["problems"] if problem["kind"] in kinds)
    return {problem["resources"][0].removesuffix("-server") for problem in problems}


@pytest.mark.parametrize("unit", WITH_VISIBLE_DATA)
def test_program_with_visible_data_is_refused(cluster: Cluster, unit: str):
    refused = cluster.pcsx(f"recipe app store unit={unit}", check=False)
    assert refused.status and f"add data={WITH_VISIBLE_DATA[unit]}" in refused.err


def test_move_right_after_the_first_write_is_refused(cluster: Cluster):
    commands = {id: command for id, (command, _) in WITH_HIDDEN_DATA.items()}
    create_on_n1(cluster, {id: f"command={shlex.quote(commands[id])}" for id in commands})

    for id, (_, request) in WITH_HIDDEN_DATA.items():
        cluster.lab["n1"].run(request)
        refused = cluster.pcsx(f"resource move {id} n2", check=False)
        assert refused.status and "data" in refused.err, refused.err
    until(lambda: list_with(cluster, "held-by-data") == commands.keys(), 60, "all are held", 2)


def test_job_is_held_after_a_run_that_leaves_a_file(cluster: Cluster):
    command = "'tar -cf /srv/dumps/etc.tar /etc/hostname'"
    create_on_n1(cluster, {"dump": f"schedule=@yearly user=nobody command={command}"})
    cluster.pcsx("job run dump --wait")
    until(lambda: "dump" in list_with(cluster, "held-by-data"), 60, "the job is held", 2)


def test_program_without_data_is_not_held_after_ten_minutes(cluster: Cluster):
    create_on_n1(cluster, {unit: f"unit={unit}" for unit in WITHOUT_DATA})

    end_s = time.monotonic() + USE_S
    while time.monotonic() < end_s:
        time.sleep(PAUSE_S)
        for request in WITHOUT_DATA.values():
            cluster.lab["n1"].run(request)

    cluster.pcsx("cluster check", check=False)
    assert list_with(cluster, "held-by-data", "local-data") - {"dump"} == WITH_HIDDEN_DATA.keys()


def test_only_programs_without_data_leave_a_node(cluster: Cluster):
    refused = cluster.pcsx("node drain n1", check=False)
    assert refused.status and "needs its local data on n1" in refused.err, refused.err
    assert "pcsx-data=none" in refused.err

    cluster.pcsx("node standby n1 --force --wait=180", check=False)
    assert list_on(cluster, "n2") == WITHOUT_DATA.keys()

    cluster.pcsx("resource meta tftp pcsx-data=none --wait=60", check=False)
    assert list_on(cluster, "n2") == {*WITHOUT_DATA, "tftp"}
