"""The alert agents that ship with pcsx: their paths and options, and the validation of both."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from lxml import etree

from pcsx.errors import Finding

PREFIX: Final = "pcsx:"
WEBHOOK: Final = "pcsx:webhook"
OPTIONS: Final[Mapping[str, Mapping[str, tuple[str, ...]]]] = {
    "pcsx:mail": {
        "to": (), "from": (), "server": (), "tls": ("starttls", "tls", "none"), "ca_file": (),
        "user": (), "password": (), "password_file": (), "sendmail": (),
    },
    WEBHOOK: {
        "secret_url": (), "url_file": (), "format": ("json", "slack", "teams"), "token": (),
        "ca_file": (),
    },
}  # fmt: skip
"""The options of each agent, with their allowed values (empty if any value is allowed)."""
_URL_HINT: Final = "The URL is a secret. Set it with the secret_url option."


def check_bundled_alerts(elements: Iterable[etree._Element]) -> Iterator[Finding]:
    """Yield an error for each fault in the alerts among *elements* that use a bundled agent."""
    for alert in elements:
        if alert.tag == "alert" and alert.get("path", "").startswith(PREFIX):
            id = alert.get("id", "")
            for text, hint in _find_errors(alert):
                yield Finding.error("bundled-alert", id, f"Alert {id}: {text}", hint=hint)


def _find_errors(alert: etree._Element) -> Iterator[tuple[str, str]]:
    path = alert.get("path", "")
    if path not in OPTIONS:
        yield f"the agent {path} does not exist", f"pcsx has {' and '.join(OPTIONS)}."
        return
    known = OPTIONS[path]
    for pair in alert.iterfind(".//instance_attributes/nvpair"):
        name = pair.get("name", "")
        value = pair.get("value", "")
        if name and name not in known:
            hint = _URL_HINT if name == "url" else f"Options: {', '.join(known)}."
            yield f"{path} has no option {name}", hint
        elif name and known[name] and value not in known[name]:
            yield f"{name}={value} is invalid", f"Values: {', '.join(known[name])}."
        elif name == "secret_url" and not value.startswith(("https://", "http://", "*")):
            yield "secret_url must begin with https:// or http://", ""
    if path != WEBHOOK:
        return

    for recipient in alert.iterfind("recipient"):
        if "://" in recipient.get("value", ""):
            yield "a recipient's value is used as its name, and is visible to all users", _URL_HINT
