"""An alert with a bundled agent is checked when it is made, and its URL is a secret."""

import pytest

from tests.shell.support import Shell, shell

__all__ = ["shell"]


@pytest.mark.parametrize(
    ("words", "refusal"),
    [
        ("path=pcsx:sms", "pcsx:mail and pcsx:webhook"),
        ("path=pcsx:mail options host=mx", "has no option host"),
        ("path=pcsx:webhook options format=xml", "json, slack, teams"),
        ("path=pcsx:webhook options url=https://chat/hush", "the secret_url option"),
        ("path=pcsx:webhook options secret_url=chat/hush", "must begin with https://"),
    ],
)
def test_a_wrong_alert_is_refused_with_the_fix(shell: Shell, words: str, refusal: str):
    ran = shell(f"alert create {words}")
    assert ran.status == 1 and refusal in ran.err and "hush" not in ran.err


def test_the_url_is_taken_only_where_it_stays_hidden(shell: Shell):
    shell.must("alert create path=pcsx:webhook id=chat options secret_url=https://chat/hush?a=b")
    assert "the secret_url option" in shell("alert recipient add chat value=https://chat/hush").err
    history = shell("history").out + shell("history last").out
    assert "alert create" in history and "hush" not in history
