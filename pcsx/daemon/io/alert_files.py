"""Checks in advance that the programs and files that alerts need exist on this node."""

import os
from collections.abc import Iterable, Iterator
from typing import Final

from pcsx.cib.alerting.alerts import AlertRecipient
from pcsx.cib.alerting.bundled_alerts import WEBHOOK

SENDMAIL: Final = "/usr/sbin/sendmail"
"""The default of `alert_agent.py`. Importing it from there would load smtplib into the daemon."""
_OVERRIDING_OPTION: Final = {"url_file": "secret_url", "password_file": "password"}
"""The options that name a file, each with the option that takes precedence over it."""


def find_missing_alert_files(recipients: Iterable[AlertRecipient]) -> dict[str, str]:
    """Return the first missing file of each alert that has one, as a sentence."""
    missing: dict[str, str] = {}
    for recipient in recipients:
        for text in _missing_files(recipient):
            missing.setdefault(recipient.id, text)
    return missing


def _missing_files(recipient: AlertRecipient) -> Iterator[str]:
    # The messages omit the paths, because every user who can read the status sees them.
    options = dict(recipient.params)
    if not recipient.is_bundled:
        if not _is_program(recipient.path):
            yield "its program is missing or not executable"
        return
    uses_sendmail = recipient.path != WEBHOOK and "server" not in options
    if uses_sendmail:
        if not _is_program(options.get("sendmail", SENDMAIL)):
            yield "sendmail is missing or not executable"
        return
    for name in (*_OVERRIDING_OPTION, "ca_file"):
        is_used = name in options and _OVERRIDING_OPTION.get(name) not in options
        if is_used and not os.access(options[name], os.R_OK):
            yield f"the file specified by {name} cannot be read"


def _is_program(path: str) -> bool:
    """Return whether *path* can be run. A bare name is searched for only when the alert is sent."""
    return "/" not in path or (os.path.isfile(path) and os.access(path, os.X_OK))
