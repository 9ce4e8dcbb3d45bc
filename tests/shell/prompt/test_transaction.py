"""On the level `configure`, a command joins the working copy, only reads, or asks first."""

import click
import pytest

from pcsx import cli
from pcsx.change.intent import Intent
from pcsx.shell.core.tree import Tree
from pcsx.shell.prompt.interpreter import Interpreter
from tests.change.support import LiveShell, live

__all__ = ["live"]


@pytest.fixture
def prompt(live: LiveShell) -> Interpreter:
    live.must("resource create web ocf:test:Newer")
    interpreter = Interpreter(Tree(cli.root), [])
    assert interpreter.do("configure\nprimitive cache ocf:test:Newer") == 0
    return interpreter


@pytest.mark.parametrize(
    "line",
    [
        "resource delete web",
        "/resource delete web",
        "resource stop web",
        "resource disable cache",
        "--force resource delete web",
        "--force configure delete web",
        "/property set batch-limit=3",
        "resource create db ocf:test:Newer",
        "constraint order cache then web",
        "resource group add site web cache",
    ],
)
def test_command_changes_nothing_before_the_commit(live: LiveShell, prompt: Interpreter, line: str):
    before = live.cib
    staged = prompt.level.session.document()
    assert prompt.do(line) == 0
    wanted = prompt.level.session.document()
    assert live.cib == before and wanted != staged
    assert prompt.do("commit") == 0
    assert live.cib.sections == wanted.sections


def test_undo_takes_back_a_staged_command(prompt: Interpreter):
    assert prompt.do("resource delete web\nundo") == 0
    assert prompt.level.session.workspace.find("web") and prompt.pending() == 1


def test_force_of_a_staged_command_covers_only_its_faults(live: LiveShell, prompt: Interpreter):
    assert prompt.do("resource meta web is-managed=maybe --force") == 0
    assert prompt.do("resource create odd ocf:test:Absent --force\ncommit") == 0
    assert prompt.do("primitive typo ocf:test:Absent\nresource meta web x=1 --force\ncommit") == 1
    assert live.ids("primitive") == ["web", "cache", "odd"]


def test_option_of_the_commit_is_refused(prompt: Interpreter):
    assert prompt.do("resource delete web --confirmed 5m") == 1
    assert prompt.pending() == 1


@pytest.mark.parametrize("answer", [None, False, True])
def test_command_that_acts_at_once_needs_consent(live: LiveShell, prompt: Interpreter, answer):
    before = live.cib
    prompt.ask = None if answer is None else lambda _: answer
    assert prompt.do("/node standby n1") == (0 if answer else 1)
    assert (live.cib != before) is bool(answer)
    assert "cache" not in live.ids("primitive")


@pytest.mark.parametrize("line", ["resource config cache", "history", "/node standby --help"])
def test_reading_command_does_not_ask(prompt: Interpreter, line: str):
    assert prompt.do(line) == 0


def test_vm_convert_declares_that_it_changes_the_cluster():
    assert (
        cli.root.get_command(click.Context(cli.root), "vm").commands["convert"].intent
        is Intent.NONE
    )
