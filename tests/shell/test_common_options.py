"""The options of every command are taken by every command, and each accepted option is read."""

import gc
from pathlib import Path

import click
import pytest

from pcsx.shell.commands import sam, simulate
from pcsx.shell.core.words import take_common
from tests.shell.support import Shell, shell

__all__ = ["shell"]


@pytest.mark.parametrize("words", ["why a", "why a --json", "simulate -R --json", "simulate -s"])
def test_a_file_is_named_before_or_behind_the_command(shell: Shell, words: str):
    shell.must("resource create a ocf:test:Service path=/a")
    before = shell(words)
    file = ("-f", str(shell.path)) if "simulate" not in words else ("--shadow", "plan")
    shell.must("cib new plan")
    behind = shell.bare(*words.split(), *file)
    assert (behind.status, behind.out[:40]) == (before.status, before.out[:40])


@pytest.mark.parametrize(
    "words", ["demo --nodes 3", "sam -- touch made", "panic --file nowhere", "simulate -X -O made"]
)
def test_a_dry_run_starts_nothing(
    shell: Shell, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, words: str
):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("CIB_file", str(shell.path) if "simulate" in words else "")
    name, _, rest = words.partition(" ")
    ran = shell.bare(name, "--dry-run", *rest.split())
    assert ran.status == 0, ran.err
    assert "Would" in ran.out
    assert not (tmp_path / "made").exists()


@pytest.mark.parametrize("line", ["simulate", "simulate -u nowhere", "simulate -x /no/such/file"])
def test_simulate_leaves_the_garbage_collector_on(shell: Shell, line: str):
    frozen = gc.get_freeze_count()
    shell(line)
    assert gc.isenabled() and gc.get_freeze_count() <= frozen


def test_simulate_writes_its_result_back(shell: Shell):
    shell.must("resource create a ocf:test:Service path=/a", "node standby n1")
    before = shell.path.read_bytes()
    assert shell("simulate -X -u n1").status == 0
    assert shell.path.read_bytes() != before


def test_options_of_a_program_stay():
    words = ["--recovery", "restart", "--json", "worker", "--debug", "-f", "x"]
    given, rest = take_common(sam.command, words)
    assert given == {"json": True}
    assert rest == ["--recovery", "restart", "worker", "--debug", "-f", "x"]


def test_an_own_option_comes_first():
    assert isinstance(simulate.command, click.Command)
    given, rest = take_common(simulate.command, ["-f", "n1", "-c", "--force"])
    assert (given, rest) == ({"force": True}, ["-f", "n1", "-c"])
