"""A standby whose disks or files differ from the active node's is found, and no healthy one is."""

import json
import os
import pwd
from pathlib import Path

import pytest

from pcsx.agents.bundled import facts
from pcsx.readiness.comparison import StandbyComparison
from pcsx.readiness.decoding import decode_start_report
from pcsx.readiness.reports import collect_remarks
from pcsx.readiness.round_model import Activity, CheckCache, ServiceRun
from pcsx.tools.local import local_facts
from tests.daemon.io.service_setup_support import NGINX, WebServer
from tests.daemon.io.start_checks_support import AGENT, VALIDATES

AGENT_A = ("ocf", "test", "a")
FILE_SYSTEM = ("ocf", "heartbeat", "Filesystem")
RUNNING = Activity(frozenset(["web"]), running=frozenset(["web"]))
STOPPED = Activity(probed=frozenset())  # not probed, so that no port is tried


class Node(WebServer):
    """One machine that plays the active node, and after a change the standby."""

    def disk(self, uuid: str, *, is_read_only: bool = False) -> None:
        self.program("blkid", f"#!/bin/sh\necho UUID={uuid}; echo TYPE=ext4")
        self.program("blockdev", f"#!/bin/sh\necho {is_read_only:d}")

    def compare(self, change, agent=AGENT_A, **more) -> dict[str, str]:
        """Return the standby's remarks that the active node does not have, by kind."""
        self.passed = CheckCache()
        active = decode_start_report(json.loads(json.dumps(self.report(agent, RUNNING, **more))))
        comparison = StandbyComparison()
        comparison.learn({"a": active}, "b")
        change()
        standby = comparison.with_differences(self.report(agent, STOPPED, **more), "b")
        remarks = collect_remarks({"a": active, "b": standby})
        return {remark.kind: remark.why for remark in remarks if remark.nodes == ("b",)}


@pytest.fixture
def node(tmp_path, monkeypatch) -> Node:
    node = Node(tmp_path)
    node.agent("exit 0")
    node.program("resource.d/heartbeat/Filesystem", AGENT % (VALIDATES, "exit 0"))
    node.program("findfs", "#!/bin/sh\necho /dev/sdx")
    node.disk("1111")

    def path(name: str) -> dict:
        return facts.path(name) | ({"kind": "device"} if name.startswith("/dev/") else {})

    monkeypatch.setitem(facts.QUESTIONS, "path", path)
    return node


def mount(device: str = "/dev/sdx", **params: str) -> dict:
    return {"agent": FILE_SYSTEM, "params": (("device", device), *params.items())}


@pytest.mark.parametrize(
    ("resource", "uuid", "is_read_only", "kind", "words"),
    [
        (mount(), "1111", False, "", ""),
        (mount(), "2222", False, "faults", "not the same disk as on a; its UUID is 2222, not 1111"),
        (mount(), "1111", True, "faults", "/dev/sdx is read-only, but writable on a"),
        (mount(), "", True, "unchecked", "no readable UUID"),
        (mount("LABEL=data"), "2222", False, "faults", "LABEL=data is not the same disk"),
        (mount("-U 1111"), "1111", True, "faults", "read-only"),
        ({"params": (("path", "/dev/disk/by-path/a:1"),)}, "2222", False, "faults", "same disk"),
        (mount(options="noatime,ro"), "1111", True, "", ""),
        (mount(options="errors=remount-ro"), "1111", True, "faults", "read-only"),
        (mount("/dev/drbd0"), "", True, "", ""),
        (mount("filer:/export", fstype="nfs"), "2222", True, "", ""),
        (mount("tmpfs", fstype="tmpfs"), "2222", True, "", ""),
        (mount() | {"storage": ("volumes",)}, "", True, "", ""),
        (mount() | {"is_clone": True}, "2222", False, "", ""),
        (mount() | {"skipped": ("machine",)}, "2222", False, "", ""),
        (mount() | {"providers": ("san",)}, "1111", True, "unchecked", "unless san changes that"),
    ],
)
def test_disk_of_a_standby(node, resource, uuid, is_read_only, kind, words):
    remarks = node.compare(lambda: node.disk(uuid, is_read_only=is_read_only), **resource)
    assert [*remarks] == [kind] * bool(kind) and words in remarks.get(kind, "")


def test_hanging_disk_is_late_and_no_fault(node, monkeypatch):
    def hang() -> None:
        monkeypatch.setattr(local_facts, "TIMEOUT_MS", 50)
        node.program("blkid", "#!/bin/sh\nexec sleep 60")

    assert [*node.compare(hang, **mount())] == ["late"]


@pytest.mark.parametrize(
    ("first_line", "missing"),
    [
        ("#!/bin/sh -e", ""),
        ("#! /usr/bin/env sh", ""),
        ("#!/usr/bin/env PATH=/opt ruby9", ""),
        ("#!/srv/data/venv/bin/python", ""),
        ("\x7fELF", ""),
        ("#!/usr/bin/ruby9", "/usr/bin/ruby9"),
        ("#!/usr/bin/env -S ruby9 -w", "ruby9"),
        ("#!/bin/sh\r", "/bin/sh\\r"),
    ],
)
def test_interpreter_of_a_standby(node, first_line, missing):
    node.program("app", "#!/bin/sh\n")
    app = node.place / "app"
    resource = {"params": (("binfile", str(app)),), "mounts": ("/srv/data",)}
    remarks = node.compare(lambda: node.program("app", f"{first_line}\n"), **resource)
    why = f"{app} needs the interpreter {missing}, which is not installed"
    assert remarks == ({"faults": why} if missing else {})


def test_program_of_a_unit_needs_its_interpreter(node):
    node.program("app", "#!/bin/sh\n")
    start = f"ExecStart={{ path={node.place}/app ; argv[]=app ; ignore_errors=no }}"
    node.program("systemctl", f"#!/bin/sh\necho 'LoadState=loaded\n{start}'")
    remarks = node.compare(lambda: node.program("app", "#!/no/sh\n"), ("systemd", "", "app"))
    assert "needs the interpreter /no/sh" in remarks["faults"]


def test_program_without_its_x_bit_is_a_fault_without_an_excuse(node):
    node.program("app", "#!/bin/sh\n")
    app = node.place / "app"
    node.agent(f"test -x {app} || exit 5")
    resource = {"params": (("binfile", str(app)),), "mounts": ("/srv/data",)}
    remarks = node.compare(lambda: app.chmod(0o644), **resource)
    assert remarks == {"faults": f"{app} is not executable, unlike on a"}


@pytest.mark.parametrize(
    ("parameter", "more", "kinds"),
    [
        ("config", {}, ["unchecked"]),
        ("cmdline_options", {}, ["unchecked"]),
        ("logfile", {}, []),
        ("directory", {"agent": FILE_SYSTEM, "skipped": ("machine",)}, []),
        ("binfile", {"skipped": ("files",)}, []),
    ],
)
def test_mode_of_a_file_that_is_not_run_is_no_fault(node, parameter, more, kinds):
    node.program("file", "")
    params = ((parameter, str(node.place / "file")),)
    remarks = node.compare(lambda: (node.place / "file").chmod(0o600), params=params, **more)
    assert [*remarks] == kinds


def site(node: Node) -> dict:
    node.program("www/index.html", "")
    node.place.chmod(0o755)
    return {"agent": NGINX, "params": (("configfile", str(node.place / "nginx.conf")),)}


@pytest.mark.parametrize("name", ["www", "www/index.html", "."])
def test_closed_document_root_is_unverified(node, name):
    path = node.place / name
    remarks = node.compare(lambda: path.chmod(0o700), **site(node))
    assert [*remarks] == ["unchecked"]
    assert (
        remarks["unchecked"].startswith(f"{path} has the owner") and "700" in remarks["unchecked"]
    )


def test_mount_point_of_a_shared_document_root_is_not_compared(node):
    root = node.place / "www"
    assert node.compare(lambda: root.chmod(0o700), mounts=(str(root),), **site(node)) == {}


@pytest.mark.parametrize("name", ["", "other"])
def test_owners_are_compared_by_name(node, monkeypatch, name):
    owner = pwd.getpwuid(os.getuid())
    stat = Path.stat

    def renumber() -> None:
        def other_id(path, **options):
            status = stat(path, **options)
            is_root = path == node.place / "www"
            return os.stat_result((*status[:4], 4711, *status[5:])) if is_root else status

        entry = pwd.struct_passwd((name or owner.pw_name, *owner[1:]))
        find = pwd.getpwuid
        monkeypatch.setattr(Path, "stat", other_id)
        monkeypatch.setattr(pwd, "getpwuid", lambda id: entry if id == 4711 else find(id))

    assert [*node.compare(renumber, **site(node))] == ["unchecked"] * bool(name)


def test_changed_mode_of_the_document_root_ends_the_tested_rating(node):
    resource = site(node)
    has_run = Activity(probed=frozenset(), runs={"web": ServiceRun(1, resource["params"], 100)})
    assert node.report(activity=has_run, **resource)["tested"]
    node.program("www/new.html", "")
    assert node.report(activity=has_run, **resource)["tested"]
    (node.place / "www").chmod(0o700)
    assert not node.report(activity=has_run, **resource)["tested"]


@pytest.mark.parametrize("more", [{}, {"providers": ("sync",)}])
def test_missing_index_page_is_unverified(node, more):
    page = node.place / "www/index.html"
    remarks = node.compare(page.unlink, **site(node), **more)
    assert remarks == {"unchecked": f"{page} does not exist, unlike on a"}


def test_missing_file_in_a_parameter_is_unverified(node):
    node.program("users", "")
    file = node.place / "users"
    remarks = node.compare(file.unlink, params=(("userlist", str(file)),))
    assert remarks == {"unchecked": f"{file} does not exist, unlike on a"}


@pytest.mark.parametrize("is_linked", [False, True])
def test_page_on_shared_storage_is_not_missed(node, is_linked):
    resource = site(node)
    page = node.place / "www/index.html"
    if is_linked:
        node.program("shared/index.html", "")
        page.unlink()
        page.symlink_to(node.place / "shared/index.html")
    shared = page.resolve()
    assert node.compare(shared.unlink, mounts=(str(shared.parent),), **resource) == {}


@pytest.mark.parametrize(("name", "path"), [("control", "/run/app/x"), ("password", "/Zm9vYmFy")])
def test_runtime_file_or_secret_is_not_reported_as_missing(node, name, path):
    node.passed = CheckCache()
    assert not node.report(AGENT_A, STOPPED, params=((name, path),)).get("used")
