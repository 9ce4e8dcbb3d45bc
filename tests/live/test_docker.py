"""Two cluster nodes with Docker's engine, and bundles as guides configure them."""

import shutil
from collections.abc import Iterator

import pytest

from tests.live.cluster import Cluster
from tests.live.images import image
from tests.live.lab import HERE, NET, Lab, Machine, until

pytestmark = [
    pytest.mark.live,
    pytest.mark.skipif(shutil.which("dockerd") is None, reason="needs docker.io"),
]


@pytest.fixture(scope="module")
def hosts() -> Iterator[Cluster]:
    with Lab(2) as lab:
        cluster = Cluster(lab)
        cluster.form()
        cluster.fencing()
        for machine in lab.machines:
            machine.put("/etc/pcsx/image.tar", image())
            machine.put("/etc/pcsx/www/index.html", b"here\n")
            machine.spawn(f"bash {HERE}/dockerd.sh", "dockerd.log")
        for machine in lab.machines:
            until(lambda m=machine: not m.run("docker ps", check=False).status, 30, "docker")
            machine.run("docker import /etc/pcsx/image.tar local/sql:1")
        yield cluster


def running(machine: Machine) -> list[str]:
    """Return the names of the containers that run on *machine*."""
    return machine.run("docker ps --format '{{.Names}}'").out.split()


def state(machine: Machine) -> str:
    """Return the state of the service in the one container on *machine*."""
    return machine.run("docker exec $(docker ps -q) cat /tmp/state", check=False).out.strip()


def test_a_bundle_without_a_service_serves_its_ports(hosts: Cluster):
    hosts.pcsx(
        "resource bundle create web container docker image=local/sql:1 replicas=2 "
        'options="-e SITE=1 --log-driver=json-file" run-command="/bin/httpd -f -p 8080 -h /www" '
        "network ip-range-start=10.79.0.201 host-netmask=24 host-interface=eth0 "
        "port-map port=80 internal-port=8080 storage-map source-dir=/etc/pcsx/www target-dir=/www "
        "options=ro"
    )
    for number in (1, 2):
        address = f"{NET}.20{number}"
        ask = f"curl -s --max-time 2 http://{address}/"
        until(lambda a=ask: hosts.lab["n1"].run(a, check=False).out == "here\n", 40, address)
    hosts.pcsx("resource delete web --wait=60")
    assert not any(running(machine) for machine in hosts.lab.machines)


def test_a_service_starts_once_the_command_of_its_container_is_ready(hosts: Cluster):
    command = b"sleep 3; rm -f /tmp/state; exec nc -ll -p 3123 -e /bin/true"
    for machine in hosts.lab.machines:
        machine.put("/etc/pcsx/start", command)
    hosts.pcsx(
        "resource bundle create galera-bundle container docker image=local/sql:1 replicas=2 "
        'masters=1 options="--user=root -e KOLLA_CONFIG_STRATEGY=COPY_ALWAYS" '
        'run-command="/bin/sh /start" network=host network control-port=3123 '
        "storage-map id=cfg source-dir=/etc/pcsx/start target-dir=/start options=ro --disabled"
    )
    hosts.pcsx(
        "resource create galera ocf:lab:sql meta container-attribute-target=host "
        "op promote timeout=300 on-fail=block --force bundle galera-bundle"
    )
    hosts.pcsx("resource enable galera-bundle --wait=60")
    until(lambda: sorted(map(state, hosts.lab.machines)) == ["promoted", "unpromoted"], 20, "it")
    hosts.settle()
    text = hosts.pcsx("status --full").out
    assert "Promoted n" in text and "failed" not in text
