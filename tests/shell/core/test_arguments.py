"""Missing and surplus arguments are named, as the usage line has them."""

import re

import pytest

from tests.shell.support import Shell, shell

__all__ = ["shell"]


@pytest.mark.parametrize(
    ("words", "text"),
    [
        ("resource create web", "missing argument AGENT: pcsx resource create ID AGENT"),
        ("resource create", "missing argument ID: pcsx resource create ID AGENT"),
        ("resource delete", "missing argument ID: pcsx resource delete ID"),
        ("resource unclone a b", "unexpected argument 'b': pcsx resource unclone ID"),
        ("cluster status now", "unexpected argument 'now': pcsx cluster status"),
        ("cluster status now=1", "unexpected argument 'now=1': pcsx cluster status"),
        ("constraint order a", "missing argument RESOURCE or 'then': "),
        ("acl permission add r read xpath", "missing argument"),
    ],
)
def test_a_wrong_number_of_arguments_is_explained(shell: Shell, words: str, text: str):
    ran = shell(words)
    assert ran.status == 1
    assert f"Error: {text}" in ran.err
    assert shell(f"{words} --json").json["error"]["code"] == "refused"


def test_rules_and_operations_have_any_number_of_words(shell: Shell):
    shell.must(
        "resource create a ocf:test:Service path=/a op monitor interval=9s start timeout=5s",
        "constraint location a rule score=5 site eq A and ( defined x or date gt 2030-01-01 )",
    )


@pytest.mark.parametrize(
    "words",
    [
        "lock run backup -- /bin/true --all",
        "cluster destroy web",
        "stonith level clear n1",
        "stonith level delete 1 n1 power",
        "stonith history n1",
        "resource trace web",
        "stonith sbd enable watchdog=/dev/watchdog",
    ],
)
def test_arguments_of_older_forms_are_accepted(shell: Shell, words: str):
    ran = shell(words)
    assert not re.search("(missing|unexpected) argument", ran.err), ran.err
