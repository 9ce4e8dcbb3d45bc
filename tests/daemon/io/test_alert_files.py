"""A node reports the files that it would need to send an alert, and no others."""

import pytest

from pcsx.agents.bundled import alert_agent
from pcsx.cib.alerting.alerts import AlertRecipient
from pcsx.daemon.io.alert_files import SENDMAIL, find_missing_alert_files


@pytest.mark.parametrize(
    ("path", "options", "missing"),
    [
        ("/bin/sh", "url_file=/no/such", ""),
        ("/no/such", "", "program"),
        ("/etc/passwd", "", "program"),
        ("pcsx:webhook", "url_file=/etc/passwd", ""),
        ("pcsx:webhook", "url_file=/no/such", "url_file"),
        ("pcsx:webhook", "url_file=/no/such secret_url=x", ""),
        ("pcsx:webhook", "secret_url=x ca_file=/no/such", "ca_file"),
        ("pcsx:mail", "sendmail=/no/such", "sendmail"),
        ("pcsx:mail", "sendmail=/no/such server=x", ""),
        ("pcsx:mail", "server=x user=u password_file=/no/such", "password_file"),
    ],
)
def test_only_a_needed_file_is_reported_as_missing(path, options, missing):
    params = tuple(tuple(word.split("=")) for word in options.split())
    reason = find_missing_alert_files([AlertRecipient("ops", path, params=params)]).get("ops", "")
    assert missing in reason and bool(reason) == bool(missing)


def test_the_node_looks_for_the_sendmail_that_the_agent_runs():
    assert SENDMAIL == alert_agent.SENDMAIL
