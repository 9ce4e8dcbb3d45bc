"""The manual's page on rented machines, on a routed network with HAProxy, BIND and BIRD.

An application and PostgreSQL are reached in all three ways at once. Each test builds on the one
before.
"""

import ast
import re
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.live import shop
from tests.live.cluster import Cluster
from tests.live.lab import NET, Machine, until
from tests.live.routed import CLIENT, ROUTER, SERVER, RoutedLab
from tests.machines.postgresql import PSQL
from tests.shell.manual_support import DOCS, commands

pytestmark = pytest.mark.live

PAGE = DOCS / "start/rented-machines.md"
EXPORTER = Path(__file__).parents[2] / "contrib/pcsx-exporter.service"
SHOP_IP = "203.0.113.9"
DB_IP = "203.0.113.10"
READ_IP = "203.0.113.11"
CACHE_READ_IP = "203.0.113.12"
KEY = 'key "pcsx" { algorithm hmac-sha256; secret "c2VjcmV0IG9mIHRoZSB0ZXN0IG9ubHk="; };\n'
NAMED = """options {{ directory "{place}"; pid-file none; session-keyfile none; recursion no;
    dnssec-validation no; listen-on {{ any; }}; listen-on-v6 {{ none; }}; }};
controls {{ }};
{key}
zone "example.com" {{ type primary; file "zone"; allow-update {{ key pcsx; }}; }};
"""
ZONE = f"$TTL 5\n@ SOA ns root 1 60 60 60 5\n@ NS ns\nns A {SERVER}\n"
ROUTER_BIRD = f"""router id {ROUTER};
protocol device {{ }}
protocol kernel {{ learn; scan time 1; ipv4 {{ import all; export where dest = RTD_UNICAST; }}; }}
template bgp node {{ local {ROUTER} as 65000; multihop; ipv4 {{ import all; export none; }}; }}
"""
REDIS_CONF = b"bind * -::*\ndir /tmp\nappendonly yes\nrequirepass secret\nmasterauth secret\n"


def block(language: str) -> str:
    """Return the page's code block, with this network's addresses."""
    (text,) = re.findall(rf"^```{language}\n(.*?)^```", PAGE.read_text(), re.S | re.M)
    text = text.replace("10.0.0.", f"{NET}.")
    return text.replace("192.0.2.53", SERVER).replace("192.0.2.254", ROUTER)


def command_with(word: str) -> str:
    (words,) = [words for words in commands(PAGE, "") if word in shlex.join(words)]
    return shlex.join(words).replace("/opt/shop/bin/serve", shop.PROGRAM)


def start_servers(lab: RoutedLab) -> None:
    place = lab.place / "servers"
    place.mkdir(mode=0o777)
    (place / "named.conf").write_text(NAMED.format(place=place, key=KEY))
    (place / "zone").write_text(ZONE)
    lab.start(lab.server, f"named -g -n 1 -c {place}/named.conf")

    for_shop = block("haproxy").replace("/promoted/db", "/runs/shop").replace(":5432", ":8080")
    for_reads = block("haproxy").replace("/promoted/", "/replica/").replace(" :5432", " :5433")
    sections = (for_shop.replace("listen db", "listen shop"), for_reads.replace(" db\n", " ro\n"))
    (place / "haproxy.cfg").write_text("".join((block("haproxy"), *sections)))
    lab.start(lab.server, f"haproxy -db -n 100 -f {place}/haproxy.cfg")

    peers = (f"protocol bgp from node {{ neighbor {m.address} as 65001; }}\n" for m in lab.machines)
    (place / "bird.conf").write_text(ROUTER_BIRD + "".join(peers))
    lab.start(lab.router, f"bird -f -c {place}/bird.conf -s {place}/bird.ctl")


def prepare(machine: Machine) -> None:
    machine.put("/usr/local/bin/move-dns", block("bash").encode(), 0o755)
    machine.put("/etc/pcsx/dns.key", KEY.encode(), 0o600)
    machine.put("/etc/pcsx/public-ip", machine.address.encode())
    machine.put("/etc/pcsx/bird.conf", block("bird").encode())
    machine.run("systemd-run bird -f -c /etc/pcsx/bird.conf -s /run/bird.ctl")

    # The lab has no package, and the unit's sandbox would hide its sources.
    lines = EXPORTER.read_text().replace("/usr/bin/", "/usr/local/bin/").splitlines()
    kept = [line for line in lines if line.startswith(("[", "Environment", "Exec", "WantedBy"))]
    machine.put("/etc/systemd/system/pcsx-exporter.service", "\n".join(kept).encode())
    machine.run(f"systemctl daemon-reload\n{block('sh machines each')}")


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with RoutedLab(3) as lab:
        cluster = Cluster(lab)
        shop.install(lab)
        cluster.form("wan")
        cluster.pcsx("property set load-threshold=100000%")  # the host's load is not a node's
        cluster.fencing()
        start_servers(lab)
        for machine in lab.machines:
            prepare(machine)
        yield cluster


def resolve(lab: RoutedLab, name: str) -> str:
    return lab.run(lab.client, f"dig +short @{SERVER} {name}.example.com", check=False).out.strip()


def fetch(lab: RoutedLab, host: str) -> dict:
    try:
        with lab.connect(host, 8080) as connection:
            return ast.literal_eval(connection.recv(1000).decode() or "{}")
    except OSError:
        return {}


def query(lab: RoutedLab, host: str, sql: str, port: int = 5432) -> str:
    connection = f"host={host} port={port} user=postgres password=secret connect_timeout=3"
    return lab.run(lab.client, f'{PSQL} "{connection}" -XAtqc "{sql}"', check=False).out.strip()


def server_at(lab: RoutedLab, host: str, port: int = 5432) -> str:
    """Return the node that answers at *host*, and `t` for a replica or `f` for the primary."""
    sql = "SELECT rtrim(pg_read_file('/proc/sys/kernel/hostname'), chr(10)), pg_is_in_recovery()"
    return query(lab, host, sql, port)


def await_all_ways(lab: RoutedLab) -> None:
    write = "CREATE TABLE IF NOT EXISTS t (n int); INSERT INTO t VALUES (1) RETURNING n"
    ways = {
        "HAProxy": (lambda: SERVER, lambda: SERVER),
        "BIND": (lambda: resolve(lab, "shop"), lambda: resolve(lab, "db")),
        "BIRD": (lambda: SHOP_IP, lambda: DB_IP),
    }
    for way, (shop_host, db_host) in ways.items():
        until(lambda host=shop_host: fetch(lab, host()), 120, f"the shop through {way}", 0.5)
        until(lambda host=db_host: query(lab, host(), write) == "1", 120, f"db through {way}", 0.5)


def problems(cluster: Cluster) -> str:
    return cluster.pcsx("status", check=False).out


def test_database_without_an_address_gets_three_without_a_restart(cluster: Cluster):
    lab = cluster.lab
    assert "NODE:9665/promoted/db" in cluster.pcsx(f"{command_with('via=none')} --wait").out
    rules = (f"'host all all {host}/32 scram-sha-256'" for host in (CLIENT, SERVER))
    cluster.pcsx(f"postgresql hba add {' '.join(rules)}")
    lab["n1"].run(
        f"cd /; runuser -u postgres -- {PSQL} -c \"ALTER ROLE postgres PASSWORD 'secret'\""
    )
    started = "SELECT pg_postmaster_start_time()"
    until(lambda: query(lab, SERVER, started), 60, "the database through HAProxy", 0.5)
    started_at = query(lab, SERVER, started)

    cluster.pcsx(
        f"recipe run postgresql id=db ip={DB_IP} nic=lo read_ip={READ_IP} read_via=arp "
        "via='/usr/local/bin/move-dns db.example.com' --idempotent --update --wait"
    )
    cluster.pcsx(f"{command_with('move-dns')} ip={SHOP_IP} nic=lo --wait")
    await_all_ways(lab)
    assert query(lab, SERVER, started) == started_at
    assert "404" in lab.run(lab.client, f"curl -sI {NET}.1:9665/metrics").out


def test_removed_or_redirected_address_comes_back_without_a_restart(cluster: Cluster):
    lab = cluster.lab
    holder = lab[cluster.where("shop-server")[0]]
    facts = fetch(lab, SHOP_IP)

    holder.run(f"ip address delete {SHOP_IP}/32 dev lo")
    until(lambda: holder.holds(SHOP_IP), 30, "the address is added again")

    other = next(machine for machine in lab.machines if machine is not holder)
    other.run("move-dns shop.example.com move")
    until(lambda: resolve(lab, "shop") == holder.address, 60, "the name is taken back", 0.5)
    assert fetch(lab, SHOP_IP) == facts


def test_dns_outage_and_wrong_key_are_reported_and_stop_nothing(cluster: Cluster):
    lab = cluster.lab
    facts = fetch(lab, SHOP_IP)
    lab.set_firewall("udp dport 53 reject")
    until(lambda: "cannot check where" in problems(cluster), 60, "a warning", 2)
    lab.set_firewall()

    standby = next(m for m in lab.machines if m.name not in cluster.where("shop-server"))
    standby.put("/etc/pcsx/dns.key", KEY.replace("c2Vj", "d3Jv").encode(), 0o600)
    cluster.pcsx("cluster check", check=False)
    until(lambda: f"shop-route cannot start on {standby.name}" in problems(cluster), 60, "it", 2)
    standby.put("/etc/pcsx/dns.key", KEY.encode(), 0o600)
    cluster.pcsx("cluster check", check=False)
    assert fetch(lab, SHOP_IP) == facts


def test_reads_leave_lagging_replicas_for_the_primary(cluster: Cluster):
    lab = cluster.lab
    paused = []
    for _ in range(2):
        until(lambda: server_at(lab, READ_IP).endswith("|t"), 60, "a replica", 0.5)
        assert server_at(lab, SERVER, 5433).endswith("|t")
        paused.append(server_at(lab, READ_IP))
        query(lab, READ_IP, "SELECT pg_wal_replay_pause()")
        query(lab, DB_IP, "INSERT INTO t VALUES (2)")
        until(lambda: server_at(lab, READ_IP) not in ("", *paused), 60, "another server", 1)

    assert server_at(lab, READ_IP) == "n1|f"
    until(lambda: not server_at(lab, SERVER, 5433), 30, "HAProxy has no replica", 1)
    for server in paused:
        query(lab, lab[server.partition("|")[0]].address, "SELECT pg_wal_replay_resume()")
    until(lambda: server_at(lab, READ_IP).endswith("|t"), 120, "a replica again", 2)


def test_clients_get_both_services_back_after_a_power_cut(cluster: Cluster):
    lab = cluster.lab
    if cluster.where("shop-server") != ["n1"]:
        cluster.pcsx("resource move shop n1 --wait")
    await_all_ways(lab)
    assert server_at(lab, DB_IP) == "n1|f"
    rows = int(query(lab, DB_IP, "SELECT count(*) FROM t"))

    lab["n1"].power_off()
    await_all_ways(lab)
    assert int(query(lab, DB_IP, "SELECT count(*) FROM t")) >= rows + 3
    until(lambda: server_at(lab, READ_IP).endswith("|t"), 60, "reads from the last replica", 1)


def test_redis_serves_reads_from_its_replica_or_else_its_primary(cluster: Cluster):
    lab = cluster.lab
    for name in ("n2", "n3"):
        lab[name].put("/etc/cache.conf", REDIS_CONF)
    cluster.pcsx(
        f"recipe run redis id=cache nodes=n2,n3 config=/etc/cache.conf read_ip={CACHE_READ_IP} "
        "nic=lo --wait --force"
    )

    def role() -> str:
        ask = f"timeout 3 redis-cli -h {CACHE_READ_IP} -a secret --no-auth-warning role"
        return lab.run(lab.client, ask, check=False).out.partition("\n")[0]

    until(lambda: role() == "slave", 90, "reads from the replica", 1)
    cluster.pcsx(f"resource ban cache {cluster.where('cache-read-ip')[0]} --force")
    until(lambda: role() == "master", 90, "reads from the primary", 1)
