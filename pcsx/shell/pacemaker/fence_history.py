"""Parse the history of Pacemaker's fencer, from stonith_admin or from a report's crm_mon output."""

import re
from collections.abc import Sequence
from datetime import datetime
from typing import Final, NamedTuple
from xml.etree import ElementTree

from pcsx.readiness.pacemaker.fencing import FenceFailure

_CONFIRMED_MANUALLY: Final = "a human"
"""The delegate of a fencing that an administrator has confirmed."""
_STATUS_TITLE: Final = re.compile(r"^[ *]*Current DC:", re.MULTILINE)
_ATTEMPT_LINE: Final = re.compile(r"^ *\* (?:reboot|off|turning off) of (\S+)( .*)$", re.MULTILINE)
"""The words between the node and "failed" differ between releases, and with --show-detail."""
_FAILURE_TIME: Final = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d")


class FenceEvent(NamedTuple):
    """A finished attempt to fence *target*."""

    at: datetime
    target: str
    text: str
    has_failed: bool
    is_manual: bool


def parse_history(xml: str) -> list[FenceEvent] | None:
    """Return the finished attempts in stonith_admin's *xml*, oldest first; None for other text."""
    try:
        root = ElementTree.fromstring(xml)
    except ElementTree.ParseError:
        return None

    events = []
    for element in root.iter("fence_event"):
        try:
            at = datetime.fromisoformat(re.sub(" (?=[-+])", "", element.get("completed", "")))
        except ValueError:  # an attempt that is still pending has no time
            continue
        if element.get("action") == "on":
            continue

        target = element.get("target", "")
        has_failed = element.get("status") != "success"
        client = element.get("client", "").partition(".")[0]
        outcome = "could not be fenced" if has_failed else "was fenced"
        request = f"{element.get('action')}, requested by {client} on {element.get('origin')}"
        text = f"{target} {outcome} ({request})"
        is_manual = element.get("delegate") == _CONFIRMED_MANUALLY
        events.append(FenceEvent(at.astimezone(), target, text, has_failed, is_manual))

    # The fencer lists the newest first, which orders the attempts of one second.
    events.reverse()
    return sorted(events, key=lambda event: event.at)


def find_failures(events: Sequence[FenceEvent]) -> list[FenceFailure]:
    """Return the last failure of each node in *events* that no device has fenced since."""
    failures: dict[str, FenceFailure] = {}
    for event in events:
        if event.has_failed:
            failures[event.target] = FenceFailure(event.target, f"{event.at:%Y-%m-%d %H:%M:%S}")
        # A confirmation ends the outage, but the device is as broken as before.
        elif not event.is_manual:
            failures.pop(event.target, None)
    return [*failures.values()]


def parse_status_failures(text: str) -> list[FenceFailure] | None:
    """Return the failed fencing in the output of crm_mon or pcs status; None for any other text."""
    if not _STATUS_TITLE.search(text):
        return None

    failures: dict[str, FenceFailure] = {}
    for target, details in _ATTEMPT_LINE.findall(text):
        is_fixed = "a later attempt" in details and _CONFIRMED_MANUALLY not in details
        if " failed" in details and not is_fixed:
            time = _FAILURE_TIME.search(details)
            failures.setdefault(target, FenceFailure(target, time[0] if time else ""))
    return [*failures.values()]
