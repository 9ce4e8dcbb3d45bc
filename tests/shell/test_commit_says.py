"""A commit in crm's language prints the same findings as `configure verify`."""

from pathlib import Path

import pytest

from tests.shell.support import Shell, shell

__all__ = ["shell"]


@pytest.mark.parametrize("command", ["configure load update", "config load", "apply"])
@pytest.mark.parametrize(
    ("text", "message", "refused"),
    [
        ("primitive a ocf:test:Service params pth=/a", "pth", True),
        ("primitive a ocf:test:Service", "path", True),
        ("primitive a ocf:test:Servic", "not installed", True),
        ("primitive a ocf:test:Service params path=/a op start timeout=1s", "timeout=1s", False),
    ],
)
def test_what_agents_say(
    shell: Shell, tmp_path: Path, command: str, text: str, message: str, refused: bool
):
    file = tmp_path / "x.crm"
    file.write_text(f"{text}\n")
    ran = shell(f"{command} {file}")
    assert message in ran.err
    assert ran.status == int(refused)
    assert ("a" in shell.ids("primitive")) is not refused
    if refused:
        assert shell(f"{command} {file} --force").status == 0
        assert shell.ids("primitive") == ["a"]


def test_parameters_of_a_template_and_of_shared_sets_count(shell: Shell):
    shell.must(
        "configure rsc_template t ocf:test:Service params path=/t",
        "configure primitive a @t",
        "configure primitive b ocf:test:Service params $id=s path=/b",
        "configure primitive c ocf:test:Service params $id-ref=s",
    )


def test_force_holds_for_one_commit(shell: Shell, tmp_path: Path):
    script = tmp_path / "s"
    wrong = "primitive {} ocf:test:Service params pth=/a path=/{}\n"
    lines = f"configure\n{wrong.format('a', 'a')}commit force\n{wrong.format('b', 'b')}commit\n"
    script.write_text(lines)
    assert shell(f"shell {script}").status != 0
    assert shell.ids("primitive") == ["a"]


def test_force_of_the_program_stays(shell: Shell, tmp_path: Path):
    script = tmp_path / "s"
    wrong = "primitive {} ocf:test:Service params pth=/a path=/{}\n"
    script.write_text(
        f"configure\n{wrong.format('a', 'a')}commit\n{wrong.format('b', 'b')}commit\n"
    )
    assert shell.bare("--force", "-f", str(shell.path), "shell", str(script)).status == 0
    assert shell.ids("primitive") == ["a", "b"]


@pytest.mark.parametrize("command", ["configure load update", "config load", "apply"])
def test_a_resource_does_not_get_an_agent_that_is_not_installed(
    shell: Shell, tmp_path: Path, command: str
):
    shell.must("configure primitive a ocf:test:Newer")
    (tmp_path / "x.crm").write_text("primitive a ocf:test:Newr\n")
    ran = shell(f"{command} {tmp_path / 'x.crm'}")
    assert ran.status == 1 and "Did you mean: ocf:test:Newer?" in ran.err
    assert shell.at("a")["type"] == "Newer"
    shell.must(f"{command} {tmp_path / 'x.crm'} --force")
    assert shell.at("a")["type"] == "Newr"
