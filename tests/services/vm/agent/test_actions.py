"""The agent `vm`, run against the stand-in for libvirt."""

import os
import signal
import subprocess
import uuid
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from pcsx.agents.invoke import Call, Host, invocation_of
from pcsx.agents.outcome import outcome_of
from pcsx.agents.types import Invocation, Outcome
from pcsx.catalog.model import EXTRA_COPY
from pcsx.pe.health.checks import HOLD_PREFIX
from pcsx.services.vm.agent import qemu, shutdown
from pcsx.services.vm.agent.other_hosts import is_local_exit
from pcsx.system.files import try_lock
from pcsx.system.process_state import ProcessState
from tests.agents.running import run
from tests.rigs.libvirt import FakeLibvirt
from tests.waiting import until

UPDATER = """#!/bin/sh
echo "$PCSX_NODE $*" >>"${0%/*}/attributes"
"""


class Hosts:
    """One guest on hosts of the stand-in. Its UUID is random, as tests share the process table."""

    def __init__(self, directory: Path) -> None:
        self.libvirt = FakeLibvirt(directory, with_processes=True)
        self.uuid = str(uuid.uuid4())
        self.definition = "<domain><name>vm1</name><memory unit='GiB'>2</memory></domain>"
        self.environment: tuple[tuple[str, str], ...] = ()
        (self.libvirt.bin / "attrd_updater").write_text(UPDATER)
        (self.libvirt.bin / "attrd_updater").chmod(0o755)

    def call(self, task, node="n1", *, interval_ms=0, timeout_s=20, meta=(), **params) -> Outcome:
        params = {"uuid": self.uuid, "definition": self.definition} | params
        host = Host(
            node=node,
            run_dir=str(self.libvirt.directory / node / "run"),
            path=f"{self.libvirt.bin}:{os.environ['PATH']}",
            environment=self.environment,
        )
        meta = (("migrate_target", "n2"), *meta)
        agent = ("ocf", "pcsx", "vm")
        timeout_ms = timeout_s * 1000
        call = Call(agent, task, "web", tuple(params.items()), meta, interval_ms, timeout_ms)
        invocation = invocation_of(call, host)
        assert isinstance(invocation, Invocation)
        return outcome_of("ocf", task, run(invocation))

    def monitor(self, node="n1", **options) -> Outcome:
        return self.call("monitor", node, interval_ms=10_000, **options)

    def attributes(self) -> str:
        return (self.libvirt.bin / "attributes").read_text()


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[Hosts]:
    hosts = Hosts(tmp_path)
    yield hosts
    for node in ("n1", "n2"):
        hosts.libvirt.cut_power(node)


@pytest.fixture
def running(hosts: Hosts) -> Hosts:
    assert hosts.call("start").rc == 0
    return hosts


def test_guest_starts_migrates_and_stops(hosts: Hosts):
    hosts.libvirt.set_memory("n1", 8192)
    assert hosts.call("monitor").rc == 7
    assert "n1 --name=pcsx-memory-web --update=2048" in hosts.attributes()
    assert "n1 --name=pcsx-memory --update=7168" in hosts.attributes()
    steps = [("start", "n1"), ("migrate_to", "n1"), ("stop", "n1"), ("migrate_from", "n2")]
    assert [hosts.call(*step).rc for step in (*steps, ("stop", "n2"))] == [0] * 5
    assert hosts.libvirt.events() == [
        "n1 vm1 boots",
        "n1 vm1 leaves for n2",
        "n1 vm1 has arrived on n2",
        "n2 vm1 shuts down",
    ]


def test_refused_migration_reports_libvirts_reason_and_keeps_the_guest(running: Hosts):
    running.libvirt.hook("migrate", 'fail "Unsafe migration: no shared storage"')
    outcome = running.call("migrate_to")
    assert (outcome.rc, outcome.reason) == (1, "Unsafe migration: no shared storage")
    assert running.libvirt.hosts_of("vm1") == ["n1"]


def test_guest_is_running_without_libvirt_and_without_its_definition(running: Hosts):
    running.libvirt.set_down("n1")
    assert running.monitor(definition="").rc == 0
    assert "warning: it is running, but cannot be migrated" in running.attributes()
    assert running.call("migrate_to").rc == 1


@pytest.mark.slow
def test_slow_migration_shows_progress_and_is_aborted_before_its_timeout(running: Hosts):
    running.libvirt.hook("migrate", "seconds=600")
    outcome = running.call("migrate_to", timeout_s=6)
    assert outcome.rc == 1 and "cannot finish within the timeout of 6 s" in outcome.reason
    assert "--update=migrating to n2, 0% of 2048 MiB copied" in running.attributes()
    assert '"conditions":["migrating"]' in running.attributes()
    assert running.attributes().endswith("--name=pcsx-health-web --delete\n")
    assert running.libvirt.events()[-1] == "n1 vm1 stays"


@pytest.mark.slow
def test_failed_lookup_is_no_evidence_that_the_guest_has_stopped(running: Hosts):
    running.libvirt.hook("domstate", "fail \"failed to get domain '$name'\"")
    assert running.monitor().rc == 0
    running.libvirt.hook("list", "exit 0")
    assert running.monitor().rc == 0 and "has lost track" in running.attributes()


@pytest.mark.slow
def test_stop_without_libvirt_ends_the_process(running: Hosts):
    running.libvirt.set_down("n1")
    assert running.call("stop", timeout_s=6).rc == 0
    assert running.monitor().rc == 7


@pytest.mark.slow
def test_stop_fails_while_a_hanging_libvirt_may_still_start_the_guest(hosts: Hosts):
    hosts.libvirt.hook("create", "exec sleep 20")
    assert hosts.call("start", timeout_s=4).rc == 1
    hosts.libvirt.hook("", "exec sleep 20")
    outcome = hosts.call("stop", timeout_s=5)
    assert outcome.rc == 1 and "cannot confirm" in outcome.reason


@pytest.mark.slow
@pytest.mark.parametrize(
    ("state", "end"),
    [
        ("paused I/O error", "is switched off"),
        ("crashed panicked", "is switched off"),
        ("paused user", "shuts down"),
    ],
)
def test_failed_guest_is_stopped_without_waiting(running: Hosts, state: str, end: str):
    running.libvirt.set_state("n1", "vm1", state)
    assert running.monitor().rc == 1
    assert running.call("stop", timeout_s=3600).rc == 0
    assert running.libvirt.events()[-1] == f"n1 vm1 {end}"


@pytest.mark.slow
def test_failed_health_check_destroys_only_a_guest_without_signs_of_life(running: Hosts):
    report = '<lrm_rsc_op id="a" operation="asyncmon" last-rc-change="9999999999"/>'
    (running.libvirt.bin / "cibadmin").write_text(f"#!/bin/sh\necho '{report}'")
    (running.libvirt.bin / "cibadmin").chmod(0o755)
    stop = {"timeout_s": 3600}
    running.libvirt.set_state("n1", "vm1", "running hung")
    assert running.call("stop", **stop).rc == 0
    assert running.libvirt.events()[-1] == "n1 vm1 is switched off"
    assert running.call("start").rc == 0
    running.libvirt.set_state("n1", "vm1", "running slow")
    # The guest obeys the second request, which comes after a hung one would have been destroyed.
    running.libvirt.hook(
        "shutdown", '[ ! -e "$here/$name.requests" ] || echo running >"$here/$name"'
    )
    assert running.call("stop", **stop).rc == 0
    assert running.libvirt.events()[-1] == "n1 vm1 shuts down"


@pytest.mark.slow
def test_start_waits_for_the_disk_lock_of_a_fenced_host(hosts: Hosts):
    hosts.libvirt.hook("create", """rm "$BASH_SOURCE"; fail 'Failed to get "write" lock'""")
    assert hosts.call("start", timeout_s=60).rc == 0


@pytest.mark.slow
@pytest.mark.parametrize(("is_target_down", "state"), [(False, "running"), (True, "paused")])
def test_source_is_resumed_only_if_the_target_is_empty(running: Hosts, is_target_down, state):
    running.libvirt.hook("migrate", 'echo "paused migrating" >"$here/$name"; fail "lost"')
    running.libvirt.set_down("n2", is_target_down)
    assert running.call("migrate_to", timeout_s=6).rc == 1
    assert (running.libvirt.directory / "n1/guests/vm1").read_text().startswith(state)


@pytest.mark.slow
def test_probe_aborts_a_migration_whose_agent_is_gone(running: Hosts):
    running.libvirt.hook("migrate", "seconds=60")
    words = [running.libvirt.bin / "virsh", "migrate", "vm1", "qemu+ssh://n2/system"]
    with subprocess.Popen(words, env=os.environ | {"PCSX_NODE": "n1"}) as migration:
        until(lambda: "leaves" in running.libvirt.events()[-1], 20, "it begins")
        assert running.call("monitor").rc == 0
        assert migration.wait() == 1 and running.libvirt.hosts_of("vm1") == ["n1"]


def test_peer_to_peer_migration_whose_client_dies_is_aborted(running: Hosts):
    dies = '(until [ -e "$here/$name.job" ]; do sleep 0.05; done; kill -9 $$) &'
    running.libvirt.hook("migrate", f"seconds=60; {dies}")
    assert running.call("migrate_to", timeout_s=60, migrate_options="--p2p").rc == 1
    assert running.libvirt.events()[-1] == "n1 vm1 stays"


def test_stop_aborts_a_migration_whose_agent_is_gone(running: Hosts):
    running.libvirt.hook("migrate", "seconds=60")
    words = [running.libvirt.bin / "virsh", "migrate", "--p2p", "vm1", "qemu+ssh://n2/system"]
    with subprocess.Popen(words, env=os.environ | {"PCSX_NODE": "n1"}):
        until(lambda: "leaves" in running.libvirt.events()[-1], 20, "it begins")
        assert running.call("stop", timeout_s=60).rc == 0
    assert running.libvirt.events()[-2:] == ["n1 vm1 stays", "n1 vm1 shuts down"]


@pytest.mark.slow
def test_monitor_repeats_a_report_of_memory_that_the_daemon_missed(hosts: Hosts):
    updater = hosts.libvirt.bin / "attrd_updater"
    updater.write_text("#!/bin/sh\nexit 1")
    assert hosts.call("start").rc == 0
    updater.write_text(UPDATER)
    assert [hosts.monitor().rc, hosts.monitor().rc] == [0, 0]
    assert hosts.attributes().count("--name=pcsx-memory-web --update=2048") == 1


def install_tool(hosts: Hosts, name: str, lines: str) -> None:
    (hosts.libvirt.bin / name).write_text(f'#!/bin/sh\ncd "${{0%/*}}"\n{lines}\n')
    (hosts.libvirt.bin / name).chmod(0o755)


def migrate_with_virsh(hosts: Hosts) -> None:
    install_tool(hosts, "crm_node", "echo n1 n2 n3")
    install_tool(hosts, "crm_resource", 'echo "$*" >>attributes')
    command = (hosts.libvirt.bin / "virsh", "migrate", "vm1", "qemu+ssh://n2/system")
    subprocess.run(command, env=os.environ | {"PCSX_NODE": "n1"}, check=True)


@pytest.mark.parametrize("is_target_down", [False, True])
def test_guest_migrated_with_virsh_is_probed_instead_of_reported_as_stopped(
    running: Hosts, is_target_down
):
    migrate_with_virsh(running)
    running.libvirt.set_down("n2", is_target_down)
    assert running.monitor().rc == 0
    assert "--refresh" in running.attributes() and "migrated to n2" in running.attributes()
    assert [running.call("monitor").rc, running.monitor().rc] == [7, 7]


def kill_extra_copy(hosts: Hosts, node: str) -> Outcome:
    hosts.environment = (("PCSX_KILL", "1"),)
    return hosts.call("stop", node, meta=((EXTRA_COPY, "true"),))


def test_guest_migrated_with_virsh_is_not_killed_as_an_extra_copy(running: Hosts):
    migrate_with_virsh(running)
    outcome = kill_extra_copy(running, "n2")
    assert (outcome.rc, outcome.reason) == (1, "the guest is not running on another host")
    assert running.call("monitor", "n2").rc == 0


def test_extra_copy_is_killed_only_while_the_other_one_is_running(running: Hosts):
    migrate_with_virsh(running)
    running.libvirt.set_state("n1", "vm1", "paused post-copy")
    (running.libvirt.directory / "n1/guests/vm1.uuid").write_text(f"{running.uuid}\n")
    assert kill_extra_copy(running, "n2").rc == 1

    running.libvirt.set_state("n1", "vm1", "running booted")
    assert kill_extra_copy(running, "n2").rc == 0
    assert qemu.find_processes(running.uuid) == ()


def test_vanished_guest_is_probed_if_the_online_hosts_are_unknown(running: Hosts):
    migrate_with_virsh(running)
    install_tool(running, "crm_node", "exit 1")
    assert running.monitor().rc == 0
    assert "--refresh" in running.attributes() and "which hosts are online" in running.attributes()


def test_vanished_guest_is_reported_if_the_cluster_refuses_to_probe(running: Hosts):
    migrate_with_virsh(running)
    install_tool(running, "crm_resource", "exit 1")
    assert running.monitor().rc == 7


@pytest.mark.parametrize(
    ("end", "expected"),
    [("crashed\n", True), ("migrated\n", False), ("crashed\n12:01: starting up\n", False)],
)
def test_only_the_last_line_of_libvirts_log_proves_a_local_exit(end, expected):
    assert is_local_exit(f"12:00: shutting down, reason={end}") is expected


def test_start_refuses_a_guest_that_is_running_on_another_host(running: Hosts):
    migrate_with_virsh(running)
    outcome = running.call("start")
    assert (outcome.rc, outcome.reason) == (1, "the guest is already running on n2")
    assert running.libvirt.hosts_of("vm1") == ["n2"]


@pytest.mark.slow
def test_start_is_not_blocked_by_a_host_that_does_not_respond(hosts: Hosts):
    install_tool(hosts, "crm_node", "echo n1 n2")
    hosts.libvirt.hook("list", '[ "$host" = n1 ] || exec sleep 600')
    assert hosts.call("start", timeout_s=60).rc == 0


@pytest.mark.slow
def test_frozen_process_is_a_failure_and_is_resumed_for_a_clean_shutdown(running: Hosts):
    os.kill(int((running.libvirt.directory / "n1/guests/vm1.pid").read_text()), signal.SIGSTOP)
    outcome = running.monitor()
    assert outcome.rc == 1 and "suspended by a signal" in outcome.reason
    assert running.call("stop").rc == 0
    assert running.libvirt.events()[-1] == "n1 vm1 shuts down"


def test_guest_whose_disk_images_are_unknown_warns_and_does_not_migrate(running: Hosts):
    running.libvirt.hook("dumpxml", 'fail "timed out"')
    assert running.monitor().rc == 0
    assert "did not report which disk images" in running.attributes()
    assert running.call("migrate_to").rc == 1 and running.libvirt.hosts_of("vm1") == ["n1"]


@pytest.mark.parametrize(
    "task", ["monitor", *(pytest.param(t, marks=pytest.mark.slow) for t in ("stop", "migrate_to"))]
)
def test_definition_follows_the_guest_to_a_new_disk_image(hosts: Hosts, task):
    disk = "<devices><disk><source file='/dev/null'/><target dev='vda'/></disk></devices>"
    hosts.definition = f"<domain><name>vm1</name>{disk}</domain>"
    assert hosts.call("start").rc == 0
    live = hosts.libvirt.directory / "n1/guests/vm1.xml"
    live.write_text(live.read_text().replace("/dev/null", "/overlay"))
    if task == "monitor":  # the cluster does not answer at first
        install_tool(hosts, "cibadmin", "exit 1")
        assert hosts.monitor().rc == 0
        assert "not in its definition" in hosts.attributes()
    pair = f'<nvpair id="d" name="definition" value="{hosts.definition.replace("<", "&lt;")}"/>'
    (hosts.libvirt.bin / "pair").write_text(pair)
    install_tool(hosts, "cibadmin", 'if [ "$1" = --query ]; then cat pair; else cat >pair; fi')
    assert hosts.call(task, interval_ms=10_000 * (task == "monitor")).rc == 0
    assert "/overlay" in (hosts.libvirt.bin / "pair").read_text()


def test_definition_follows_a_new_disk_image_without_a_monitor(hosts: Hosts):
    guests = hosts.libvirt.directory / "n1/guests"
    pair = hosts.libvirt.bin / "pair"
    disk = "<devices><disk><source file='/dev/null'/><target dev='vda'/></disk></devices>"
    hosts.definition = f"<domain><name>vm1</name>{disk}</domain>"
    hosts.environment = (("PCSX_LIBVIRT_RUN_DIR", str(guests)),)
    value = hosts.definition.replace("<", "&lt;")
    pair.write_text(f'<nvpair id="d" name="definition" value="{value}"/>')
    install_tool(hosts, "cibadmin", 'if [ "$1" = --query ]; then cat pair; else cat >pair; fi')
    assert hosts.call("start").rc == 0
    for old, new in (("/dev/null", "/first"), ("/first", "/second")):
        (guests / "new").write_text((guests / "vm1.xml").read_text().replace(old, new))
        (guests / "new").replace(guests / "vm1.xml")
        until(lambda new=new: new in pair.read_text(), 30, "the definition follows")
    assert hosts.call("stop").rc == 0
    with open(hosts.libvirt.directory / "n1/run/agents/vm.watcher") as lock:
        until(lambda: try_lock(lock.fileno()), 30, "the watcher exits")


def test_disk_images_are_not_stored_by_two_processes_at_once(running: Hosts):
    with open(running.libvirt.directory / "n1/run/agents/vm-web.disks.lock") as lock:
        assert try_lock(lock.fileno())
        assert "another process" in running.call("migrate_to", timeout_s=4).reason


@pytest.mark.parametrize("name", ["LC_ALL", "LC_MESSAGES"])
def test_guest_is_healthy_in_any_locale(running: Hosts, name: str):
    running.environment = ((name, "de_DE.UTF-8"),)
    assert running.monitor().rc == 0


def test_monitor_warns_if_the_next_start_uses_another_disk_image(hosts: Hosts):
    disk = "<devices><disk><source file='/dev/null'/><target dev='vda'/></disk></devices>"
    hosts.definition = f"<domain><name>vm1</name>{disk}</domain>"
    assert hosts.call("start").rc == 0
    hosts.definition = hosts.definition.replace("/dev/null", "/old")
    pair = f'<nvpair id="d" name="definition" value="{hosts.definition.replace("<", "&lt;")}"/>'
    (hosts.libvirt.bin / "pair").write_text(pair)
    install_tool(hosts, "cibadmin", "cat pair")
    assert hosts.monitor().rc == 0
    assert "is using /dev/null, but its next start will use /old" in hosts.attributes()


def fill_storage(hosts: Hosts) -> None:
    (hosts.libvirt.directory / "storage-full").touch()
    hosts.libvirt.set_state("n1", "vm1", "paused I/O error")


def test_guest_whose_storage_is_full_has_not_failed(running: Hosts):
    fill_storage(running)
    assert running.monitor().rc == 0
    assert "critical: it is paused because its storage is full" in running.attributes()
    assert f"--name={HOLD_PREFIX}web --update=true" in running.attributes()


@pytest.mark.slow
def test_guest_is_resumed_once_there_is_space(running: Hosts):
    fill_storage(running)
    assert running.monitor().rc == 0
    running.libvirt.hook("resume", 'rm "$state/storage-full"')
    state = running.libvirt.directory / "n1/guests/vm1"
    assert running.monitor(meta=(("is_managed", "false"),)).rc == 0
    assert running.call("monitor").rc == 0 and state.read_text().startswith("paused")
    assert running.monitor().rc == 0 and state.read_text().startswith("running")
    assert f"--name={HOLD_PREFIX}web --delete" in running.attributes()
    assert running.libvirt.events() == ["n1 vm1 boots"]


@pytest.mark.slow
@pytest.mark.parametrize(("has_space", "end"), [(True, "shuts down"), (False, "is switched off")])
def test_stop_lets_a_guest_finish_its_writes_if_there_is_space(running: Hosts, has_space, end):
    fill_storage(running)
    assert running.monitor().rc == 0
    running.libvirt.hook("resume", 'rm "$state/storage-full"' if has_space else ":")
    assert running.call("stop", timeout_s=3600).rc == 0
    assert running.libvirt.events()[-1] == f"n1 vm1 {end}"
    assert f"--name={HOLD_PREFIX}web --delete" in running.attributes()


def test_kill_ends_the_guest_without_libvirt(running: Hosts):
    running.libvirt.set_down("n1")
    running.environment = (("PCSX_KILL", "1"),)
    assert running.call("stop").rc == 0
    assert qemu.find_processes(running.uuid) == ()
    assert "n1 vm1 shuts down" not in running.libvirt.events()
    assert running.monitor().rc == 7


def test_kill_fails_while_libvirt_may_still_start_the_guest(hosts: Hosts):
    marker = hosts.libvirt.directory / "n1/run/agents/vm-web.starting"
    marker.parent.mkdir(parents=True)
    marker.touch()
    hosts.environment = (("PCSX_KILL", "1"),)
    assert hosts.call("stop").rc == 1


def test_kill_waits_for_a_guest_that_has_lost_its_command_line(monkeypatch, tmp_path):
    exiting = ProcessState(7, "qemu-system-x86", "D", 1, 7, 7, True, 0, 1, "1")
    processes = [exiting, exiting._replace(pid=8, name="qemu-kvm", group=8, is_exiting=False)]
    awaited = []
    monkeypatch.setattr(shutdown, "list_processes", lambda: processes)
    monkeypatch.setattr(shutdown, "kill_processes", lambda find: awaited.extend(find()))

    parameters = SimpleNamespace(uuid=str(uuid.uuid4()))
    shutdown.kill_guest(SimpleNamespace(parameters=parameters, start_marker=tmp_path / "none"))
    assert awaited == [7]
