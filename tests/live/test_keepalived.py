"""The manual's change-over from a real keepalived, and its way back, run from the page's text."""

import re
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.live import systemd
from tests.live.cluster import SERVICE, Cluster
from tests.live.lab import Lab, Machine, until
from tests.live.takeover_support import COMMAND

pytestmark = [
    pytest.mark.live,
    pytest.mark.skipif(not systemd.is_there(), reason="needs systemd"),
]

PAGE = (Path(__file__).parents[2] / "docs/migrate/keepalived.md").read_text()
INSTANCE = """vrrp_instance website {
    interface eth0
    virtual_router_id 7
    priority %d
    advert_int 1
    virtual_ipaddress {
        %s/24 dev eth0  # the web site
    }
}
"""


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    """keepalived holds the virtual IP on n2, and pcsx has a cluster without services."""
    with Lab(2, systemd.SystemdMachine) as lab:
        cluster = Cluster(lab)
        for machine in lab.machines:
            instance = INSTANCE % (150 if machine.name == "n2" else 100 - machine.number, SERVICE)
            machine.put("/etc/keepalived/keepalived.conf", b"include conf.d/*.conf\n")
            machine.put("/etc/keepalived/conf.d/website.conf", instance.encode())
            machine.put("/usr/local/bin/pcsx", COMMAND.encode(), 0o755)
        cluster.form()
        cluster.pcsx("cluster setup lab n1 n2 --fencing none --idempotent")
        for machine in lab.machines:
            machine.run("systemctl enable --now nginx keepalived 2>&1")
        until(lambda: holders(lab) == ["n2"], 60, "keepalived has elected n2")
        yield cluster


def holders(lab: Lab) -> list[str]:
    return [machine.name for machine in lab.machines if machine.holds(SERVICE)]


def run_section(lab: Lab, heading: str) -> str:
    """Run the commands under *heading* on the machines that each block names; return stderr."""
    section = PAGE.partition(f"## {heading}\n")[2].partition("\n## ")[0]
    master = lab["n2"]
    errors = ""
    places: dict[str, list[Machine]] = {
        "": [lab["n1"]],
        "each": lab.machines,
        "master": [master],
        "backups": [machine for machine in lab.machines if machine is not master],
    }
    for place, text in re.findall(r"^```sh(?: machines)? ?(\w*)\n(.*?)^```", section, re.S | re.M):
        for machine in places[place]:
            errors += machine.run(f"set -e\n{text.replace('192.0.2.9', SERVICE)}").err
    return errors


def test_change_over_and_way_back_never_put_the_address_on_two_nodes(cluster: Cluster):
    lab = cluster.lab
    fetch = f"curl -sf -m 5 http://{SERVICE}/"
    probe = lab.probe(SERVICE)
    began = time.time()
    warnings = run_section(lab, "Change over")
    assert f"keepalived is running with {SERVICE} on n1, n2" in warnings
    until(lambda: cluster.where("nginx"), 60, "pcsx has started the service")
    cluster.settle()
    assert cluster.where("vip") == holders(lab) and lab["n2"].run(fetch).out
    seen = probe.stop()
    print(f"change-over: down for {seen.outage_s(began):.1f} s")
    assert not seen.doubled and not cluster.status()["failures"]

    probe = lab.probe(SERVICE)
    began = time.time()
    run_section(lab, "Go back to keepalived")
    until(lambda: holders(lab) == ["n2"], 60, "keepalived has elected n2")
    cluster.pcsx("resource refresh")
    cluster.settle()
    assert holders(lab) == ["n2"] and lab["n1"].run(fetch).out
    seen = probe.stop()
    print(f"way back: down for {seen.outage_s(began):.1f} s")
    assert not seen.doubled


def test_two_nodes_without_fencing_survive_a_split_and_a_power_cut(cluster: Cluster):
    lab = cluster.lab

    def await_green() -> None:
        until(lambda: not cluster.pcsx("status --check", check=False).status, 120, "green", 2)

    run_section(lab, "Change over")
    await_green()
    lab.partition([lab["n1"]], [lab["n2"]])
    until(lambda: holders(lab) == ["n1", "n2"], 30, "both nodes have the address")
    lab.partition()
    await_green()
    (holder,) = holders(lab)

    (survivor,) = (machine for machine in lab.machines if machine.name != holder)
    lab[holder].power_off()
    fetch = f"curl -sf -m 5 http://{SERVICE}/"
    until(lambda: survivor.run(fetch, check=False).out, 60, "the service fails over", 1)
    assert "confirm" not in cluster.pcsx("status").out
    print(cluster.pcsx("status").out, cluster.pcsx("why vip").out)
