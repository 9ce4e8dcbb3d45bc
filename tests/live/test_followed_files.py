"""A service's files follow it, on machines with a real systemd. Each test builds on the last."""

import json
from collections.abc import Iterator

import pytest

from tests.live.cluster import SERVICE, Cluster
from tests.live.lab import Lab, Machine, until
from tests.live.systemd import SystemdMachine

pytestmark = pytest.mark.live

CONFIG = "/etc/shop/shop.conf"
LIVE = "/etc/letsencrypt/live/shop/cert.pem"
PROGRAM = f"""#!/usr/bin/python3 -IS
import os, socket, sys, time
price, certificate = open("{CONFIG}").read().split()
if price == "exit":
    sys.exit("invalid price")
answer = " ".join([price, open(certificate).read().strip(), os.environ.get("MODE", "plain")])
server = socket.create_server(("", 8080))
while True:
    with server.accept()[0] as client:
        try:
            client.sendall(answer.encode())
        except OSError:
            pass
"""
UNIT = f"[Service]\nExecStartPre=sh -c '! grep -q refuse {CONFIG}'\nExecStart=/opt/shop/serve\n"


def set_price(machine: Machine, price: str) -> None:
    machine.run(f"echo {price} {LIVE} >{CONFIG}")


def renew(machine: Machine, number: int) -> None:
    """Do as certbot does."""
    machine.run(
        "mkdir -p /etc/letsencrypt/live/shop /etc/letsencrypt/archive/shop; "
        f"echo cert{number} >/etc/letsencrypt/archive/shop/cert{number}.pem; "
        f"ln -sf ../../archive/shop/cert{number}.pem {LIVE}"
    )


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Lab(2, SystemdMachine) as lab:
        cluster = Cluster(lab)
        for machine in lab.machines:
            machine.put("/opt/shop/serve", PROGRAM.encode(), 0o755)
            machine.put("/etc/systemd/system/shop.service", UNIT.encode())
            machine.put(CONFIG, f"10 {LIVE}\n".encode())
        cluster.form("wan")
        for machine in lab.machines:
            renew(machine, 1)

        cluster.pcsx("property set stonith-enabled=false")
        cluster.pcsx(f"recipe app shop unit=shop ip={SERVICE} port=8080 data=none --wait")
        cluster.pcsx("resource copy-config shop --list")  # waits until the files are known
        yield cluster


def find_roles(cluster: Cluster) -> list[Machine]:
    """Return the active node and the standby."""
    machines = cluster.lab.machines
    return sorted(machines, key=lambda machine: SERVICE not in machine.run("ip -o address").out)


def expect(cluster: Cluster, answer: str) -> None:
    def ask() -> str:
        return cluster.anyone.run(f"cat </dev/tcp/{SERVICE}/8080", check=False).out

    until(lambda: ask() == answer, 60, f"the answer {answer}")


def move(cluster: Cluster, target: Machine) -> None:
    cluster.pcsx(f"resource move shop {target.name} --wait", check=False)


def read_status(cluster: Cluster) -> str:
    return " ".join(cluster.pcsx("status", check=False).out.split())


@pytest.mark.gate
def test_renewal_and_changed_unit_follow_a_move_that_comes_at_once(cluster: Cluster):
    active, standby = find_roles(cluster)
    renew(active, 2)
    active.run("echo Environment=MODE=new >>/etc/systemd/system/shop.service")

    move(cluster, standby)

    expect(cluster, "10 cert2 new")
    assert "cert1.pem" in standby.run(f"readlink /rig/state-replaced/*{LIVE}").out


def test_ansible_finds_each_node_as_it_has_left_it(cluster: Cluster):
    active, standby = find_roles(cluster)
    set_price(active, "11")
    listing = cluster.pcsx("resource copy-config shop --list").out
    assert f"{CONFIG}  (staged on {standby.name})" in listing
    assert standby.run(f"cat {CONFIG}").out.startswith("10 ")
    assert "not the same" not in read_status(cluster)

    set_price(standby, "11")
    assert "staged" not in cluster.pcsx("resource copy-config shop --list").out


@pytest.mark.parametrize(("broken", "repaired"), [("refuse", "12"), ("exit", "13")])
def test_broken_file_gives_way_to_the_last_that_worked(cluster: Cluster, broken, repaired):
    active, standby = find_roles(cluster)
    working = active.run(f"cat {CONFIG}").out.split()[0]
    set_price(active, broken)

    move(cluster, standby)

    expect(cluster, f"{working} cert2 new")
    assert find_roles(cluster)[0] is standby
    until(lambda: "last version that worked" in read_status(cluster), 60, "the warning")

    set_price(standby, repaired)
    until(lambda: "last version that worked" not in read_status(cluster), 60, "no warning")
    cluster.pcsx("resource cleanup shop")
    move(cluster, active)
    expect(cluster, f"{repaired} cert2 new")


def test_conflict_names_both_versions_and_the_chosen_one_is_copied(cluster: Cluster):
    active, standby = find_roles(cluster)
    set_price(active, "14")
    set_price(standby, "15")

    advice = f"resource copy-config shop-server --from {standby.name}"
    until(lambda: "shop-server --from NODE" in read_status(cluster), 60, "the conflict")
    assert f"UTC on {standby.name}, and is from" in read_status(cluster)
    assert "newer version" in cluster.pcsx("resource copy-config shop", check=False).err
    assert f"Would replace {CONFIG} on {active.name}" in cluster.pcsx(f"{advice} --dry-run").out
    assert active.run(f"cat {CONFIG}").out.startswith("14 ")

    (copied,) = json.loads(cluster.pcsx(f"{advice} --json").out)["data"]
    assert active.run(f"cat {CONFIG} {copied['kept']}{CONFIG}").out.split()[::2] == ["15", "14"]
    until(lambda: "not the same" not in read_status(cluster), 60, "no conflict")
    assert "already the same" in cluster.pcsx("resource copy-config shop").out
