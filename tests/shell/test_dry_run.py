"""A dry run changes nothing: no configuration, no file, no copy."""

import re
from pathlib import Path

import pytest

from tests.shell.support import Shell, shell

__all__ = ["shell"]


DONE = re.compile("Written|updated|upgraded|Tracing|Committed|now uses|does not use this note")
"""Words about what was done."""


def everything(directory: Path) -> dict[str, bytes]:
    """Return all files below *directory* but what is remembered of agents."""
    return {
        str(path): path.read_bytes()
        for path in directory.rglob("*")
        if path.is_file() and path.parent.name != "agents"
    }


@pytest.mark.parametrize(
    "line",
    [
        "cib new other",
        "cib use plan",
        "cib reset plan",
        "cib delete plan",
        "cib commit plan",
        "cib import {dir}/in.xml x",
        "config save {dir}/x.crm",
        "config save {dir}/x.xml",
        "config backup {dir}/x",
        "config graph {dir}/x.svg",
        "config load {dir}/in.crm",
        "configure save {dir}/x.crm",
        "configure load update {dir}/in.crm",
        "configure property batch-limit=7",
        "configure graph {dir}/x.dot",
        "apply {dir}/in.crm",
        "recipe run web id=shop ip=192.0.2.80",
        "undo",
        "report {dir}/r.tar.gz",
        "booth setup sites 192.0.2.1 192.0.2.2 192.0.2.3 --booth-conf={dir}/b --booth-key={dir}/k",
        "dr set-recovery-site a b --dr-conf={dir}/dr",
        "property set batch-limit=7",
        "node standby n1",
        "resource delete a",
        "configure delete a",
        "cluster cib-push --config {dir}/in.xml",
        "cluster cib-upgrade",
        "resource trace a",
        "simulate -X --save-output {dir}/x.xml",
        "stonith level add 1 n1 f --force",
    ],
)
def test_a_dry_run_changes_nothing(shell: Shell, tmp_path: Path, line: str):
    (tmp_path / "in.crm").write_text("property batch-limit=9\n")
    (tmp_path / "in.xml").write_bytes(shell.path.read_bytes())
    shell.must("resource create a ocf:test:Service path=/a", "cib new plan")
    shell.must("resource create b ocf:test:Service path=/b")
    before = everything(tmp_path)
    words = line.format(dir=tmp_path)
    for form in (f"{words} --dry-run", f"--dry-run {words}"):
        ran = shell(form)
        assert everything(tmp_path) == before
        assert ran.status in (0, 1)
        assert not DONE.search(ran.out + ran.err)


@pytest.mark.parametrize("line", ["witness revoke all --state-dir", "daemon --config"])
def test_a_dry_run_covers_commands_with_their_own_parser(shell: Shell, tmp_path: Path, line: str):
    ran = shell(f"--dry-run {line} {tmp_path}/missing")
    assert (ran.status, ran.err) == (0, "") and ran.out.startswith("Would run")
