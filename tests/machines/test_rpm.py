"""The rpm is installed, upgraded and removed by rpm, dnf and zypper on a machine with systemd."""

import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from tests.machines import rpms
from tests.machines.cluster import PATIENT, Cluster
from tests.machines.playbook_support import PLAYBOOK, Site
from tests.machines.released_packages import released_rpm
from tests.machines.rig import Machines, until
from tests.packaging.builds import build_rpm, later_build
from tests.released.tree import RELEASED_VERSION

pytestmark = [
    pytest.mark.live,
    rpms.needs_rpmbuild,
    pytest.mark.skipif(PLAYBOOK is None, reason="needs ansible-playbook"),
]

PATIENCE_S: Final = 300
ROLE: Final = """
- hosts: n1
  roles: [{role: pcsx.cluster.install, pcsx_package: files/pcsx.rpm}]
"""
LIKE_SUSE: Final = """
rm /usr/sbin/update-rc.d /usr/bin/deb-systemd-invoke
rpm --install /host/system-1-1.noarch.rpm /host/pacemaker-cli-1-1.noarch.rpm
"""
"""Hides that dpkg manages the machine."""
IMPORTS: Final = "aiohttp.web, prompt_toolkit, pyghmi.ipmi.command, tabulate, zeroconf.asyncio"
WEB_UI: Final = 'curl -fsSk -L -b "" "$(cat /var/lib/pcsx-web/web/link)"'


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    """One machine that has a stand-in for Pacemaker's tools from an rpm, and no pcsx."""
    with Machines(1, "rpm", light=True, release=13, packages="rpm dnf zypper") as machines:
        host = machines.folder("n1")
        rpms.build_stub(host, "system", 1, provides=rpms.SYSTEM_PROVIDES)
        for version in (1, 2):
            rpms.build_stub(host, "pacemaker-cli", version, program="/usr/sbin/cibadmin")
        machines.run("n1", f"set -e; {LIKE_SUSE}")
        yield Cluster(machines)


def test_rpm_is_installed_upgraded_removed_and_reinstalled(cluster: Cluster, tmp_path: Path):
    first = build_rpm(tmp_path / "1")
    second = build_rpm(tmp_path / "2", later_build(tmp_path), release=2)
    for package in (first, second):
        shutil.copy(package, cluster.machines.folder("n1"))
    install(cluster, first)
    start_services(cluster)
    displace_pacemakers_tools(cluster)
    upgrade(cluster, second)
    remove(cluster)
    reinstall_with_ansible(cluster, first, second, tmp_path)


def test_rpm_of_the_last_release_is_upgraded(cluster: Cluster, tmp_path: Path):
    released = released_rpm()
    package = build_rpm(tmp_path)
    for file in (released, package):
        shutil.copy(file, cluster.machines.folder("n1"))
    cluster.run(f"rpm --install /host/{released.name}")
    start_services(cluster)
    displace_pacemakers_tools(cluster)

    upgrade(cluster, package)

    # A daemon whose restart had been deferred, and the units of its jobs, would still use these.
    for environment in ("/usr/lib/pcsx", "/usr/lib/pcsx/0.8/lib/pcsx"):
        assert RELEASED_VERSION in cluster.run(f"{environment}/bin/python3 -I -m pcsx --version")
    cluster.run("ls /usr/lib/pcsx/current/lib/*/site-packages/pcsx/__pycache__/cli.*.pyc")
    remove(cluster)


def install(cluster: Cluster, package: Path) -> None:
    assert "pcsx:" not in cluster.run(f"rpm --install /host/{package.name}")
    assert cluster.run("systemctl is-active pcsx; systemctl is-enabled pcsx; :").split() == [
        "inactive",
        "disabled",
    ]
    cluster.run("getent group pcsx && getent passwd pcsx-metrics")
    cluster.run(f"/usr/lib/pcsx/current/bin/python3 -I -c 'import {IMPORTS}'")
    cluster.run("rpm --verify pcsx")


def start_services(cluster: Cluster) -> None:
    cluster.run("""echo 'name = "alpha"' >>/etc/pcsx/pcsx.toml; systemctl enable --now pcsx""")
    cluster.run("pcsx cluster setup prod alpha=10.77.0.1 --profile vm")
    cluster.run(f"{PATIENT} && pcsx property set stonith-enabled=false")
    cluster.run("pcsx resource create nginx ocf:heartbeat:nginx op monitor interval=60s --wait=300")
    cluster.run("systemctl start pcsx-web pcsx-metrics.timer")
    until(lambda: "<title>" in cluster.run(f"{WEB_UI}; :"), PATIENCE_S, "the web UI answers", 2)


def displace_pacemakers_tools(cluster: Cluster) -> None:
    """The links to pcsx come back after an upgrade of Pacemaker's package has replaced them."""
    cluster.run("pcsx --force compat install")
    cluster.run("rpm --upgrade /host/pacemaker-cli-2-1.noarch.rpm")
    program = "readlink -f /usr/sbin/cibadmin"
    until(lambda: cluster.run(program).strip() == "/usr/bin/pcsx", PATIENCE_S, "it is linked", 1)


def upgrade(cluster: Cluster, package: Path) -> None:
    nginx = cluster.run("cat /run/nginx.pid")
    before = {unit: main_pid(cluster, unit) for unit in ("pcsx", "pcsx-web")}
    output = cluster.machines.run("n1", f"rpm --upgrade /host/{package.name}", timeout_s=900).out
    assert "Its resources kept running" in output and "pcsx:" not in output, output
    assert all(main_pid(cluster, unit) not in (pid, 0) for unit, pid in before.items())
    assert main_pid(cluster, "pcsx-exporter") == 0
    assert cluster.run("cat /run/nginx.pid") == nginx
    assert [node["maintenance"] for node in cluster.status()["nodes"]] == [False]
    cluster.run("test /usr/sbin/cibadmin -ef /usr/bin/pcsx && grep alpha /etc/pcsx/pcsx.toml")


def remove(cluster: Cluster) -> None:
    cluster.run("rpm --erase pcsx")
    assert (
        cluster.run("pgrep -a 'nginx|pcsx'; systemctl list-units -q --state=active 'pcsx*'") == ""
    )
    assert cluster.run("/usr/sbin/cibadmin") == "2\n"
    leftovers = "ls -d /usr/bin/pcsx /usr/*/pcsx /var/lib/pcsx-tools /usr/local/sbin/* 2>&-; :"
    assert cluster.run(leftovers) == ""
    assert cluster.run("ls -A /etc/pcsx").split() == ["pcsx.toml"]
    cluster.run("grep alpha /etc/pcsx/pcsx.toml && ls /var/lib/pcsx/*/member.json")


def reinstall_with_ansible(cluster: Cluster, first: Path, second: Path, place: Path) -> None:
    """The role installs with dnf and upgrades with zypper, and the member resumes its work."""
    site = Site(cluster.machines, first, place)
    (place / "site.yml").write_text(ROLE)
    shutil.copy(first, place / "files/pcsx.rpm")
    assert site.play()[0]["n1"]
    until(lambda: cluster.place("nginx") == "alpha", PATIENCE_S, "nginx runs again", 2)
    assert site.play()[0] == {"n1": 0}

    nginx = cluster.run("cat /run/nginx.pid")
    daemon = main_pid(cluster, "pcsx")
    cluster.run("rm /usr/bin/dnf")
    shutil.copy(second, place / "files/pcsx.rpm")
    assert site.play()[0]["n1"]
    assert cluster.run("rpm --query pcsx").strip() == second.stem
    assert cluster.run("cat /run/nginx.pid") == nginx and main_pid(cluster, "pcsx") != daemon


def main_pid(cluster: Cluster, unit: str) -> int:
    return int(cluster.run(f"systemctl show --value --property=MainPID {unit}"))
