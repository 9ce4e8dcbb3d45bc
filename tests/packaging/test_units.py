"""The Debian package and its units on a machine with a real systemd: boot, upgrade, shutdown."""

import json
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.packaging.builds import build_deb, later_build
from tests.rigs import RIGS
from tests.waiting import until

RIG = RIGS / "systemd/sdnode.sh"
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
STATE = "/run/pcsx/agents/dummy-svc.state"
SOCKET = "/run/pcsx/pcsx.sock"
RUNS = '"running": 1'
"""What the status says of a node with one resource."""

STORAGE = f"""[Unit]
Before=resource-agents-deps.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/true
ExecStop=/bin/sh -c 'if [ -e {STATE} ]; then echo too early; else echo in time; fi >/rig/stopped'
"""
NEEDS = "[Unit]\nRequires=storage.service\n"
DROP_IN = "/etc/systemd/system/pcsx.service.d/short.conf"
TROUBLES = {
    "failed stop": (
        f"pcsx property set shutdown-escalation=3s; mount --bind {STATE} {STATE}",
        f"umount {STATE}; systemctl start pcsx; sleep 3; pcsx property unset shutdown-escalation",
    ),
    "timeout": (
        "printf '[Service]\\nTimeoutStopSec=1\\nKillSignal=SIGWINCH\\n' | "
        f"install -D /dev/stdin {DROP_IN}; systemctl daemon-reload; "
        "systemctl show -P MainPID pcsx >/run/pid",
        f"rm {DROP_IN}; kill $(cat /run/pid); timeout 60 tail -f --pid=$(cat /run/pid) /dev/null",
    ),
    "policy": (
        "printf '#!/bin/sh\\nexit 101\\n' | install /dev/stdin /usr/sbin/policy-rc.d",
        "rm /usr/sbin/policy-rc.d",
    ),
}
"""The commands that keep the daemon from stopping its resource, and those that end that."""
MAIN = "/usr/lib/pcsx/current/bin/start.py"
REACH_LIMIT = "p=$(systemctl show -P MainPID pcsx-upgrading); kill $(cat /proc/$p/task/$p/children)"
"""Ends the `sleep` that limits the maintenance of an upgrade."""
STOP = "systemctl stop pcsx"
PAUSE = "sed s/runtime.tar.gz/absent/ /var/lib/dpkg/info/pcsx.preinst | sh 2>&1"
"""The package's preinst, as it behaves in `make install` and in an upgrade from 0.8."""
MAINTENANCE = "ln -sf /usr/bin/pcsx /run/crm_attribute; /run/crm_attribute -N n1 -n maintenance"

pytestmark = [
    pytest.mark.live,
]


class Node:
    """A machine with a real systemd, the package installed, and a cluster of its own."""

    def __init__(self, place: Path) -> None:
        self.place = place

    def rig(self, *words: str) -> str:
        done = subprocess.run(
            [str(RIG), words[0], str(self.place), *words[1:]],
            capture_output=True,
            text=True,
            timeout=300,
            check=False,
        )
        assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
        return done.stdout

    def run(self, line: str) -> str:
        return self.rig("exec", "/usr/bin/env", f"PATH={PATH}", "/bin/sh", "-ec", line).strip()


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    place = tmp_path_factory.mktemp("units")
    units = place / "seed/etc/systemd/system"
    (units / "resource-agents-deps.target.d").mkdir(parents=True)
    (units / "storage.service").write_text(STORAGE)
    (units / "resource-agents-deps.target.d/storage.conf").write_text(NEEDS)
    build_deb(place / "share").rename(place / "share/pcsx.deb")
    machine = Node(place)
    machine.rig("start", "n1")
    try:
        # Units of another installation on the host would be preferred to the package's, and
        # systemd cannot move a witness's state of the host.
        machine.run("ip link set lo up; rm -f /etc/systemd/system/pcsx*.service")
        machine.run("rm -rf /var/lib/pcsx-witness")
        machine.run("systemctl daemon-reload; dpkg -i /rig/pcsx.deb")
        assert machine.run("systemctl is-active pcsx || true") == "inactive"
        assert machine.run(f"systemctl enable --now --quiet pcsx; {PAUSE}") == ""
        machine.run("pcsx cluster setup web n1=127.0.0.1")
        machine.run("pcsx property set stonith-enabled=false")
        machine.run("pcsx resource create svc ocf:pcsx:dummy op monitor interval=5s --wait")
        yield machine
    finally:
        subprocess.run([str(RIG), "kill", str(place)], check=False)


def test_dependencies_of_resources_start_before_the_cluster(node: Node):
    assert node.run("systemctl is-active storage") == "active"


@pytest.mark.parametrize("scope", ("libpod-1f", "libpod-conmon-1f", "docker-1f"))
def test_containers_are_stopped_after_the_cluster(node: Node, scope: str):
    shown = node.run(f"systemd-run -q --scope -u {scope} systemctl show -P Before {scope}.scope")
    assert "pcsx.service" in shown.split()


def test_an_upgrade_restarts_the_daemon_and_no_resource(node: Node):
    before = node.run(f"systemctl show -P MainPID pcsx; stat -c %y {STATE}").splitlines()
    assert "Its resources kept running" in node.run("dpkg -i /rig/pcsx.deb")
    after = node.run(f"systemctl show -P MainPID pcsx; stat -c %y {STATE}").splitlines()
    assert after[0] != before[0] and after[1] == before[1]
    assert RUNS in node.run("pcsx status --json")


def is_in_maintenance(node: Node) -> bool:
    return json.loads(node.run("pcsx status --json"))["data"]["nodes"][0]["maintenance"]


def test_daemon_keeps_its_runtime_through_upgrades_until_it_restarts(node: Node, tmp_path: Path):
    runtime = node.run("realpath /usr/lib/pcsx/current")
    snapshot = f"find {runtime} -type f -printf '%C@ %p\\n' | sort"
    before = {*node.run(snapshot).splitlines()}

    for name in ("second", "third"):
        deb = build_deb(tmp_path / name, later_build(tmp_path / name))
        shutil.copy(deb, node.place / "share/later.deb")
        node.run("dpkg --unpack /rig/later.deb")
        assert not is_in_maintenance(node)
        node.run("/usr/share/pcsx/hooks unpack")
    assert node.run("realpath /usr/lib/pcsx/current /usr/lib/pcsx/previous").count(runtime) == 0
    assert {*node.run(snapshot).splitlines()} ^ before == set()

    node.run("dpkg --configure pcsx; pcsx status wait 60")
    assert len(node.run("ls -d /usr/lib/pcsx/$(printf '?%.0s' $(seq 32))").split()) == 2
    assert "fail-count-svc" not in node.run(f"test ! -e {runtime}; pcsx cluster cib")


def test_no_agent_runs_while_the_files_are_replaced(node: Node):
    node.run(PAUSE)
    assert is_in_maintenance(node)
    node.run(f"mv {STATE} /run/state; sleep 7; mv /run/state {STATE}; pcsx install-unit --restart")
    assert not is_in_maintenance(node)
    assert "fail-count-svc" not in node.run("pcsx cluster cib")


@pytest.mark.parametrize(
    "end",
    (REACH_LIMIT, f"mv {MAIN} /run; {REACH_LIMIT}; sleep 7; mv /run/start.py {MAIN}", STOP),
    ids=("limit", "limit with incomplete files", "daemon stops"),
)
def test_the_maintenance_of_an_aborted_upgrade_ends(node: Node, end: str):
    for _ in range(2):
        assert node.run(PAUSE) == ""
    assert is_in_maintenance(node)
    node.run(end)
    assert node.run(f"test -e {STATE} || echo stopped") == "stopped" * (end == STOP)
    node.run("systemctl start pcsx; pcsx status wait 60")
    until(lambda: not is_in_maintenance(node), 60, "the maintenance ends", 0.5)


@pytest.mark.parametrize("lifetime", ("reboot", "forever"))
def test_an_upgrade_keeps_the_maintenance_of_an_administrator(node: Node, lifetime: str):
    node.run(f"{MAINTENANCE} --lifetime={lifetime} --update=on")
    try:
        node.run("dpkg -i /rig/pcsx.deb")
        assert is_in_maintenance(node)
    finally:
        node.run("pcsx node unmaintenance --wait")


def test_a_maintenance_that_is_set_during_an_upgrade_stays(node: Node):
    node.run(f"{PAUSE}; {MAINTENANCE} --lifetime=reboot --update=on")
    try:
        node.run("pcsx install-unit --restart")
        assert is_in_maintenance(node)
    finally:
        node.run("pcsx node unmaintenance --wait")


@pytest.mark.parametrize(
    ("begin", "end"),
    [
        (f"mv {SOCKET} {SOCKET}.away", f"mv {SOCKET}.away {SOCKET}"),
        (f"{MAINTENANCE} --lifetime=reboot --update=off", f"{MAINTENANCE} --lifetime=reboot -D"),
    ],
    ids=("daemon is unreachable", "maintenance is turned off"),
)
def test_an_upgrade_warns_if_it_cannot_pause_the_agents(node: Node, begin: str, end: str):
    assert "might still be running" in node.run(f"{begin}; {PAUSE}; {end}")


def test_the_journal_has_each_change_once_under_our_name(node: Node):
    node.run("systemctl restart pcsx; sleep 1")
    logged = node.run("journalctl -t pcsx -p notice -o cat")
    assert logged.count("cib root@n1: pcsx resource create svc") == 1
    assert "controller start svc on n1" in logged
    assert "<5>" not in logged


def test_the_witness_lives_on_with_tokens_made_by_root(node: Node):
    node.run("systemctl start pcsx-witness; pcsx witness token --address 127.0.0.1 >/rig/token")
    owners = node.run("stat -c %U /var/lib/pcsx-witness/*").split()
    assert set(owners) == {"pcsx-witness"}
    pid = node.run("systemctl show -P MainPID pcsx-witness")
    # A cluster of one node would lose its quorum by a witness, and says so.
    assert "lose quorum" in node.run("pcsx quorum witness add $(cat /rig/token) 2>&1 || true")
    assert node.run("systemctl show -P MainPID pcsx-witness") == pid
    node.run("/usr/share/pcsx/hooks restart")
    assert node.run("systemctl show -P MainPID pcsx-witness") not in (pid, "0")


def test_a_member_of_a_running_cluster_is_not_purged(node: Node):
    printed = node.run(
        "dpkg --purge pcsx 2>&1 || true; systemctl is-active pcsx; pcsx cluster info"
    )
    assert "not purged: this machine is a member" in printed and "active" in printed
    assert "cluster: web" in printed


@pytest.mark.parametrize("trouble", ["failed stop", "timeout", "policy"])
def test_removal_is_aborted_if_the_daemon_or_a_resource_still_runs(node: Node, trouble: str):
    begin, end = TROUBLES[trouble]
    node.run(begin)
    try:
        assert "pcsx: not removed" in node.run("! dpkg --remove pcsx 2>&1")
        # A second attempt, as rpm's scriptlet makes it, finds the unit stopped already.
        if trouble != "policy":
            assert "pcsx: not removed" in node.run("! /usr/share/pcsx/hooks remove 2>&1")
        node.run(f"test -e {STATE}; test -x /usr/bin/pcsx")
    finally:
        node.run(f"{end}; systemctl daemon-reload; systemctl start pcsx")
        node.run("pcsx status --wait=60 || :; pcsx resource cleanup --wait=60")


def test_dependencies_of_resources_stop_after_them(node: Node):
    node.run(f"until pcsx status --json | grep -q '{RUNS}'; do sleep 1; done")
    node.run(f"test -e {STATE}; systemctl --no-block poweroff")
    mark = node.place / "share/stopped"
    limit = time.monotonic() + 60
    while not mark.exists() and time.monotonic() < limit:
        time.sleep(0.2)
    time.sleep(0.2)
    assert mark.read_text() == "in time\n"
