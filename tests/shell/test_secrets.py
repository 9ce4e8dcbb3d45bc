"""Values of secrets are neither printed nor recorded, whichever way they came in."""

import json
from pathlib import Path

import pytest

from pcsx.shell.prompt.app import SecretFreeHistory
from tests.shell.support import AGENTS, Shell, shell

__all__ = ["shell"]

NAMES = ("password", "db_password", "api_key", "auth_token", "client_secret")


@pytest.mark.parametrize("name", NAMES)
@pytest.mark.parametrize(
    "line",
    [
        "resource create x ocf:test:Service path=/x {}=hunter2 --force",
        "configure primitive x ocf:test:Service params path=/x {}=hunter2 --force",
    ],
)
def test_a_secret_is_hidden_everywhere(shell: Shell, name: str, line: str):
    seen = [shell(f"{line.format(name)} --dry-run"), shell(f"{line.format(name)} --dry-run --json")]
    shell.must(line.format(name))
    seen += [shell(words) for words in ("history", "history 0.2", "diff", "history --json")]
    shell.must(f"resource update x {name}=hunter22 --force")
    seen += [shell("diff"), shell("diff --json"), shell("undo --dry-run")]
    for ran in seen:
        assert ran.out and "hunter2" not in ran.out + ran.err
    assert "hunter22" in shell.path.read_text()


def test_a_parameter_that_its_agent_calls_private(shell: Shell, tmp_path: Path):
    agents = json.loads((tmp_path / "agents.json").read_text())
    agents["ocf:test:Service"]["parameters"]["pin"] = {"type": "string", "private": "1"}
    (tmp_path / "agents.json").write_text(json.dumps(agents))
    shell.must("resource create x ocf:test:Service path=/x pin=hunter2")
    assert "hunter2" not in shell("diff").out + shell("history").out
    assert AGENTS


def test_a_set_password_is_not_on_record(shell: Shell):
    shell.must("resource create x ocf:test:Service path=/x password=old --force")
    shell.must("configure set x.password hunter2 --force")
    assert "hunter2" not in shell("history").out + shell("history --json").out
    journals = (shell.path.parent / "state" / "files").glob("*.journal")
    commands = [json.loads(line)["command"] for path in journals for line in path.open()]
    assert commands and not any("hunter2" in command for command in commands)


def test_a_line_that_is_refused(shell: Shell):
    ran = shell("configure primitive x ocf:test:Service params password=hunter2 nonsense")
    assert "hunter2" not in ran.err + ran.out


def test_the_prompt_keeps_no_line_with_a_secret(tmp_path: Path):
    history = SecretFreeHistory(str(tmp_path / "history"))
    for line in (
        "primitive x Dummy params api_key=hunter2",
        "set x.password hunter2 --force",
        "resource update x db_pass=hunter2",
        "show x",
    ):
        history.store_string(line)
    text = (tmp_path / "history").read_text()
    assert "show x" in text and "hunter2" not in text


def test_an_id_that_does_not_tell_that_its_option_is_secret(shell: Shell):
    shell.must("resource create x ocf:test:Service path=/x password=old --force")
    shell.path.write_text(shell.path.read_text().replace("x-instance_attributes-password", "p1"))
    shell.must("configure set x.password hunter2 --force")
    assert "hunter2" not in shell("history --json").out + shell("history").out


def test_a_secret_with_blanks_is_not_on_record(shell: Shell):
    shell.must("resource create x ocf:test:Service path=/x password=old --force")
    assert shell("resource update x --force", "password=a hunter2").status == 0
    assert shell.at("x-instance_attributes-password")["value"] == "a hunter2"
    journals = (shell.path.parent / "state" / "files").glob("*.journal")
    assert "hunter2" not in "".join(
        json.loads(row)["command"] for p in journals for row in p.open()
    )
    assert "hunter2" not in shell("history").out + shell("history --json").out
