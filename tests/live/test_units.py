"""Units of a real systemd under the cluster: started, stopped by hand, failing, and hanging."""

import contextlib
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from pcsx.common.start_guards import PERMITS_DIRECTORY
from tests.live.lab import CHECKOUT, until
from tests.rigs import RIGS

CONTRIB = Path(__file__).parents[2] / "contrib"
NODE = RIGS / "systemd/sdnode.sh"

pytestmark = [
    pytest.mark.live,
]

UNITS = {
    "calm": "[Service]\nExecStart=/bin/sleep 1000000\n",
    "guarded": "[Service]\nExecStart=/bin/sleep 1000000\n",
    "wanting": "[Unit]\nWants=guarded.service\n[Service]\nExecStart=/bin/sleep 1000000\n",
    "broken": "[Service]\nType=notify\nExecStart=/bin/false\n",
    "slow": "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sleep 60\n",
    "pcsx": f"""[Service]
Type=notify
NotifyAccess=all
KillMode=process
TimeoutStopSec=60
Environment=PYTHONPATH={CHECKOUT}
ExecStart={sys.executable} -m pcsx daemon --name n1 --address 127.0.0.1 --discovery no
""",
}
HARDENED = (
    "pcsx-metrics.service",
    "pcsx-exporter.service",
    "pcsx-witness.service",
    "pcsx-web.service",
)
SCRIPT = """#!/bin/sh
### BEGIN INIT INFO
# Provides: old
# Short-Description: An init script
### END INIT INFO
case $1 in
    start) : >/run/old ;;
    stop) rm -f /run/old ;;
    status) [ -e /run/old ] || exit 3 ;;
esac
"""

PROGRAM = f"""#!/bin/sh
PYTHONPATH={CHECKOUT} exec {sys.executable} -m pcsx "$@"
"""


class Node:
    """One machine with a real systemd as its first process, and our daemon as a unit of it."""

    def __init__(self, place: Path) -> None:
        self.place = place

    def rig(self, verb: str, *words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [str(NODE), verb, str(self.place), *words], capture_output=True, text=True, timeout=60
        )

    def run(self, command: str) -> subprocess.CompletedProcess[str]:
        words = f"export PYTHONPATH={CHECKOUT}; {command}"
        return self.rig("exec", "/bin/bash", "-c", words)

    def pcsx(self, words: str, *, check: bool = True) -> str:
        done = self.run(f"{sys.executable} -m pcsx {words}")
        assert not check or done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
        return done.stdout

    def failures(self, resource: str) -> list[dict[str, Any]]:
        shown = json.loads(self.pcsx(f"resource failcount show {resource} --json"))
        return list(shown["data"])

    def state(self, unit: str) -> str:
        return self.run(f"systemctl is-active {unit}").stdout.strip()


@contextlib.contextmanager
def boot_machine() -> Iterator[Node]:
    """Yield a machine whose daemon is waiting to join a cluster."""
    with tempfile.TemporaryDirectory(prefix="pcsx-unit-") as place:
        machine = Node(Path(place))
        units = machine.place / "seed/etc/systemd/system"
        units.mkdir(parents=True)
        for name, text in UNITS.items():
            (units / f"{name}.service").write_text(text)
        for name in ("pcsx-metrics.timer", *HARDENED):
            (units / name).write_bytes((CONTRIB / name).read_bytes())
        if CONTRIB.is_relative_to("/var/tmp"):  # as in CI; these units have a /var/tmp of their own
            for name in HARDENED:
                (units / f"{name}.d").mkdir()
                bound = f"[Service]\nBindReadOnlyPaths={CONTRIB.parent}\n"
                (units / f"{name}.d/checkout.conf").write_text(bound)
        program = machine.place / "seed/usr/bin/pcsx"
        program.parent.mkdir(parents=True)
        program.write_text(PROGRAM)
        program.chmod(0o755)
        scripts = machine.place / "seed/etc/init.d"
        scripts.mkdir()
        (scripts / "old").write_text(SCRIPT)
        (scripts / "old").chmod(0o755)
        booted = machine.rig("start", "n1")
        assert booted.returncode == 0, booted.stderr
        try:
            machine.run(
                "ip link set lo up; mkdir -p /etc/pcsx; head -c 32 /dev/urandom "
                ">/etc/pcsx/bootstrap.key; chmod 600 /etc/pcsx/bootstrap.key; "
                "groupadd --system --force pcsx; systemctl start pcsx"
            )
            yield machine
        finally:
            machine.rig("kill")


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    with boot_machine() as machine:
        machine.pcsx("cluster setup one n1=127.0.0.1")
        machine.pcsx("property set stonith-enabled=false")
        yield machine


@pytest.mark.gate
def test_a_unit_stopped_by_hand_is_noticed_at_once(node: Node, figure: Callable[..., None]):
    node.pcsx("resource create calm systemd:calm op monitor interval=600s --wait=30")
    assert node.state("calm") == "active"
    assert "Before=pcsx.service" in node.run("systemctl cat calm").stdout
    began = float(node.run("systemctl stop calm; date +%s.%N").stdout)
    until(lambda: node.failures("calm"), 20, "the stop by hand is on record")
    noticed = node.run("journalctl -u pcsx -o short-unix | grep 'calm monitor failed'").stdout
    after_s = float(noticed.split()[0]) - began
    figure("unit stopped by hand", "noticed", after_s)
    assert after_s < 1
    until(lambda: node.state("calm") == "active", 20, "it runs again")


@pytest.mark.gate
def test_unit_starts_by_hand_only_in_maintenance_or_after_its_deletion(node: Node):
    def start_by_hand() -> str:
        assert node.run("systemctl restart guarded wanting").returncode == 0
        return node.state("guarded")

    # A restart by hand would race with the cluster, which may take its stop for a failure.
    node.pcsx("resource create guarded systemd:guarded --wait=30")
    assert node.run(f"test -e {PERMITS_DIRECTORY}/guarded.service").returncode == 0
    until(lambda: "pcsx-guard" in node.run("systemctl cat guarded").stdout, 20, "a guard")

    node.pcsx("resource disable guarded --wait=30")
    assert start_by_hand() == "inactive"
    assert "only the cluster starts it" in node.run("systemctl status guarded").stdout

    node.pcsx("maintenance on")
    assert start_by_hand() == "active"
    node.run("systemctl stop guarded")
    node.pcsx("maintenance off --wait=30")
    assert start_by_hand() == "inactive"

    node.pcsx("resource delete guarded")
    assert start_by_hand() == "active"
    until(lambda: "pcsx-guard" not in node.run("systemctl cat guarded").stdout, 20, "no guard")
    node.run("systemctl stop guarded wanting")


@pytest.mark.parametrize(("unit", "agent"), [("nginx", "ocf:heartbeat:nginx"), ("old", "lsb:old")])
def test_unit_of_a_service_that_an_agent_starts_is_guarded(node: Node, unit: str, agent: str):
    node.pcsx(f"resource create packaged {agent} --wait=60")
    until(lambda: "pcsx-guard" in node.run(f"systemctl cat {unit}").stdout, 20, "a guard")
    node.pcsx("resource disable packaged --wait=60")

    assert node.run(f"systemctl restart {unit}").returncode == 0
    assert node.state(unit) == "inactive"

    # An init script may pass its start on to systemd.
    node.pcsx("resource enable packaged --wait=60")
    node.run(f"systemctl start {unit}")
    assert node.state(unit) == ("active" if unit == "old" else "inactive")

    node.run(f"systemctl stop {unit}")
    node.pcsx("resource delete packaged --wait=60")


def test_a_unit_that_fails_is_a_failed_start_with_systemds_reason(node: Node):
    node.pcsx("resource create broken systemd:broken --wait=30", check=False)
    shown = node.pcsx("resource trace show broken start")
    assert "broken.service did not start: failed (exit status 1)" in shown
    node.pcsx("resource delete broken")


def test_a_unit_that_does_not_start_in_time_has_timed_out(node: Node):
    node.pcsx("resource create slow systemd:slow op start timeout=2s --wait=40", check=False)
    shown = node.pcsx("resource trace show slow start")
    assert "did not finish within 2 s" in shown
    assert "slow.service did not start in time; its state is " in shown
    node.pcsx("resource delete slow")


def test_a_check_finds_a_missing_unit_and_asks_nginx(node: Node):
    node.run("systemctl enable --now nginx")
    node.pcsx("resource create www systemd:nginx --wait=30")
    node.pcsx("resource create none systemd:none --force")
    node.run("cp /etc/nginx/nginx.conf /run/good.conf; echo 'evnts;' >>/etc/nginx/nginx.conf")
    checked = node.run(f"{sys.executable} -m pcsx cluster check")
    node.run("cp /run/good.conf /etc/nginx/nginx.conf; systemctl disable nginx")
    assert checked.returncode == 1
    assert "none cannot start on n1: the unit none.service is not installed" in checked.stderr
    assert 'www cannot start on n1: [emerg] unknown directive "evnts"' in checked.stderr
    assert "at boot" not in checked.stderr  # its start guard prevents that
    node.pcsx("resource delete none")
    node.pcsx("cluster check")
    node.pcsx("resource delete www")


def test_an_init_script_is_a_resource(node: Node):
    node.pcsx("resource create old lsb:old op monitor interval=1s --wait=30")
    assert node.run("test -e /run/old").returncode == 0
    node.run("rm /run/old")
    until(lambda: node.failures("old"), 20, "its absence is noticed")
    until(lambda: node.run("test -e /run/old").returncode == 0, 20, "it runs again")


@pytest.mark.parametrize(
    "spoil",
    ["rm /etc/systemd/system/gone.service", "ln -sf /dev/null /etc/systemd/system/gone.service"],
)
def test_a_unit_whose_file_is_gone_runs_until_it_is_stopped(node: Node, spoil: str):
    node.run("cp /etc/systemd/system/calm.service /etc/systemd/system/gone.service")
    node.run("systemctl daemon-reload")
    node.pcsx("resource create gone systemd:gone op monitor interval=1s --wait=30")
    process = node.run("systemctl show -p MainPID --value gone").stdout.strip()
    node.run(f"{spoil}; systemctl daemon-reload")
    time.sleep(3)
    assert not node.failures("gone")
    assert node.run(f"kill -0 {process}").returncode == 0
    node.pcsx("resource disable gone --wait=30")
    assert node.run(f"kill -0 {process}").returncode == 1
    node.pcsx("resource delete gone")
    node.run("rm -f /etc/systemd/system/gone.service; systemctl daemon-reload")


def test_agents_call_their_tools_though_run_is_noexec(node: Node):
    assert "noexec" in node.run("findmnt -no OPTIONS /run").stdout
    node.pcsx("resource create db ocf:pacemaker:Stateful promotable --wait=30")
    promoted = '"role": "Promoted"'
    until(lambda: promoted in node.pcsx("status --json"), 30, "the resource is promoted")
    node.pcsx("resource delete db")


@pytest.mark.gate
def test_when_systemd_stops_us_units_are_stopped_first_and_nobody_waits_for_the_other(
    node: Node, figure: Callable[..., None]
):
    began = time.time()
    node.run("systemctl stop pcsx")
    took_s = time.time() - began
    figure("systemctl stop pcsx", "with a unit under it", took_s)
    assert node.state("calm") == "inactive"
    assert took_s < 30


def test_the_timer_writes_metrics_for_the_node_exporter(node: Node):
    place = "/var/lib/prometheus/node-exporter"
    begun = node.run("systemctl start pcsx pcsx-metrics.timer")
    assert begun.returncode == 0, begun.stderr
    file = f"{place}/pcsx.prom"
    # The first ones may come before the daemon answers.
    written = f"grep -q pcsx_node_state{{ {file} || {{ systemctl start pcsx-metrics; false; }}"
    until(lambda: node.run(written).returncode == 0, 60, "the metrics are written", 1)
    text = node.run(f"cat {file}; ls {place}").stdout
    assert "pcsx_node_state{" in text and "ha_cluster_pacemaker_nodes{" in text
    assert text.splitlines()[-1] == "pcsx.prom"  # and no draft is left
    assert node.state("pcsx-metrics.timer") == "active"
    node.run("systemctl stop pcsx-metrics.timer")


def test_the_exporter_serves_metrics_to_prometheus(node: Node):
    begun = node.run("systemctl start pcsx pcsx-exporter")
    assert begun.returncode == 0, begun.stderr
    asked = "curl -sf http://127.0.0.1:9664/metrics"
    until(lambda: "pcsx_up 1" in node.run(asked).stdout, 60, "the metrics are served", 1)
    assert "pcsx_last_interruption_seconds" in node.run(asked).stdout
    node.run("systemctl stop pcsx-exporter")


def test_the_page_for_the_wall_is_read_only_and_keeps_its_link(node: Node):
    def post(path: str, body: str) -> str:
        header = f"-H 'Authorization: Bearer {link.partition('#')[2]}'"
        return str(node.run(f"curl -s {header} -d '{body}' http://127.0.0.1:5480/{path}").stdout)

    begun = node.run("systemctl start pcsx pcsx-web")
    assert begun.returncode == 0, begun.stderr
    node.pcsx("resource create shown ocf:pcsx:dummy fake=MARKER --wait=30")
    try:
        read = "cat /var/lib/pcsx-web/web/link"
        until(lambda: node.run(read).returncode == 0, 60, "the link is stored", 1)
        link = node.run(read).stdout.strip()
        node.run("systemctl restart pcsx-web")
        shown = '{"resource": "shown"}'
        until(lambda: "ocf:pcsx:dummy" in post("definition", shown), 60, "the page answers", 1)
        assert "MARKER" not in post("definition", shown)
        assert "and will stay there" in post("why", shown)
        assert "read-only" in post("do", '{"do": "maintenance"}')
        assert node.run("ps -o uid= $(systemctl show -P MainPID pcsx-web)").stdout.strip() != "0"
        assert link.partition("#")[2] not in node.run("journalctl -u pcsx-web").stdout
    finally:
        node.run("systemctl stop pcsx-web")
        node.pcsx("resource delete shown")


@pytest.mark.parametrize("unit", HARDENED)
def test_units_without_root_are_hardened(node: Node, unit: str):
    shown = node.run(f"systemd-analyze security --threshold=30 {unit}")
    assert shown.returncode == 0, shown.stdout


def test_exporter_and_timer_give_roots_metrics_with_access_lists_on(node: Node):
    def series(text: str) -> set[str]:
        return {line.rpartition(" ")[0] for line in text.splitlines() if line[0] != "#"}

    node.pcsx("resource create watched ocf:pcsx:dummy --wait=30")
    node.pcsx("acl enable")
    try:
        wanted = series(node.pcsx("metrics"))
        node.run("systemctl start pcsx-exporter; mkdir -p /var/lib/prometheus/node-exporter")
        asked = "curl -sf http://127.0.0.1:9664/metrics"
        until(lambda: series(node.run(asked).stdout) >= wanted, 60, "all metrics are served", 1)
        assert (
            node.run("ps -o uid= $(systemctl show -P MainPID pcsx-exporter)").stdout.strip() != "0"
        )
        file = "/var/lib/prometheus/node-exporter/pcsx.prom"
        node.run(f"echo mine >/run/private; ln -s /run/private $(dirname {file})/.pcsx.prom.new")
        assert node.run("systemctl start pcsx-metrics").returncode == 0
        assert series(node.run(f"cat {file}").stdout) == wanted
        assert node.run(f"stat -c %a {file}; cat /run/private").stdout.split() == ["644", "mine"]
    finally:
        node.run("systemctl stop pcsx-exporter")
        node.pcsx("acl disable")
        node.pcsx("resource delete watched")


def test_the_witness_goes_on_with_the_state_that_root_made(node: Node):
    node.run("rm -rf /var/lib/pcsx-witness /var/lib/private/pcsx-witness")
    node.run("pcsx witness & until pcsx witness status; do sleep 1; done; kill $!; wait")
    before = node.run("sha256sum </var/lib/pcsx-witness/identity.key").stdout
    assert node.run("systemctl start pcsx-witness").returncode == 0
    assert node.run("sha256sum </var/lib/pcsx-witness/identity.key").stdout == before
    for number in (2, 3):
        node.run(
            f"systemd-run -u p{number} -p Type=notify -p NotifyAccess=all pcsx daemon "
            f"--name p{number} --address 127.0.0.{number} --discovery no "
            f"--state-dir /var/lib/p{number} --run-dir /run/p{number}"
        )
    paired = node.run(
        "export PCSX_SOCKET=/run/p2/pcsx.sock; pcsx cluster setup pair p2=127.0.0.2 p3=127.0.0.3 "
        "&& pcsx quorum witness add $(pcsx witness token --address 127.0.0.1)"
    )
    assert paired.returncode == 0, paired.stderr
    assert node.run("systemctl restart pcsx-witness").returncode == 0
    assert "pair (" in node.pcsx("witness status")
    node.run("systemctl kill -s KILL p2 p3; systemctl stop pcsx-witness")


SLOW_WORKER = (
    "[Service]\nRestart=always\nExecStart=/bin/sh -c 'trap \"sleep 3; exit\" TERM; sleep 1000000'\n"
    "KillMode=mixed\nTimeoutStopSec=3\n"
)
SLEEPER = "[Service]\nExecStart=/bin/sleep 1000000\n"


def install(node: Node, units: dict[str, str]) -> None:
    for name, text in units.items():
        (node.place / "share" / name).write_text(text)
        node.run(f"cp /rig/{name} /etc/systemd/system/")
    node.run("systemctl daemon-reload")


def test_worker_stops_with_its_unit_and_starts_only_with_it(node: Node):
    install(
        node,
        {
            "shop.service": f"[Unit]\nWants=workers.target mail.service\n{SLEEPER}",
            "workers.target": "[Unit]\nPartOf=shop.service\nWants=worker@1.service\n",
            "worker@.service": SLOW_WORKER,
            "mail.service": SLEEPER,
        },
    )
    node.pcsx("resource create shop systemd:shop --wait=30")
    until(lambda: node.state("worker@1") == "active", 20, "the worker is running")
    until(lambda: "pcsx-guard" in node.run("systemctl cat worker@1").stdout, 20, "a guard")

    node.pcsx("resource disable shop --wait=30")
    assert node.state("worker@1") in ("inactive", "failed")
    assert node.state("mail") == "active"

    node.run("systemctl start worker@1")
    assert node.state("worker@1") != "active"

    # What is left after maintenance is found, although the unit itself is not running.
    node.pcsx("maintenance on")
    node.run("systemctl start worker@1")
    assert node.state("worker@1") == "active"
    node.pcsx("--force maintenance off")
    until(lambda: node.state("worker@1") in ("inactive", "failed"), 30, "the worker has stopped")

    node.pcsx("resource cleanup shop")
    node.pcsx("resource enable shop --wait=30")
    until(lambda: node.state("worker@1") == "active", 20, "the worker is running again")
    node.pcsx("resource delete shop")


@pytest.mark.parametrize(
    ("accept", "service", "port"), [("no", "one.service", 9001), ("yes", "each@.service", 9002)]
)
def test_stop_of_a_socket_ends_what_it_has_started(node: Node, accept, service, port):
    name = service.removesuffix(".service").removesuffix("@")
    socket = f"[Socket]\nListenStream=127.0.0.1:{port}\nAccept={accept}\n"
    install(node, {f"{name}.socket": socket, service: SLEEPER})

    def list_running() -> str:
        return node.run(f"systemctl list-units --no-legend --state=active '{name}*.service'").stdout

    node.pcsx(f"resource create {name} systemd:{name}.socket --wait=30")
    node.run(f"exec 3<>/dev/tcp/127.0.0.1/{port}; sleep 1")
    until(list_running, 20, "the socket has started a service")
    node.run("systemctl daemon-reload")  # systemd forgets which instances the socket has started

    node.pcsx(f"resource disable {name} --wait=30")
    assert not list_running()
    node.pcsx(f"resource delete {name}")


def test_watchdog_stays_open_when_its_owners_whole_unit_is_killed(node: Node):
    device = node.place / "share/watchdog"
    os.mkfifo(device)
    owner = (
        "import time; from pcsx.system.watchdog import Watchdog; "
        "device = Watchdog('/rig/watchdog', 60, untimed=True); device.arm(); time.sleep(600)"
    )
    service = (
        f'[Service]\nEnvironment=PYTHONPATH={CHECKOUT}\nExecStart={sys.executable} -c "{owner}"\n'
    )
    install(node, {"owner.service": service})

    with open(os.open(device, os.O_RDONLY | os.O_NONBLOCK), "rb", buffering=0) as reader:
        node.run("systemctl start owner")
        until(lambda: "watchdog of pcsx" in node.run("systemctl -t scope").stdout, 30, "a holder")

        node.run("systemctl kill --signal=KILL owner; systemctl stop owner")
        assert node.state("owner") == "failed"
        assert reader.read(10) == b"\0"
        assert reader.read(10) is None, "the device has been closed"


def test_remote_node_guards_a_unit_until_it_is_deleted():
    with boot_machine() as machine:
        # The member is not the system daemon, so any guard on this machine is the remote node's.
        options = "--name n2 --address 127.0.0.2 --state-dir /tmp/n2 --run-dir /tmp/n2"
        machine.run(f"systemd-run pcsx daemon {options} --discovery no")
        until(lambda: not machine.run("test -S /tmp/n2/pcsx.sock").returncode, 30, "the member")

        def run_on_member(words: str) -> None:
            done = machine.run(f"PCSX_SOCKET=/tmp/n2/pcsx.sock pcsx {words}")
            assert done.returncode == 0, done.stdout + done.stderr

        def has_guard() -> bool:
            return "pcsx-guard" in machine.run("systemctl cat guarded").stdout

        run_on_member("cluster setup two n2=127.0.0.2")
        run_on_member("property set stonith-enabled=false")
        run_on_member("cluster node add-remote n1 127.0.0.1 --wait=30")
        run_on_member("resource create guarded systemd:guarded --disabled")
        until(has_guard, 20, "a guard")

        machine.run("systemctl daemon-reload; systemctl restart guarded")
        assert machine.state("guarded") == "inactive"

        run_on_member("cluster node delete-remote n1")
        until(lambda: not has_guard(), 20, "the guard has been removed")
