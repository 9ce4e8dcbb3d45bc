"""A new command with new options needs only the file that ARCHITECTURE.md shows."""

import re
import sys
from pathlib import Path

import pytest

from pcsx.shell.commands import resource
from pcsx.shell.core.words import CommandGroup
from tests.shell.support import Shell, shell

__all__ = ["shell"]


@pytest.fixture(autouse=True)
def new_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    page = (Path(__file__).parents[3] / "ARCHITECTURE.md").read_text()
    (tmp_path / "pin.py").write_text(re.search(r"(?s)```python\n(.*?)```", page)[1])
    level = CommandGroup("resource", "", default="status")
    level.add_package(resource.__name__)
    monkeypatch.setattr(resource, "__path__", [*resource.__path__, str(tmp_path)])
    monkeypatch.setattr(resource, "command", level)
    yield
    sys.modules.pop(f"{resource.__name__}.pin", None)


@pytest.mark.parametrize(
    ("words", "score"),
    [("a", "INFINITY"), ("a --soft", "100"), ("--score 7 a", "7"), ("a --score=8", "8")],
)
def test_new_command_gets_its_options(shell: Shell, words: str, score: str):
    shell.must("resource create a ocf:test:Stateful")
    shell.must(f"resource pin {words}")
    assert shell.cib.tree.xpath("//nvpair[@name='resource-stickiness']/@value") == [score]


def test_new_command_has_help(shell: Shell):
    assert "--score N" in shell("resource pin --help").out
    assert re.search(r"\bpin\b", shell("resource --help").out)
    assert "--soft" in shell("resource pin a --sotf").err


def test_other_commands_do_not_know_the_new_option_or_load_its_file(shell: Shell):
    assert "--soft not recognized" in shell("resource create a --soft").err
    assert f"{resource.__name__}.pin" not in sys.modules
