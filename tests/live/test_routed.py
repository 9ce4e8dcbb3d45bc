"""Setup and reachability on the routed networks of rented machines."""

import json

import pytest

from tests.live import shop
from tests.live.cluster import SERVICE, Cluster
from tests.live.lab import until
from tests.live.routed import SERVER, Layout, RoutedLab

pytestmark = pytest.mark.live


def start_daemons(lab: RoutedLab) -> Cluster:
    """Start daemons that know neither their own address nor any name."""
    cluster = Cluster(lab)
    for machine in lab.machines:
        machine.put("/etc/pcsx/pcsx.toml", b"discovery = false\n")
        machine.power_on()
        machine.run(f"printf '127.0.0.1 localhost\\n127.0.1.1 {machine.name}\\n' >/etc/hosts")
        cluster.start(machine)
    return cluster


def masquerade(lab: RoutedLab, name: str) -> None:
    """Translate the source of what a machine sends, although its own address is routed too."""
    machine = lab[name]
    rule = f"ip saddr {machine.private_address} snat to {machine.public_address}"
    table = f"table ip nat {{ chain c {{ type nat hook postrouting priority 100; {rule}; }}; }}"
    lab.run(lab.router, f"nft '{table}'")


def join(cluster: Cluster, name: str, addresses: str = ""):
    token = json.loads(cluster.pcsx("cluster node add --json").out)["data"]["token"]
    return cluster.pcsx(f"cluster join {token} {addresses}", cluster.lab[name], check=False)


def test_nodes_with_two_cards_use_the_private_one():
    with RoutedLab(3, has_public_cards=True) as lab:
        cluster = start_daemons(lab)
        cluster.pcsx(f"cluster setup prod n1 n2={lab['n2'].address}")
        assert join(cluster, "n3").status == 0
        links = "".join(cluster.pcsx("cluster link status", at).out for at in lab.machines[:2])
        assert all(machine.private_address in links for machine in lab.machines)
        assert "203.0.113" not in links


def test_nat_is_named_by_setup_and_by_join():
    with RoutedLab(2, Layout.NAT) as lab:
        cluster = start_daemons(lab)
        for own in ("n1", "n1=203.0.113.1"):
            ran = cluster.pcsx(f"cluster setup prod {own} n2=203.0.113.2", check=False)
            assert "n2 is behind NAT (it has the address 10.79.2.5" in ran.err, ran.err

        cluster.pcsx("cluster setup prod n1")
        assert "cannot be reached at 10.79.1.5" in join(cluster, "n2").err


def test_translated_node_joins_only_if_its_own_address_is_routed():
    with RoutedLab(2, Layout.ZONES) as lab:
        cluster = start_daemons(lab)
        cluster.pcsx("cluster setup prod n1")
        masquerade(lab, "n2")

        lab.set_firewall("ip daddr 10.79.2.5 tcp flags == syn drop")
        for address in ("", "203.0.113.2", "10.79.2.5"):
            assert "n2 is behind NAT" in join(cluster, "n2", address).err
        assert len(cluster.status()["nodes"]) == 1

        lab.set_firewall()
        ran = join(cluster, "n2")
        assert ran.status == 0, ran.err


def test_evidence_follows_what_the_provider_delivers():
    with RoutedLab(2, Layout.SUBNET) as lab:
        cluster = Cluster(lab)
        shop.install(lab)
        cluster.form("vm")
        cluster.pcsx("property set load-threshold=100000%")  # the host's load is not a node's
        cluster.fencing()

        def rating() -> list[str]:
            services = cluster.status()["reserve"]["services"]
            return [standby["answer"] for row in services for standby in row["standbys"]]

        assert "has ever reached shop-ip" in cluster.pcsx(f"{shop.RECIPE} --wait").err
        assert "would prove nothing" in cluster.pcsx("drill --yes", check=False).err
        until(lambda: rating() == ["unverified"], 30, "it is unverified", 1)

        home = cluster.holder()
        (standby,) = [machine for machine in lab.machines if machine is not home]
        lab.assign(SERVICE, home)
        until(lambda: rating() == ["checked"], 30, "it is checked", 1)
        assert "is unreachable from" in cluster.pcsx("drill --yes", check=False).err
        until(lambda: rating() == ["will-fail"], 30, "the standby will fail", 1)

        # It is the last node, so it gets the service, and the provider then catches up.
        home.power_off()
        until(lambda: standby.holds(SERVICE), 90, "the failover")
        lab.assign(SERVICE, standby)
        until(lambda: lab.is_reachable(SERVICE, 8080), 30, "the client is served")
        home.power_on()
        cluster.start(home)
        until(lambda: not failed_on(cluster), 90, "the fault is disproved", 1)


def failed_on(cluster: Cluster) -> list[str]:
    facts = cluster.raw_status(cluster.holder())["reserve_facts"]
    return facts["reachability"]["shop-ip"]["failed_on"]


def test_new_database_admits_the_private_network():
    with RoutedLab(2, has_public_cards=True) as lab:
        cluster = Cluster(lab)
        cluster.form("vm")
        cluster.fencing()
        lab.assign(SERVICE, lab["n1"])
        recipe = f"recipe run postgresql id=db ip={SERVICE} nic=eth0 first=n1 --wait"
        assert "pcsx postgresql hba add" in cluster.pcsx(recipe).out

        lab["n1"].run("""cd /; su postgres -c "psql -c \\"create user app password 'x'\\"" """)
        query = f"PGPASSWORD=x psql -Ath {SERVICE} -U app postgres -c 'select inet_client_addr()'"
        assert lab.run(lab.server, query).out.strip() == SERVER
