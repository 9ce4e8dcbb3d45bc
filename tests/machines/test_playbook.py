"""The collection's playbook takes blank machines to a fenced service, and replaces a lost one."""

import shutil
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.machines.cluster import WEB, Cluster
from tests.machines.playbook_support import PLAYBOOK, Site
from tests.machines.rig import Machines, until

pytestmark = [
    pytest.mark.live,
    pytest.mark.skipif(PLAYBOOK is None, reason="needs ansible-playbook"),
]

METRICS = "/var/lib/prometheus/node-exporter/pcsx.prom"
SCRAPE = """python3 -c 'from urllib.request import urlopen
try: print(urlopen("http://127.0.0.1:9664/metrics").read().decode())
except OSError as error: print(error)'"""
PATIENCE_S = 120
ONE_FILE = """
- hosts: n1
  roles: [{role: pcsx.cluster.install, pcsx_package: files/pcsx}]
"""


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    """Three machines without pcsx."""
    with Machines(3, "playbook", light=True, packages="python3-apt") as machines:
        yield Cluster(machines)


def test_blank_machines_become_a_fenced_service(
    cluster: Cluster, deb: Path, tmp_path: Path, figure: Callable[[str, str, float], None]
):
    machines = cluster.machines
    site = Site(machines, deb, tmp_path)

    def play(what: str, *options: str) -> tuple[dict[str, int], str]:
        began = time.monotonic()
        played = site.play(*options)
        figure("playbook", what, time.monotonic() - began)
        return played

    changed, out = play("first run")
    assert [*changed] == machines.nodes and all(changed.values()), out
    assert cluster.online() == machines.nodes
    machines.connect(WEB, 80).close()
    assert "password=secret" not in cluster.run("journalctl --no-pager")
    changed, out = play("second run, which changes nothing")
    assert not any(changed.values()), out

    lose_with_disk(cluster, "n3")
    template = site.place / "templates/web.crm.j2"
    template.write_text(template.read_text() + "property no-quorum-policy=freeze\n")
    changed, out = play("--check --diff", "--check", "--diff")
    assert (changed["n1"], changed["n2"]) == (1, 0) and changed["n3"], out
    assert "+\tno-quorum-policy=freeze" in out and "secret" not in out, out
    assert "freeze" not in cluster.run("pcsx configure show")
    assert machines.run("n3", "command -v pcsx", check=False).status == 1

    changed, out = play("run that replaces a lost machine")
    assert changed["n3"], out
    until(lambda: cluster.online() == machines.nodes, PATIENCE_S, "all nodes are online")
    assert "freeze" in cluster.run("pcsx configure show")
    until(lambda: "pcsx_up 1" in cluster.run(f"cat {METRICS}", "n3"), PATIENCE_S, "n3's metrics")
    cluster.run("systemctl start pcsx-exporter", "n2")
    until(lambda: "pcsx_up 1" in cluster.run(SCRAPE, "n2"), PATIENCE_S, "n2's exporter answers")
    machines.connect(WEB, 80).close()


def test_role_installs_the_standalone_binary_without_apt(binary: Path, tmp_path: Path):
    with Machines(1, "onefile", light=True) as machines:
        machines.run("n1", "rm /usr/bin/apt /usr/bin/apt-get /usr/bin/dpkg")
        site = Site(machines, binary, tmp_path)
        (tmp_path / "site.yml").write_text(ONE_FILE)
        (tmp_path / "files/pcsx.deb").rename(tmp_path / "files/pcsx")
        assert site.play("--check")[0]["n1"]
        assert machines.run("n1", "command -v pcsx", check=False).status == 1
        assert site.play()[0]["n1"]
        machines.run("n1", "systemctl is-enabled pcsx && test -e /etc/firewalld/services/pcsx.xml")
        machines.run("n1", "pcsx cluster setup alone n1=10.77.0.1")
        assert site.play()[0] == {"n1": 0}


def lose_with_disk(cluster: Cluster, node: str) -> None:
    """Cut the machine's power, and have the cluster switch on a blank one in its place."""
    machines = cluster.machines
    with machines.unplugged(node):
        until(lambda: cluster.data("pcsx stonith history show"), PATIENCE_S, f"{node} is fenced")
        for part in ("written", "work"):
            shutil.rmtree(machines.folder(node) / part)
    until(lambda: machines.run(node, "true", check=False).status == 0, PATIENCE_S, "it is on")
