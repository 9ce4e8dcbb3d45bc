"""Three cluster nodes that run a machine as a resource, which is a guest node: its whole life."""

import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.live.cluster import Cluster
from tests.live.lab import HERE, Lab, Machine, sh, until
from tests.live.remotes_support import pids

pytestmark = pytest.mark.live

type Figure = Callable[[str, str, float | str], None]
WITH = "3 nodes and a guest node"


class Host(Machine):
    """A machine that takes the power of its guest with it."""

    def plug_in(self) -> None:
        super().plug_in()  # a virtual machine has the same network card wherever it runs
        card = f"02:00:00:00:00:{self.number:02x}"
        sh(["ip", "-n", self.space, "link", "set", "eth0", "address", card])

    def power_off(self) -> float:
        guest = self.lab.machines[3]
        with self.lab.lock:
            hosts = self.is_on and self is not guest and self.path(f"/run/hosts-{guest.name}")
            if hosts and hosts.exists():
                guest.power_off()
            return super().power_off()


def serves(cluster: Cluster) -> bool:
    """Return whether the guest has power and runs the web server."""
    guest = cluster.lab["n4"]
    with cluster.lab.lock:
        return guest.is_on and len(pids(guest)) == 1


@pytest.fixture(scope="module")
def hosted() -> Iterator[Cluster]:
    with Lab(4, Host) as lab:
        cluster = Cluster(lab)
        agents = lab.place / "ocf/resource.d/lab"
        agents.mkdir(parents=True)
        shutil.copy(HERE / "lab_machine.py", agents / "machine")
        (agents / "machine").chmod(0o755)
        for machine in lab.machines:
            text = Path(f"{machine.place}/root/etc/pcsx/pcsx.toml").read_text()
            text += f'agents_root = "{lab.place}/ocf"\n'
            machine.put("/etc/pcsx/pcsx.toml", text.encode())
        every = lab.machines
        lab.machines = lab.machines[:3]
        cluster.form()
        cluster.fencing()
        lab.machines = every
        lab.comes_back = True
        cluster.pcsx(
            f"resource create vm ocf:lab:machine plug=n4 sockets={lab.place}/power --wait=60"
        )
        until(lambda: lab["n4"].path("/run/pcsx/pcsx.sock").exists(), 30, "it listens")
        cluster.pcsx(f"cluster node add-guest guest1 vm remote-addr={lab['n4'].address}")
        cluster.pcsx("resource create d1 ocf:pcsx:http port=8081")
        cluster.pcsx("constraint location d1 prefers guest1=100")
        until(lambda: cluster.where("d1") == ["guest1"], 60, "d1 runs in the guest")
        cluster.settle()  # the status names the node as soon as the start begins
        yield cluster


def test_a_guest_node_serves_and_is_named(hosted: Cluster):
    n4 = hosted.lab["n4"]
    assert len(pids(n4)) == 1
    until(lambda: hosted.where("guest1") == hosted.where("vm"), 20, "it is connected")
    assert "GuestOnline: [ guest1 ]" in hosted.lab["n1"].run("/run/pcsx/compat/crm_mon -1").out
    (node,) = [each for each in hosted.status()["nodes"] if each["name"] == "guest1"]
    assert node["type"] == "guest" and node["online"]
    assert n4.run("/run/pcsx/compat/crm_node -n").out == "guest1\n"


def test_a_guest_outlives_the_daemon_of_its_host(hosted: Cluster):
    hosted.settle()
    (name,) = hosted.where("vm")
    host = hosted.lab[name]
    before = pids(hosted.lab["n4"])
    at = next(machine for machine in hosted.lab.machines[:3] if machine is not host)
    hosted.lab.power_log.clear()
    host.run(f"kill -9 $(pgrep -P {hosted.daemon(host)} | head -n 1)")
    until(lambda: name not in hosted.online(at), 20, "the daemon ends", 0.005)
    hosted.wait_online(3, 60, at)
    hosted.settle()
    until(lambda: hosted.where("guest1") == [name], 30, "the guest is connected again")
    assert pids(hosted.lab["n4"]) == before and hosted.where("d1") == ["guest1"]
    assert hosted.lab.power_log == []


def test_a_guest_node_is_recovered_with_its_host(hosted: Cluster, figure: Figure):
    (name,) = hosted.where("vm")
    cut = hosted.lab[name].power_off()
    at = next(machine for machine in hosted.lab.machines[:3] if machine.is_on)
    until(lambda: hosted.where("vm", at) not in ([], [name]), 60, "vm runs elsewhere")
    back = until(lambda: serves(hosted), 60, "its service runs again")
    figure(WITH, "loss of the host: its guest's service runs again", back - cut)
    until(lambda: hosted.where("d1", at) == ["guest1"], 20, "the status says so")
    hosted.wait_online(3, 90, at)


def test_a_guest_that_loses_its_power_is_started_again(hosted: Cluster, figure: Figure):
    hosted.lab.power_log.clear()
    cut = hosted.lab["n4"].power_off()
    until(lambda: hosted.lab["n4"].is_on, 60, "the machine runs again")
    back = until(lambda: serves(hosted), 60, "its service runs again")
    figure(WITH, "loss of the guest: its service runs again", back - cut)
    assert {name for _, _, name in hosted.lab.power_log} == {"n4"}


@pytest.mark.parametrize("unmanaged", ["d1", "vm"])
def test_a_guest_node_is_not_removed_while_its_service_cannot_move(hosted: Cluster, unmanaged):
    hosted.settle()
    before = pids(hosted.lab["n4"])
    hosted.pcsx(f"resource unmanage {unmanaged}")
    refused = hosted.pcsx("cluster node remove-guest guest1 --json", check=False)
    hosted.pcsx(f"resource manage {unmanaged}")
    hosted.settle()
    assert refused.status == 1 and "node-not-empty" in refused.out
    assert pids(hosted.lab["n4"]) == before and hosted.where("d1") == ["guest1"]


def test_a_guest_node_that_is_removed_leaves_nothing_behind(hosted: Cluster):
    hosted.settle()
    before = hosted.where("vm")
    hosted.pcsx("cluster node remove-guest guest1")
    until(lambda: hosted.where("d1") not in ([], ["guest1"]), 30, "d1 runs on a cluster node")
    hosted.settle()
    assert hosted.where("vm") == before and hosted.lab["n4"].is_on
    assert "guest1" not in hosted.lab["n1"].run("/run/pcsx/compat/cibadmin -Q -o status").out
    assert "guest1" not in hosted.pcsx("status").out
    assert "not in a cluster" in hosted.pcsx("status", hosted.lab["n4"], check=False).err
