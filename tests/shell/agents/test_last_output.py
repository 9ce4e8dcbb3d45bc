"""The last line of a failed unit comes from its program."""

from unittest.mock import Mock

from pcsx.shell.agents.last_output import last_message, last_output_lines

JOURNAL = (
    "2027-01-02T10:00:00+0000 n1 systemd[1]: Started shop.service.",
    "2027-01-02T10:00:01+0000 n1 shop[71]: error: cannot reach the database",
    "2027-01-02T10:00:01+0000 n1 systemd[1]: shop.service: Failed with result 'exit-code'.",
    "-- Boot 5d1f --",
)


def test_last_message_skips_the_service_manager():
    assert last_message(JOURNAL) == "error: cannot reach the database"
    assert last_message(JOURNAL[2:]) == ""


def test_last_output_is_shown_only_for_a_unit_that_is_down(monkeypatch):
    monkeypatch.setattr("pcsx.shell.agents.last_output.read_journal", lambda *_: {"lines": JOURNAL})
    failure = Mock(rsc=Mock(base_id="shop", active=[], agent=("systemd", "", "shop")))
    failure.node.name = "n1"
    work = Mock(failures=[failure], by_base_id={})
    assert last_output_lines(Mock(), work, ["shop"]) == [
        "Last output of shop on n1: error: cannot reach the database"
    ]
    work.by_base_id = {"shop": [Mock(active=["n2"], failed=False)]}
    assert last_output_lines(Mock(), work, ["shop"]) == []
