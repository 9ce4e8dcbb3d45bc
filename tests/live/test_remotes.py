"""Three cluster nodes and two remote nodes: added, moved, cut off, lost, and stopped in order."""

import shutil
import time
from collections.abc import Callable, Iterator

import pytest

from tests.live.bundles_support import inside, promoted
from tests.live.cluster import Cluster
from tests.live.images import image
from tests.live.lab import HERE, Lab, Machine, until
from tests.live.remotes_support import pids

pytestmark = pytest.mark.live

type Figure = Callable[[str, str, float | str], None]
WITH = "3 nodes and 2 remote nodes"


@pytest.fixture(scope="module")
def served() -> Iterator[Cluster]:
    with Lab(5) as lab:
        shutil.copy(HERE / "podman.sh", lab.agents / "podman")
        (lab.agents / "podman").chmod(0o755)
        cluster = Cluster(lab)
        lab["n4"].put("/etc/pcsx/image.tar", image())
        every = lab.machines
        lab.machines = lab.machines[:3]
        cluster.form()
        lab.machines = every
        cluster.fencing()
        lab.comes_back = True
        for machine in every[3:]:
            lab.power_on(machine)
            cluster.start(machine)
            until(lambda m=machine: m.path("/run/pcsx/pcsx.sock").exists(), 30, "it listens")
        for number, machine in enumerate(every[3:], 1):
            cluster.pcsx(f"cluster node add-remote {machine.name} {machine.address}")
            cluster.pcsx(f"resource create d{number} ocf:pcsx:http port=808{number}")
            cluster.pcsx(f"constraint location d{number} prefers {machine.name}=100")
        until(
            lambda: cluster.where("d1") == ["n4"] and cluster.where("d2") == ["n5"], 60, "they run"
        )
        cluster.pcsx("resource create pair ocf:pacemaker:Stateful promotable --disabled")
        cluster.pcsx("constraint location pair-clone avoids n1 n2 n3")
        cluster.pcsx("constraint location pair-clone rule role=Promoted score=100 '#uname' eq n5")
        cluster.pcsx("resource enable pair-clone")
        until(lambda: primaries(lab) == ["n5"], 60, "n5 is promoted")
        yield cluster


def primaries(lab: Lab) -> list[str]:
    """Return the machines on which `pair` is promoted, by the file that its agent keeps."""
    with lab.lock:
        return [
            machine.name
            for machine in lab.machines[3:]
            if machine.is_on
            and "Promoted" in machine.run("cat /run/Stateful-pair*", check=False).out
        ]


def connected(cluster: Cluster, name: str) -> str:
    """Return the cluster node that *name* is connected to."""
    return next(iter(cluster.where(name)), "")


@pytest.mark.gate
def test_a_remote_node_serves_tools_and_status(served: Cluster):
    n4 = served.lab["n4"]
    until(lambda: connected(served, "n4"), 20, "it is connected")
    assert served.pcsx("status", n4).out.count("n4")
    tool = "/run/pcsx/compat/crm_attribute -N n4 -n site -v east -l reboot"
    n4.run(tool)
    assert n4.run("/run/pcsx/compat/crm_attribute -N n4 -n site -G -q -l reboot").out == "east\n"


@pytest.mark.skipif(shutil.which("podman") is None, reason="needs podman, crun and busybox-static")
def test_a_remote_node_runs_a_replica_of_a_bundle(served: Cluster):
    n4 = served.lab["n4"]
    n4.run("/usr/sbin/podman import /etc/pcsx/image.tar local/sql:1")
    served.pcsx(
        "resource bundle create db container podman image=local/sql:1 promoted-max=1 "
        "network=host network control-port=3122 --disabled"
    )
    served.pcsx("resource create sql ocf:lab:sql --force bundle db")
    served.pcsx("constraint location db prefers n4")
    served.pcsx("resource enable db")
    until(lambda: promoted(served) == ["n4"], 60, "it is promoted")
    assert inside(n4, "/run/pcsx/crm_node -n") == "db-0"
    before = containers(n4)
    n4.run("/usr/sbin/podman kill -a")
    until(lambda: containers(n4) != before and promoted(served) == ["n4"], 60, "it runs again")
    served.settle()


def containers(machine: Machine) -> str:
    return machine.run("/usr/sbin/podman ps -q", check=False).out


def test_one_cut_path_touches_no_service(served: Cluster, figure: Figure):
    lab = served.lab
    n5 = served.lab["n5"]
    before = pids(n5)
    cut = lab.partition([lab[connected(served, "n5")]], [n5])
    n5.run("/run/pcsx/compat/crm_attribute -N n5 -n way -v relay -l reboot")
    figure(WITH, "one path is cut: connected through another node", time.time() - cut)
    time.sleep(max(0, cut + 12 - time.time()))
    assert pids(n5) == before and served.where("d2") == ["n5"] and not lab.power_log
    lab.partition()


def test_a_connection_moves_and_services_do_not_notice(served: Cluster, figure: Figure):
    n4 = served.lab["n4"]
    old = connected(served, "n4")
    before = pids(n4)
    new = next(name for name in ("n1", "n2", "n3") if name != old)
    began = time.time()
    served.pcsx(f"resource move n4 {new}", served.lab[new])
    figure(
        WITH, "connection moved", until(lambda: connected(served, "n4") == new, 20, "moved") - began
    )
    assert pids(n4) == before and served.where("d1") == ["n4"]


def test_loss_of_the_connection_host_stops_nothing(served: Cluster, figure: Figure):
    n4 = served.lab["n4"]
    n4.run("/run/pcsx/compat/crm_attribute -N n4 -n site -v east -l reboot")
    host = served.lab[connected(served, "n4")]
    before = pids(n4)
    served.settle()
    replicas = containers(n4)
    cut = host.power_off()
    at = next(m for m in served.lab.machines[:3] if m.is_on)

    def again() -> bool:
        ran = n4.run("/run/pcsx/compat/crm_attribute -N n4 -n site -G -q -l reboot", check=False)
        return ran.out == "east\n"

    figure(WITH, "loss of the connection host: connected again", until(again, 30, "again") - cut)
    assert pids(n4) == before and served.where("d1", at) == ["n4"]
    served.wait_online(3, 90, at)
    served.settle()
    assert containers(n4) == replicas and primaries(served.lab) == ["n5"]


def test_a_remote_node_without_power_is_fenced_and_comes_back(served: Cluster, figure: Figure):
    n5 = served.lab["n5"]
    cut = n5.power_off()
    elsewhere = until(lambda: served.where("d2") not in ([], ["n5"]), 40, "d2 runs elsewhere")
    figure(WITH, "loss of a remote node: recovered", elsewhere - cut)
    assert [line for line in served.lab.power_log if "n5" in str(line)]
    back = until(lambda: served.where("d2") == ["n5"], 90, "it runs resources again")
    figure(WITH, "a fenced remote node boots: in use", back - elsewhere)


def test_a_remote_node_that_is_cut_off_never_has_a_service_active_twice(served: Cluster):
    lab = served.lab
    n5 = served.lab["n5"]
    until(lambda: primaries(lab) == ["n5"], 60, "n5 is promoted")
    lab.power_log.clear()
    lab.partition(lab.machines[:4], [n5])

    def is_recovered() -> bool:
        found = primaries(lab)
        runs = served.where("d2")
        assert len(found) <= 1
        assert lab.power_log or runs in ([], ["n5"])
        return found == ["n4"] and runs not in ([], ["n5"])

    until(is_recovered, 40, "its services run elsewhere")
    lab.partition()
    until(lambda: served.where("d2") == ["n5"], 90, "it runs resources again")


def test_a_remote_node_that_is_stopped_in_order_is_not_fenced(served: Cluster, figure: Figure):
    n5 = served.lab["n5"]
    served.lab.power_log.clear()
    daemon = min(pid for pid, line in n5.processes().items() if " daemon" in line)
    inside = served.daemon(n5)
    began = time.time()
    n5.run(f"kill -TERM {inside}")
    ended = until(lambda: daemon not in n5.processes(), 40, "the daemon ends")
    figure(WITH, "a remote node stops in order", ended - began)
    assert served.where("d2") not in ([], ["n5"]) and served.lab.power_log == []
