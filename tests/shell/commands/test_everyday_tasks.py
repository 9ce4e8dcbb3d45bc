"""Help, hints and output for tasks that newcomers try first."""

import sys
from datetime import UTC, datetime
from pathlib import Path

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.edit import moves
from tests.patching import patch_with_importers
from tests.shell.support import Shell


@pytest.mark.parametrize(
    ("command", "text"),
    [
        ("constraint location", "pcsx resource meta web resource-stickiness="),
        ("constraint location", "or: pcsx constraint location [RESOURCE prefers|avoids NODE"),
        ("constraint order", "or: pcsx constraint order [[ACTION] RESOURCE then"),
        ("resource op", "pcsx resource update web op start timeout="),
        ("acl", "usermod -aG pcsx"),
        ("acl user create", "pcsx group"),
    ],
)
def test_help_leads_to_the_whole_task(shell: Shell, command: str, text: str):
    assert text in " ".join(shell(f"{command} --help").out.split())


@pytest.mark.parametrize("command", ["config convert", "cluster config show --corosync_conf"])
def test_empty_file_is_refused(shell: Shell, tmp_path: Path, command: str):
    path = tmp_path / "empty"
    path.write_text("\n")
    ran = shell.bare(*command.split(), str(path))
    assert ran.status == 1 and str(path) in ran.err and not ran.out


def test_demo_reports_a_missing_web_library_before_it_starts(shell: Shell, monkeypatch):
    monkeypatch.setitem(sys.modules, "aiohttp", None)
    patch_with_importers(monkeypatch, "pcsx.shell.demo.play.DemoRun", None)
    ran = shell.bare("demo", "--web")
    assert ran.status == 1 and "requires the Python package aiohttp" in ran.err


def test_removing_the_last_meta_attribute_shows_no_empty_clause(shell: Shell):
    shell("resource create web ocf:test:Service path=/x meta priority=1")
    lines = shell("resource meta web priority= --dry-run").out.splitlines()
    assert [line.split() for line in lines if "meta" in line] == [["-", "meta", "priority=1", "\\"]]


def test_only_lasting_constraints_count_as_left_behind(shell: Shell):
    for id in ("a", "b", "c", "d", "e"):
        shell(f"resource create {id} ocf:test:Newer")
    cib = moves.prefer(Cib.from_bytes(shell.path.read_bytes()), "a", "n1")
    cib = moves.ban(cib, "b", "n1", until="2030-01-02 00:00:00Z")
    cib = moves.ban(cib, "c", "n1", until="2029-01-01 00:00:00Z")
    cib = moves.ban(moves.prefer(cib, "d", "n1", temporary=True), "e", "n1", temporary=True)
    assert moves.held_resources(cib, datetime(2030, 1, 1, tzinfo=UTC)) == ["a", "b"]
