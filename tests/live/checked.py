"""The README's cluster with a second network for the clients, and checks on address and nginx."""

import time
from typing import Final

from pcsx.cib.document import Cib
from tests.live.cluster import NGINX, Cluster
from tests.live.lab import Machine, sh
from tests.waiting import until

CLIENTS: Final = "10.79.1"
ADDRESS: Final = f"{CLIENTS}.200"
GATEWAY: Final = f"{CLIENTS}.250"
PAGE: Final = "http://127.0.0.1/"


def serve(cluster: Cluster) -> None:
    """Give each machine a cable eth1 to the clients, and run the address and nginx there."""
    lab = cluster.lab
    sh(["ip", "-n", lab.switch, "link", "add", "br1", "up", "type", "bridge"])
    ends = {each.number: each.space for each in lab.machines} | {250: lab.outside}
    for number, space in ends.items():
        sh(
            [
                "ip",
                "-n",
                lab.switch,
                "link",
                "add",
                f"c{number}",
                "master",
                "br1",
                "up",
                "type",
                "veth",
                "peer",
                "name",
                "eth1",
                "netns",
                space,
            ]
        )
        batch = f"addr add {CLIENTS}.{number}/24 dev eth1\nlink set eth1 up\n"
        sh(["ip", "-n", space, "-b", "-"], input=batch)
    for machine in lab.machines:
        machine.put("/etc/pcsx/nginx.conf", NGINX.encode())
    cluster.fencing()
    rest = "op monitor interval=10s --group service"
    cluster.pcsx(f"resource create vip ocf:heartbeat:IPaddr2 ip={ADDRESS} cidr_netmask=24 {rest}")
    nginx = "ocf:heartbeat:nginx configfile=/etc/pcsx/nginx.conf"
    cluster.pcsx(f"resource create web {nginx} {rest} --wait=120")


def cable(cluster: Cluster, number: int, state: str) -> None:
    """Set the client cable of a machine, or of the gateway (250), `up` or `down`."""
    sh(["ip", "-n", cluster.lab.switch, "link", "set", f"c{number}", state])


def holder(cluster: Cluster) -> Machine:
    """Return the one machine that has the address."""
    (one,) = [machine for machine in cluster.lab.machines if machine.holds(ADDRESS)]
    return one


def answers(cluster: Cluster) -> bool:
    """Return whether a client gets the page."""
    curl = ["curl", "--noproxy", "*", "-sm", "0.5", f"http://{ADDRESS}/"]
    return sh(["ip", "netns", "exec", cluster.lab.outside, *curl], check=False) == "here\n"


def results(cluster: Cluster) -> list[str]:
    """Return the results of all network checks on all nodes."""
    tree = Cib.from_bytes(cluster.raw_status()["cib"].encode()).tree
    of_network = "starts-with(@name, '#check-link') or starts-with(@name, '#check-ping')"
    return tree.xpath(f"status//nvpair[{of_network}]/@value")


def freeze(cluster: Cluster) -> tuple[float, float]:
    """Freeze nginx; return the time until it answers again, and how much of it the stop took."""
    machine = holder(cluster)
    log = machine.place / "daemon.log"
    cluster.pcsx("resource check run web")
    seen = len(log.read_text())
    ids = [str(pid) for pid, line in machine.processes().items() if line.startswith("nginx")]
    sh(["kill", "-STOP", *ids])
    began = time.monotonic()
    assert not answers(cluster)
    until(lambda: answers(cluster), 240, "nginx answers again", 0.1)
    away_s = time.monotonic() - began
    assert holder(cluster) is machine and not {*ids} & {*map(str, machine.processes())}
    cluster.pcsx("status wait 120")
    stop_ms = log.read_text()[seen:].partition("web stop ok ")[2].split()[0]
    return away_s, int(stop_ms) / 1000


def pull(cluster: Cluster) -> tuple[Machine, float]:
    """Pull the address's client cable; return its machine, and the time until another has it."""
    until(lambda: results(cluster) == ["holds"] * 3, 60, "the check holds on all nodes", 0.2)
    first = holder(cluster)
    others = [machine for machine in cluster.lab.machines if machine is not first]
    cable(cluster, first.number, "down")
    return first, until(lambda: any(each.holds(ADDRESS) for each in others), 120, "it has moved")
