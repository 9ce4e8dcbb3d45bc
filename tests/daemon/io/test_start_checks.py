"""A node finds what would keep a service from starting, and raises no false alarm."""

import socket
from pathlib import Path

import pytest

from pcsx.common.start_guards import GUARD_FILE, render_guard
from pcsx.readiness.reports import absent_files, collect_remarks
from pcsx.readiness.round_model import Activity, CheckCache, ServiceRun
from tests.daemon.io.start_checks_support import AGENT, VALIDATES, Machine


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    return Machine(tmp_path)


@pytest.mark.parametrize("agent", [("ocf", "test", "a"), ("lsb", "", "a-missing-script")])
def test_a_missing_agent_is_a_fault(machine: Machine, agent):
    assert machine.results(agent)["faults"].endswith("is not installed")


@pytest.mark.parametrize(
    ("validation", "actions"), [("exit 0", VALIDATES), ("exit 3", VALIDATES), ("exit 2", "")]
)
def test_an_agent_that_passes_or_has_no_validation_is_fine(machine: Machine, validation, actions):
    machine.agent(validation, actions)
    assert machine.results() == {}


def test_a_failed_validation_has_the_agents_reason_without_secrets(machine: Machine):
    machine.agent('echo "ocf-exit-reason:$OCF_RESKEY_password is refused" >&2; exit 6')
    why = machine.results(params=(("password", "hunter2-x"),))["invalid"]
    assert why.endswith("is refused") and "hunter2" not in why
    assert [*machine.results(skipped=("agent",))] == ["unchecked"]


def test_a_validation_counts_only_if_it_has_passed_somewhere(machine: Machine):
    machine.agent("exit 2")
    rejected = machine.report()
    assert not any(each.is_problem for each in collect_remarks({"a": rejected, "b": rejected}))
    machine.agent("exit 0")
    (remark,) = collect_remarks({"a": machine.report(), "b": rejected})
    assert remark.text == "web cannot start on b: validate-all exited with status 2"
    machine.agent("exit 2")
    machine.passed = CheckCache(validated_checks=machine.passed.validated_checks)
    assert [*machine.results()] == ["faults"]


def test_check_that_passed_is_repeated_only_after_a_change(machine: Machine):
    machine.agent(f"test -e {machine.place}/good")
    assert machine.results()
    (machine.place / "good").touch()
    assert not machine.results()
    (machine.place / "good").unlink()
    assert not machine.results() and machine.results(params=(("port", "81"),))
    machine.agent("exit 0")
    assert not machine.results()
    machine.agent("exit 10")
    assert machine.results()


@pytest.mark.parametrize(
    ("output", "needs", "kind"),
    [
        ("/srv/data/x.conf is missing", {"mounts": ("/srv/data/",)}, "unchecked"),
        ("LINK/x.conf is missing", {"mounts": ("/srv/data",)}, "unchecked"),
        ("no data", {"mounts": ("/srv/data",)}, "unchecked"),
        ("/srv/database.conf is missing", {"mounts": ("/srv/data",)}, "faults"),
        ("cannot bind 192.0.2.9:80", {"addresses": ("192.0.2.9",)}, "unchecked"),
        ("cannot bind [2001:db8::9]:80", {"addresses": ("2001:0db8:0::09",)}, "unchecked"),
        ("cannot read /srv/x/cert", {"links": (("/srv/x", "/no/such"),)}, "faults"),
        ("cannot read /srv/x/passwd", {"links": (("/srv/x", "/etc"),)}, "unchecked"),
        ("cannot bind 192.0.2.99:80", {"addresses": ("192.0.2.9",)}, "faults"),
        ("cannot open /run/no-such/web.pid", {}, "unchecked"),
        ("no device /dev/vg/lv", {"providers": ("volumes",)}, "unchecked"),
        ("bad syntax in /etc/passwd:3", {"providers": ("volumes",)}, "faults"),
    ],
)
def test_dependency_that_moves_with_the_service_is_never_a_fault(
    machine: Machine, output, needs, kind
):
    (machine.place / "link").symlink_to("/srv/data")
    machine.agent(f"echo '{output.replace('LINK', str(machine.place / 'link'))}' >&2; exit 5")
    assert [*machine.results(**needs)] == [kind]


def test_the_administrators_program_gets_the_parameters(machine: Machine):
    machine.agent("exit 0")
    machine.program("ready/web", '#!/bin/sh\necho "port $OCF_RESKEY_port is taken"; exit 1')
    found = machine.results(params=(("port", "81"),), providers=("db",))
    assert found == {"faults": "port 81 is taken"}
    (machine.place / "ready/web").chmod(0o644)
    assert "cannot be run" in machine.results()["faults"]


@pytest.mark.parametrize(
    ("properties", "kind", "words"),
    [
        ("LoadState=not-found", "faults", "web.service is not installed"),
        ("LoadState=masked", "faults", "web.service is masked"),
        ("LoadState=loaded\nExecStart={ argv[]=/bin/true ; ignore_errors=no }", "risks", "process"),
        ("", "unchecked", "is not responding"),
    ],
)
def test_a_unit_is_loaded_and_has_a_process(machine: Machine, properties, kind, words):
    machine.program("systemctl", f"#!/bin/sh\necho '{properties}'")
    assert words in machine.results(("systemd", "", "web"))[kind]


def test_enabled_unit_with_a_start_guard_has_no_finding(machine: Machine, tmp_path: Path):
    guard = tmp_path / GUARD_FILE
    guard.write_text(render_guard("web.service"))
    properties = f"LoadState=loaded\nUnitFileState=enabled\nDropInPaths={guard}"
    machine.program("systemctl", f"#!/bin/sh\necho '{properties}'")
    assert machine.results(("systemd", "", "web")) == {}


@pytest.mark.parametrize(
    ("key", "drop_in", "is_required"),
    [
        ("ConditionPathExists", "", True),
        ("ConditionPathExists", "[Unit]\nConditionPathExists=", False),
        ("ConditionFileNotEmpty", "[Unit]\nConditionHost =", False),
        ("ConditionPathExists", "[Unit]\nAssertPathExists=", True),
        ("AssertPathExists", "[Unit]\nAssertUser=", False),
        ("AssertPathExists", "[Unit]\nConditionPathExists=", True),
        ("ConditionPathExists", "[Unit]\nConditionHost=\nConditionPathExists=/no/such", True),
        ("ConditionPathExists", "[Service]\nConditionPathExists=", True),
    ],
)
def test_empty_assignment_in_a_drop_in_clears_the_conditions(
    machine: Machine, key: str, drop_in: str, is_required: bool
):
    unit = machine.place / "web.service"
    override = machine.place / "override.conf"
    unit.write_text(f"[Unit]\n{key}=/no/such\n")
    override.write_text(drop_in)
    properties = f"LoadState=loaded\nFragmentPath={unit}\nDropInPaths={override}"
    machine.program("systemctl", f"#!/bin/sh\necho '{properties}'")
    fault = {"faults": "web.service starts only if /no/such exists"}
    assert machine.results(("systemd", "", "web")) == (fault if is_required else {})


@pytest.mark.parametrize(
    ("state", "kind"), [("inactive", "unchecked"), ("active", "faults"), ("failed", "faults")]
)
def test_program_on_a_mount_that_the_unit_requires(machine: Machine, state: str, kind: str):
    unit = "Requires=-.mount apps.mount\nExecStart={ argv[]=/apps/shop ; ignore_errors=no }"
    mount = f"ActiveState={state}\nWhere=/apps"
    script = f"case $* in *.mount) echo '{mount}';; *) echo '{unit}';; esac"
    machine.program("systemctl", f"#!/bin/sh\necho LoadState=loaded\n{script}")
    assert [*machine.results(("systemd", "", "web"))] == [kind]


def test_other_mount_is_a_fault_although_the_device_starts_with_the_service(machine: Machine):
    machine.program("resource.d/heartbeat/Filesystem", AGENT % (VALIDATES, "exit 0"))
    params = (("device", "/dev/vg/data"), ("directory", "/proc"))
    results = machine.results(("ocf", "heartbeat", "Filesystem"), params=params, storage=("lvm",))
    assert "is mounted at /proc instead of /dev/vg/data" in results["faults"]


def test_missing_file_is_reported_unless_the_service_creates_it(machine: Machine):
    machine.agent("exit 0")
    config = machine.place / "web.conf"
    state = machine.place / "web.pid"
    params = (("config", str(config)), ("pidfile", str(state)))

    def report(text: str) -> dict:
        if text:
            config.write_text(text)
            state.write_text(text)
        return machine.report(params=params)

    none = report("")
    one = report("one")
    assert collect_remarks({"a": one, "b": one}) == collect_remarks({"a": none, "b": none}) == []
    assert absent_files({"a": none, "b": none}) == [("web", f"config={config}")]
    assert [remark.text for remark in collect_remarks({"a": one, "b": one, "c": none})] == [
        f"web cannot start on c: the file config={config} does not exist",
    ]


def test_guessed_excuse_and_hung_program_do_not_pass(machine: Machine):
    machine.agent("echo no luck >&2; exit 1")
    assert machine.report(providers=("db",))["severities"] == {"web": "excused"}
    machine.agent("exit 6")
    assert machine.report()["severities"] == {"web": "fatal"}
    machine.agent("exit 0")
    machine.program("ready/web", "#!/bin/sh\nkill -9 $$")
    assert [*machine.results()] == ["late"]


def test_server_of_a_unit_tests_its_configuration_and_needs_its_port(machine: Machine):
    config = machine.place / "haproxy.cfg"
    program = machine.place / "haproxy"
    machine.program("haproxy", f'#!/bin/sh\n[ "$*" = "-c -f {config}" ] && ! grep ALERT "$3"')
    start = f"path={program} ; argv[]={program} -Ws -f $CONFIG -p /run/x ; ignore_errors=no"
    properties = f"LoadState=loaded\nEnvironment=CONFIG={config}\nExecStart={{ {start} }}"
    machine.program("systemctl", f"#!/bin/sh\necho '{properties}'")
    unit = ("systemd", "", "haproxy")
    with socket.create_server(("127.0.0.1", 0)) as other:
        config.write_text(f"frontend a\n bind 127.0.0.1:{other.getsockname()[1]}")
        assert "is in use" in machine.results(unit)["faults"]
        assert machine.results(unit, Activity(frozenset(["web"]))) == {}
        assert machine.results(unit, Activity(frozenset(["old"])), rivals=("old",)) == {}
    assert machine.results(unit) == {}
    config.write_text("[ALERT] (7) : config : unknown keyword")
    assert machine.results(unit) == {"faults": "unknown keyword"}


@pytest.mark.parametrize(
    ("agent", "params", "needs", "kind"),
    [
        ("IPaddr2", "ip=192.0.2.9 nic=nosuch0", {}, "faults"),
        ("IPaddr2", "ip=192.0.2.9 nic=nosuch0", {"networks": ("vlan",)}, "unchecked"),
        ("Filesystem", "device=/dev/no-such fstype=proc", {}, "faults"),
        ("Filesystem", "device=/dev/no-such fstype=proc", {"storage": ("lvm",)}, "unchecked"),
        ("Filesystem", "device=/no/such fstype=none options=bind", {}, "faults"),
        ("Filesystem", "device=/etc directory=/etc/passwd options=bind", {}, "faults"),
        ("Filesystem", "device=/etc fstype=nosuchfs", {}, "faults"),
        ("Filesystem", "device=//192.0.2.1/share", {"providers": ("vpn",)}, "unchecked"),
    ],
)
def test_interface_and_source_are_checked(machine: Machine, agent, params, needs, kind):
    machine.program(f"resource.d/heartbeat/{agent}", AGENT % (VALIDATES, "exit 0"))
    machine.program("ip", """#!/bin/sh\necho '[{"ifname": "eth0"}]'""")
    pairs = tuple(tuple(word.split("=")) for word in params.split())
    assert [*machine.results(("ocf", "heartbeat", agent), params=pairs, **needs)] == [kind]


@pytest.mark.parametrize(
    ("directory", "mounts", "kinds"),
    [
        ("new/www", (), []),
        ("link/new", (), []),
        ("broken", (), ["faults"]),
        ("broken/www", (), ["faults"]),
        ("file/www", (), ["faults"]),
        ("broken", ("data",), ["unchecked"]),
    ],
)
def test_mount_point_must_be_creatable(machine: Machine, directory, mounts, kinds):
    machine.program("resource.d/heartbeat/Filesystem", AGENT % (VALIDATES, "exit 0"))
    place = machine.place
    (place / "file").touch()
    (place / "link").symlink_to(place / "units")
    (place / "broken").symlink_to(place / "data/www")
    params = (("device", "/etc"), ("directory", f"{place}/{directory}"), ("options", "bind"))
    mounts = tuple(f"{place}/{name}" for name in mounts)
    agent = ("ocf", "heartbeat", "Filesystem")
    assert [*machine.results(agent, params=params, mounts=mounts)] == kinds


def test_service_is_tested_after_its_health_checks_until_something_changes(machine: Machine):
    machine.agent("exit 0")
    config = machine.place / "web.conf"
    config.write_text("one")
    params = (("config", str(config)),)
    checks = (("#check-of-web.1", "tcp://a:1"),)

    def tested(call: int, passed_s: int = 105, started_with=params, **more) -> int | None:
        runs = {"web": ServiceRun(call, started_with, 100)}
        activity = Activity(runs=runs, passed_s={checks[0][0]: passed_s})
        more = {"params": params, "health_checks": checks} | more
        return machine.report(activity=activity, **more)["tested"].get("web")

    assert (tested(1, passed_s=99), tested(1), tested(1, is_promotable=True)) == (None, 105, None)
    config.write_text("other")
    assert (tested(1), tested(2)) == (None, 105)
    assert tested(2, params=(*params, ("port", "81"))) is None
    assert tested(3, started_with=()) is None


@pytest.mark.parametrize(("status", "kinds"), [(0, []), (1, ["faults"]), (2, ["late"])])
def test_address_mover_that_is_refused_will_fail_but_an_outage_is_unverified(
    machine: Machine, status, kinds
):
    machine.program("move-ip", f'#!/bin/sh\n[ "$1" = check ] && exit {status}\n')
    params = (("via", f"{machine.place}/move-ip"),)
    assert [*machine.results(("ocf", "pcsx", "move-address"), params=params)] == kinds
    assert all(result.is_perishable for result in machine.passed.recent_results.values())
