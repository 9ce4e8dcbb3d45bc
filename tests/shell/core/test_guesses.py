"""Unknown commands lead to the right one, and help is complete."""

import re

import click
import pytest

from pcsx import cli
from pcsx.shell.core import guesses
from tests.shell.support import Shell, shell

__all__ = ["shell"]


@pytest.mark.parametrize(
    ("typed", "hint"),
    [
        ("plan", "pcsx apply FILE --dry-run"),
        ("help failback", "resource-stickiness=200? A resource does not fail back if its"),
        ("resource op update web start timeout=90s", "pcsx resource update ID op start"),
        ("failover", "pcsx resource move"),
        ("fence list", "pcsx stonith status"),
        ("fence history", "pcsx stonith history?"),
        ("list nodes", "pcsx status nodes"),
        ("status --follow", "pcsx logs ID --follow"),
        ("resource check add web --http /health", "pcsx resource check add ID http://HOST"),
        ("node add n4", "pcsx cluster node add"),
        ("node resume n1", "pcsx node unstandby n1?"),
        ("token create", "pcsx cluster token?"),
        ("resource logs web", "pcsx logs"),
        ("resource update web --ip 192.0.2.1", "as ip=VALUE"),
        ("resource create a --gruop g", "Did you mean: --group?"),
        ("resource create app myapp.service", "systemd:myapp.service"),
    ],
)
def test_common_guess_leads_to_the_command(shell: Shell, typed: str, hint: str):
    ran = shell(typed)
    assert ran.status == 1 and hint in ran.err


@pytest.mark.parametrize(
    ("typed", "command"), [("get nodes", "status nodes"), ("get services", "resource status")]
)
def test_synonym_runs_the_command(shell: Shell, typed: str, command: str):
    ran = shell(typed)
    assert ran.status == 0 and ran.out == shell(command).out


def test_describing_a_resource_leads_to_its_configuration(shell: Shell):
    shell("resource create web ocf:test:Service --force")
    assert "pcsx resource config web" in shell("resource describe web").err


@pytest.mark.parametrize(
    ("typed", "known"), [("pan", "panic"), ("unban", "ban"), ("move", "unmove")]
)
def test_hint_is_never_drastic_or_the_opposite(typed: str, known: str):
    assert guesses.hint_for_typo(typed, [known]) == ""


def find_command(words: list[str]) -> tuple[click.Command, list[str]]:
    command = cli.root
    while words and isinstance(command, click.Group):
        below = command.get_command(click.Context(command), words[0])
        if below is None:
            break
        command = below
        words = words[1:]
    return command, words


def test_each_hint_names_a_command():
    for line in guesses._GUESSES.strip().splitlines():
        for guess in line.partition(" = ")[0].split(", "):
            hint = guesses.hint_for_guess(guess.split())
            command, rest = find_command(re.search(r"pcsx (.*?)\?", hint)[1].split())
            assert not isinstance(command, click.Group) or rest in ([], ["--help"]), hint


@pytest.mark.parametrize("noun", ["node", "config", "status", "quorum", "resource check"])
def test_help_cuts_no_summary(shell: Shell, noun: str):
    listed = shell.bare(*noun.split(), "--help").out.partition("Commands:")[2]
    assert listed and not re.search(r"[a-z,;]\.\.\.$", listed, re.M)


def test_help_of_a_group_has_the_options_of_its_default_command(shell: Shell):
    assert "--watch" in shell.bare("status", "--help").out
