"""The grouped help of the largest levels names what there is, in few words."""

import click
import pytest

from pcsx import cli
from pcsx.shell.core.levels import LEVELS


@pytest.mark.parametrize("name", LEVELS)
def test_listed_commands_exist(name: str):
    level = cli.root.get_command(click.Context(cli.root), name)
    assert isinstance(level, click.Group)
    for line in LEVELS[name].splitlines():
        assert len(line) < 72
        if line.startswith("  ") and line[2] != " ":
            assert line.split()[0] in level.commands, line
