"""A standby whose configuration differs from the active node's is named, and no equal one is."""

import hashlib
import json
import os

import pytest

from pcsx.daemon.io import config_digests
from pcsx.readiness import rounds
from pcsx.readiness.decoding import decode_start_report
from pcsx.readiness.machine import config_sources
from pcsx.readiness.reports import collect_remarks
from pcsx.readiness.round_model import Activity
from tests.daemon.io.service_setup_support import NGINX, WebServer

APP = ("ocf", "pcsx", "app")
RUNNING = Activity(frozenset(["web"]), running=frozenset(["web"]))
STOPPED = Activity(probed=frozenset())  # not probed, so that no port is tried


class Node(WebServer):
    """One machine that plays the active node n2, and after a change the standby n1."""

    def publish(self, activity=STOPPED, **resource) -> dict:
        report = self.report(activity=activity, **resource)
        return decode_start_report(json.loads(json.dumps(report)))

    def warnings_after(self, files: dict[str, str], **resource) -> list[str]:
        active = self.publish(RUNNING, **resource)
        for name, text in files.items():
            self.program(name, text)
        remarks = collect_remarks({"n1": self.publish(**resource), "n2": active})
        texts = [remark.text for remark in remarks if remark.kind == "risks"]
        return [text.replace(f"{self.place}/", "") for text in texts]

    def directory(self, ignored: str = "") -> dict:
        """Return a resource for which the user has added the directory etc."""
        meta = {"pcsx-compare-files": f"{self.place}/etc/", "pcsx-ignore-files": ignored}
        return {"meta": tuple(meta.items())}


@pytest.fixture
def node(tmp_path, monkeypatch) -> Node:
    """A node whose files cannot follow their service, as if they were from packages."""
    monkeypatch.setattr(config_sources, "can_be_copied", lambda _path: False)
    node = Node(tmp_path)
    node.agent("exit 0")
    node.program("etc/main.conf", "port=1\n")
    return node


def test_file_that_follows_its_service_is_left_to_the_file_service(tmp_path):
    node = Node(tmp_path)
    node.agent("exit 0")
    node.program("etc/main.conf", "port=1\n")

    assert node.warnings_after({"etc/main.conf": "port=2\n"}, **node.directory()) == []


def test_changed_environment_file_is_named_with_its_nodes_and_the_remedy(node):
    node.program("shop.env", "PASSWORD=old\n")
    params = (("command", "/bin/sleep 1"), ("env_file", f"{node.place}/shop.env"))

    assert node.warnings_after({"shop.env": "PASSWORD=new\n"}, agent=APP, params=params) == [
        "web on n1: shop.env is not the same as on n2. Install the same version on all nodes, "
        "or accept the difference with "
        "pcsx resource meta web pcsx-ignore-files=shop.env"
    ]


@pytest.mark.parametrize("name", ["web.service", "web.service.d/new.conf", "env", "serve"])
def test_each_file_of_a_unit_is_compared(node, name):
    for file in ("web.service", "web.service.d/limits.conf", "env", "serve"):
        node.program(file, "old")
    properties = f"""LoadState=loaded
FragmentPath={node.place}/web.service
DropInPaths={node.place}/web.service.d/limits.conf /run/systemd/system/web.service.d/pcsx.conf
EnvironmentFiles={node.place}/env (ignore_errors=no)
ExecStart={{ path={node.place}/serve ; argv[]=serve ; ignore_errors=no }}"""
    node.program("systemctl", f"#!/bin/sh\necho '{properties}'")
    unit = ("systemd", "", "web")

    (warning,) = node.warnings_after({name: "new"}, agent=unit)

    assert warning.startswith(f"web on n1: {name} is not the same as on n2")
    sources = node.publish(agent=unit)["configs"]["web"]["sources"]
    assert "/etc/web.d" in sources and "/run/systemd/system/web.service.d" not in sources


def test_new_site_of_a_known_server_is_a_difference(node):
    params = (("configfile", str(node.place / "nginx.conf")),)
    (warning,) = node.warnings_after({"sites/blog": "listen 82;"}, agent=NGINX, params=params)
    assert "sites/blog is not the same" in warning


@pytest.mark.parametrize(
    ("name", "text", "is_difference"),
    [
        ("main.conf", "port=2\n", True),
        ("main.conf", "", True),
        ("main.conf", "#include more\nport=1\n", True),
        ("conf.d/new", "a", True),
        ("main.conf", "# written on n1\n\nport=1", False),
        ("main.conf.dpkg-old", "a", False),
        ("server.log", "a", False),
        ("server.pid", "1", False),
        ("plugin", "\x7fELF for another architecture", False),
        ("store", "SQLite format 3\0", False),
        pytest.param("dump", "a" * (config_digests.FILE_BYTES_MAX + 1), False, id="large"),
    ],
)
def test_only_configuration_in_a_directory_is_compared(node, name, text, is_difference):
    warnings = node.warnings_after({f"etc/{name}": text}, **node.directory())
    assert bool(warnings) == is_difference


def test_pipe_and_circular_link_are_skipped(node):
    os.mkfifo(node.place / "etc/pipe")
    (node.place / "etc/loop").symlink_to(node.place / "etc")
    assert node.warnings_after({}, **node.directory()) == []
    assert not node.publish(**node.directory())["unchecked"]


def test_accepted_difference_is_no_warning_and_stays_in_the_advice(node):
    resource = node.directory(ignored="*/local")
    assert node.warnings_after({"etc/local/id": "n1"}, **resource) == []

    (warning,) = node.warnings_after({"etc/main.conf": "port=2"}, **resource)
    assert warning.endswith("pcsx-ignore-files='*/local,etc/main.conf'")


@pytest.mark.parametrize("exemption", ["is_clone", "skipped", "mounts"])
def test_clone_skipped_check_and_shared_storage_are_not_compared(node, exemption):
    values = {"is_clone": True, "skipped": ("files",), "mounts": (f"{node.place}/etc/shared",)}
    resource = node.directory() | {exemption: values[exemption]}
    assert node.warnings_after({"etc/shared/file": "a"}, **resource) == []


def test_report_has_neither_content_nor_an_unkeyed_hash(node):
    params = (("config", f"{node.place}/etc/main.conf"),)
    first = node.publish(params=params)
    node.config_key = b"another key" * 3
    second = node.publish(params=params)

    assert "port=1" not in str(first)
    assert hashlib.sha256(b"port=1\n").hexdigest()[:8] not in str(first)
    assert first["configs"]["web"]["sources"] != second["configs"]["web"]["sources"]

    # During a key rotation, different digests mean nothing.
    (remark,) = collect_remarks({"n1": first, "n2": second})
    assert remark.kind == "unchecked"


@pytest.mark.parametrize("limit", ["SOURCES_MAX", "ENTRIES_MAX", "BYTES_MAX"])
def test_configuration_beyond_a_limit_is_unverified(node, monkeypatch, limit):
    monkeypatch.setattr(config_digests, limit, 0)
    assert "etc was not compared" in node.publish(**node.directory())["unchecked"]["web"]


def test_full_report_names_only_the_directory(node, monkeypatch):
    monkeypatch.setattr(rounds, "_LISTED_FILES_MAX", 1)
    (warning,) = node.warnings_after({"etc/second": "a"}, **node.directory())
    assert warning.startswith("web on n1: etc is not the same")


def test_file_that_a_command_names_is_compared(node, monkeypatch):
    monkeypatch.setattr(config_sources, "_TEMPORARY_DIRECTORIES", ())
    params = (("command", "/bin/sleep --config etc/main.conf"), ("directory", str(node.place)))
    (warning,) = node.warnings_after({"etc/main.conf": "port=2"}, agent=APP, params=params)
    assert "etc/main.conf is not the same" in warning
