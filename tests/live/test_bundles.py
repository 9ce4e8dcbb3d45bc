"""Three cluster nodes with a bundle: an image without pcsx and Python, and a service inside."""

import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.live.bundles_support import _processes, inside, promoted, states
from tests.live.cluster import Cluster
from tests.live.images import image
from tests.live.lab import HERE, Lab, Machine, until

pytestmark = [
    pytest.mark.live,
    pytest.mark.skipif(
        shutil.which("podman") is None or not Path("/bin/busybox").exists(),
        reason="needs podman, crun and busybox-static",
    ),
]

type Figure = Callable[[str, str, float | str], None]
WITH = "a bundle of 3 replicas"


@pytest.fixture(scope="module")
def bundled() -> Iterator[Cluster]:
    with Lab(3) as lab:
        shutil.copy(HERE / "podman.sh", lab.agents / "podman")
        (lab.agents / "podman").chmod(0o755)
        cluster = Cluster(lab)
        for machine in lab.machines:
            machine.put("/etc/pcsx/image.tar", image())
        cluster.form()
        cluster.fencing()
        lab.comes_back = True
        for machine in lab.machines:
            machine.run("/usr/sbin/podman import /etc/pcsx/image.tar local/sql:1")
        cluster.pcsx(
            "resource bundle create db container podman image=local/sql:1 replicas=3 "
            "promoted-max=1 network=host network control-port=3122 --disabled"
        )
        cluster.pcsx(
            "resource create sql ocf:lab:sql op monitor interval=10s role=Promoted "
            "monitor interval=11s role=Unpromoted --force bundle db"
        )
        cluster.pcsx("resource enable db")
        until(lambda: len(states(cluster)) == 3 and bool(promoted(cluster)), 60, "one is promoted")
        yield cluster


@pytest.mark.gate
def test_a_replica_is_promoted_and_tools_work_inside(bundled: Cluster):
    (name,) = promoted(bundled)
    bundled.settle()
    nodes = {each["name"]: each for each in bundled.status()["nodes"]}
    assert all(nodes[f"db-{n}"]["type"] == "guest" for n in range(3))
    assert inside(bundled.lab[name], "/run/pcsx/crm_node -n") in nodes
    value = inside(bundled.lab[name], "/run/pcsx/crm_attribute -n master-sql -G -q -l reboot")
    assert value == "10"


def test_a_killed_container_is_started_again(bundled: Cluster, figure: Figure):
    (name,) = promoted(bundled)
    bundled.lab.power_log.clear()
    machine = bundled.lab[name]
    began = until(lambda: machine.run("/usr/sbin/podman kill -a"), 20, "killed")
    again = until(lambda: len(states(bundled)) == 3 and bool(promoted(bundled)), 60, "again")
    figure(WITH, "loss of a container: all run, one is promoted", again - began)
    assert not bundled.lab.power_log


def hangs(machine: Machine) -> bool:
    return any(line.startswith("sleep 12345") for line in _processes(machine).values())


def test_an_agent_that_hangs_leaves_no_process(bundled: Cluster):
    (name,) = promoted(bundled)
    machine = bundled.lab[name]
    inside(machine, "/bin/sh -c 'echo 1 >/tmp/hang'")
    until(lambda: hangs(machine), 30, "a monitor hangs")
    until(lambda: not hangs(machine), 60, "it is ended")
    bundled.settle()
    until(lambda: len(states(bundled)) == 3 and bool(promoted(bundled)), 60, "again")


def test_another_replica_is_promoted_when_its_host_is_lost(bundled: Cluster, figure: Figure):
    bundled.settle()  # a recovery that is not over would be part of the figure
    (name,) = promoted(bundled)
    cut = bundled.lab[name].power_off()
    other = until(lambda: promoted(bundled) not in ([], [name]), 60, "another is promoted")
    figure(WITH, "loss of the host: another replica is promoted", other - cut)
    at = next(machine for machine in bundled.lab.machines if machine.name != name)
    until(lambda: len(states(bundled)) == 3, 120, "all replicas run again")
    bundled.wait_online(3, 60, at)
    assert len(promoted(bundled)) == 1


def test_a_deleted_bundle_leaves_nothing_behind(bundled: Cluster):
    bundled.pcsx("resource delete db")
    until(lambda: not states(bundled), 60, "no container runs")
    bundled.settle()
    assert "db" not in bundled.lab["n1"].run("/run/pcsx/compat/crm_mon -1").out
    for machine in bundled.lab.machines:
        assert machine.run("/usr/sbin/podman ps -aq").out == ""
        assert not list(machine.path("/run/pcsx/containers").glob("db-*"))


def test_a_replica_has_an_address_and_storage_of_its_own(bundled: Cluster):
    bundled.pcsx("resource delete db", check=False)
    until(lambda: not states(bundled), 60, "no other container runs")
    bundled.pcsx(
        "resource bundle create web container podman image=local/sql:1 replicas=2 network=host "
        "network ip-range-start=10.79.0.201 host-netmask=24 host-interface=eth0 "
        "port-map port=8080 storage-map source-dir-root=/var/lib/pcsx/web target-dir=/data "
        "options=rw --disabled"
    )
    bundled.pcsx("resource create site ocf:lab:sql --force bundle web")
    bundled.pcsx("resource enable web --wait=60")
    until(lambda: len(states(bundled)) == 2, 60, "both run")
    for number in (0, 1):
        (host,) = [m for m in bundled.lab.machines if m.holds(f"10.79.0.20{number + 1}")]
        inside(host, "/bin/sh -c 'echo here >/data/file'")
        assert host.path(f"/var/lib/pcsx/web/web-{number}/file").read_text() == "here\n"
        hosts = inside(host, "/bin/cat /etc/hosts")
        assert all(f"10.79.0.20{n + 1}\tweb-{n}" in hosts for n in (0, 1))
