"""The first screen is short, and each command is in one list or is an alias."""

import click

from pcsx import cli
from pcsx.shell.core.overview import FIRST, first_screen, further_groups
from tests.shell.support import Shell, shell

__all__ = ["shell"]

ALIASES = {
    "client": "host",
    "confirm": "config keep",
    "explain": "help CODE",
    "host": "cluster node",
    "pcsd": "status",
    "qdevice": "quorum witness",
    "ra": "agent",
    "site": "ticket",
}
"""Accepted but unlisted commands, older or from other tools, and their present names."""


def test_each_command_is_listed_once_or_is_an_alias():
    listed = [
        word for groups in (FIRST, further_groups()) for group in groups.values() for word in group
    ]
    assert sorted([*listed, *ALIASES]) == cli.root.list_commands(click.Context(cli.root))


def test_the_first_screen_is_short(shell: Shell):
    lines = list(first_screen())
    assert sum(len(group) for group in FIRST.values()) <= 18
    assert len(lines) <= 37
    assert max(map(len, lines)) <= 90
    assert shell.bare().out == shell.bare("--help").out == "\n".join(lines) + "\n"


def test_first_screen_lists_the_steps_to_a_first_service_in_order():
    steps = ["install-unit --now", "cluster setup", "cluster accept", "recipe app"]
    assert sorted(steps, key="\n".join(first_screen()).index) == steps


def test_help_explains_commands_codes_and_lists_everything(shell: Shell):
    assert "Usage: pcsx resource delete ID" in shell.bare("help", "resource", "delete").out
    assert "order-loop:" in shell.bare("help", "order-loop").out
    whole = shell.bare("help", "--all").out
    assert all(f"\n  {word} " in whole for group in further_groups().values() for word in group)
    assert "--dry-run" in whole


def test_keeping_a_change_is_not_confirming_a_fencing(shell: Shell, monkeypatch):
    monkeypatch.setattr("pcsx.shell.core.run.Run.is_live", True)
    for words in ("confirm n2", "config keep n2"):
        ran = shell(words)
        assert ran.status == 1
        assert "pcsx stonith confirm n2" in ran.err
