"""What the last release's manual offers to programs is still there: commands, options and codes.

The file beside this one lists it. `python -m tests.released` prints the list of this version, which
replaces it at the next release.
"""

from pathlib import Path

import click
import pytest

from pcsx import cli
from tests.released.offer import client_calls, codes, errors, options_of

FILES = sorted(Path(__file__).parent.glob("*.txt"))


def offered(file: Path, kind: str) -> list[list[str]]:
    lines = [line.split(" ") for line in file.read_text("utf-8").splitlines()]
    return [words for first, *words in lines if first == kind]


@pytest.mark.parametrize("file", FILES, ids=lambda file: file.stem)
def test_commands_and_their_options_stay(file: Path):
    for words in offered(file, "command"):
        path = [word for word in words if not word.startswith("-")]
        command: click.Command | None = cli.root
        for word in path:
            assert isinstance(command, click.Group), path
            command = command.get_command(click.Context(command), word)
        assert command is not None, f"unknown command {' '.join(path)}"
        missing = {word for word in words if word.startswith("-")} - options_of(command)
        assert not missing, f"{' '.join(path)} lacks {missing}"


@pytest.mark.parametrize("file", FILES, ids=lambda file: file.stem)
def test_error_codes_and_exit_statuses_stay(file: Path):
    assert {code for (code,) in offered(file, "code")} <= set(codes())
    assert {tuple(words) for words in offered(file, "error")} <= set(errors())


@pytest.mark.parametrize("file", FILES, ids=lambda file: file.stem)
def test_programs_that_use_the_client_run_on(file: Path):
    now = dict(client_calls())
    for name, *parameters in offered(file, "client"):
        assert name in now, f"pcsx.client lacks {name}"
        assert now[name][: len(parameters)] == tuple(parameters), name
        assert all(each.endswith("?") for each in now[name][len(parameters) :]), name
