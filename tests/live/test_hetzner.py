"""Clusters whose power and addresses the stand-in for Hetzner Cloud controls."""

import json
from contextlib import contextmanager

import pytest

from tests.live import shop
from tests.live.cluster import PCSX
from tests.live.hetzner import FLOATING_IPS, HetznerLab, set_up, start_daemons
from tests.live.lab import until
from tests.rigs.hetzner.cloud import READ_ONLY_TOKEN, SECOND_TOKEN, TOKEN, Faults

pytestmark = pytest.mark.live

FLOATING = FLOATING_IPS[0]
IPV6 = "2001:db8:f::7"
ALIASES = ("10.79.0.100", "10.79.0.101")
PATIENCE_S = 100


@contextmanager
def running_cluster(count):
    with HetznerLab(count) as lab:
        cluster = start_daemons(lab)
        set_up(cluster, lab.machines)
        yield cluster


def add_shop(cluster, *addresses):
    ip = ",".join(addresses)
    cluster.pcsx(f"recipe app shop command={shop.PROGRAM} ip={ip} port=8080 --wait={PATIENCE_S}")
    await_service(cluster, *addresses)
    return cluster.lab.holder_of(addresses[0])


def await_service(cluster, *addresses, port=8080):
    for address in addresses:
        until(lambda ip=address: cluster.lab.is_reachable(ip, port), PATIENCE_S, address, 0.2)


def is_green(cluster, at=None):
    return cluster.pcsx("status --check", at, check=False).status == 0


def await_status(cluster, text, at=None):
    def is_shown():
        return text in " ".join(cluster.pcsx("status", at, check=False).out.split())

    until(is_shown, PATIENCE_S, f"the status says {text!r}", 3)


def shop_pid(machine):
    return int(machine.run("systemctl show --value -p MainPID pcsx-app-shop-server").out)


def partner_of(machine):
    return next(other for other in machine.lab.machines if other is not machine)


def test_client_gets_the_application_and_the_database_back_after_a_power_cut():
    with running_cluster(2) as cluster:
        lab = cluster.lab
        cluster.pcsx("resource defaults update resource-stickiness=100")
        active = add_shop(cluster, FLOATING, IPV6, ALIASES[0])
        standby = partner_of(active)
        cluster.pcsx(f"recipe run postgresql id=db ip={ALIASES[1]} --wait={PATIENCE_S}")
        until(lambda: is_green(cluster), PATIENCE_S, "the replica can take over", 3)
        if lab.holder_of(ALIASES[1]) is not active:
            cluster.pcsx(f"resource move db {active.name} --promoted --wait={PATIENCE_S}")

        def sql(query):
            command = f"psql -At 'host={ALIASES[1]} user=shop dbname=postgres connect_timeout=2'"
            return lab.run(lab.client, f'PGPASSWORD=pw {command} -c "{query}"', check=False).out

        cluster.pcsx("postgresql hba add 'host all shop 10.99.0.0/24 scram-sha-256'")
        role = "CREATE ROLE shop LOGIN SUPERUSER PASSWORD 'pw'"
        active.run(f'cd /; runuser -u postgres -- psql -c "{role}"')
        until(lambda: sql("CREATE TABLE orders AS SELECT 42"), PATIENCE_S, "a write", 1)
        until(lambda: is_green(cluster), PATIENCE_S, "the status is green", 3)

        # Somebody else's aliases, which the moves must keep.
        lab.cloud.server_of(active).aliases.append("10.79.0.61")
        lab.cloud.server_of(standby).aliases.append("10.79.0.62")
        lab.cloud.faults = Faults(page_size=1, action_s=0.3)
        active.power_off()

        await_service(cluster, FLOATING, IPV6, ALIASES[0])
        until(lambda: sql("TABLE orders") == "42\n", PATIENCE_S, "the row is back", 1)
        assert lab.cloud.server_of(active).aliases == ["10.79.0.61"]
        assert sorted(lab.cloud.server_of(standby).aliases) == [*ALIASES, "10.79.0.62"]
        cluster.wait_online(2, PATIENCE_S, standby)


def test_slow_power_off_leaves_one_node_of_a_pair_running():
    with running_cluster(2) as cluster:
        lab = cluster.lab
        add_shop(cluster, FLOATING)
        lab.comes_back = False
        lab.cloud.faults.action_s = 25  # longer than a node's turn in the fence race

        lab.partition(lab.machines[:1], lab.machines[1:])
        until(lambda: not all(node.is_on for node in lab.machines), PATIENCE_S, "one is off")
        lab.cloud.faults.action_s = 0
        await_service(cluster, FLOATING)

        actions = lab.cloud.actions.values()
        assert len({action.resource for action in actions if action.command == "stop_server"}) == 1


def test_faulty_api_stops_no_service_starts_no_second_and_is_reported():
    with running_cluster(2) as cluster:
        lab = cluster.lab
        cloud = lab.cloud
        lab.comes_back = False
        active = add_shop(cluster, FLOATING)
        standby = partner_of(active)
        pid = shop_pid(active)
        until(lambda: is_green(cluster), PATIENCE_S, "the status is green", 3)

        cloud.faults = Faults(away="reset")
        await_status(cluster, "API does not respond")
        assert not is_green(cluster) and lab.is_reachable(FLOATING, 8080, 10)

        # Somebody has moved the address in the console.
        cloud.faults = Faults()
        floating = next(ip for ip in cloud.floating_ips.values() if ip.ip == FLOATING)
        floating.server = cloud.server_of(standby).id
        lab.assign(FLOATING, standby)
        await_service(cluster, FLOATING)
        assert shop_pid(active) == pid > 0

        # The active node loses the cluster and the API, but keeps running.
        cloud.faults = Faults(failing="stop_server")
        lab.set_firewall(f"iifname p{active.number} drop", f"oifname p{active.number} drop")
        until(lambda: cloud.count_actions()["stop_server"], PATIENCE_S, "a power-off is accepted")
        for faults in (cloud.faults, Faults(is_locked=True), Faults(is_throttled=True)):
            cloud.faults = faults
            seen = len(cloud.requests)
            until(lambda seen=seen: len(cloud.requests) > seen + 8, PATIENCE_S, "more attempts")
            assert (shop_pid(active), shop_pid(standby)) == (pid, 0)
            assert not is_green(cluster, standby)

        cloud.faults = Faults()
        until(lambda: not active.is_on, 2 * PATIENCE_S, "the node is fenced")
        await_service(cluster, FLOATING)


def test_token_and_servers_follow_the_life_of_a_cluster():
    with HetznerLab(3) as lab:
        cluster = start_daemons(lab)
        first, second, third = lab.machines
        lab.cloud.faults.page_size = 1
        outputs = []

        def run(machine, words, token="", *, check=True):
            machine.put("/root/new-token", token.encode())
            ran = machine.run(f"{PCSX} {words} </root/new-token", check=check)
            outputs.append(ran.out + ran.err)
            return outputs[-1]

        def recorded():
            return json.loads(first.run(f"{PCSX} hetzner enable --json").out)["data"]["servers"]

        setup = f"cluster setup prod n1={first.address} n2={second.address} --cloud hetzner"
        assert "read-only" in run(first, setup, READ_ONLY_TOKEN, check=False)
        assert "no API token" in run(first, setup, check=False)
        assert not cluster.online(first)

        ran = set_up(cluster, [first, second])
        outputs.append(ran.out + ran.err)
        assert "n2 is the server server-2" in ran.out
        active = add_shop(cluster, ALIASES[0])
        pid = shop_pid(active)

        join = run(first, "cluster node add").split("pcsx ")[-1].strip()
        assert "n3 is the server server-3" in run(third, join)
        run(first, "stonith test")

        assert "read-only" in run(second, "hetzner token", READ_ONLY_TOKEN, check=False)
        assert "rejects" in run(second, "hetzner token", "mistyped", check=False)

        # After the dry runs, fencing still uses the first token.
        run(second, "hetzner token --dry-run", SECOND_TOKEN)
        run(second, "hetzner enable --dry-run", SECOND_TOKEN)
        permission = lab.cloud.tokens.pop(SECOND_TOKEN)
        run(first, "stonith test")
        lab.cloud.tokens[SECOND_TOKEN] = permission

        run(second, "hetzner token", SECOND_TOKEN)
        del lab.cloud.tokens[TOKEN]
        run(third, "stonith test")
        assert shop_pid(active) == pid > 0

        run(first, "cluster node remove n3")
        assert "n3:" not in first.run(f"{PCSX} stonith config").out
        assert "n2:" in first.run(f"{PCSX} stonith config").out
        assert recorded() == {node.name: lab.cloud.server_of(node).id for node in (first, second)}

        for words in ("history", "history --json", "status --full", "status --json"):
            run(first, words)
        outputs += [(node.place / "share/daemon.log").read_text() for node in lab.machines]
        assert not [text for text in outputs if TOKEN in text or SECOND_TOKEN in text]
