"""Format the fencing history the way `stonith_admin` and `crm_mon` print it."""

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Final

from pcsx.common.status_model import FencingCase
from pcsx.tools.markup import element

_ACTION_WORDS: Final = {"off": "turning off", "on": "turning on", "reboot": "reboot"}
_STATUS_BY_VERDICT: Final = {"done": "success", "failed": "failed", "pending": "pending"}


def events(cases: Sequence[FencingCase], *, whole: bool) -> list[FencingCase]:
    """Return the fencing actions that were attempted, newest first.

    Unless *whole* is true, return only the newest for each target, action and result.
    """
    executed = [
        case
        for case in reversed(cases)
        if case["verdict"] != "void" and not case.get("is_lease_wait")
    ]
    newest: dict[tuple[str, str, str], FencingCase] = {}
    for case in executed:
        newest.setdefault((case["target"], case["action"], case["verdict"]), case)
    return executed if whole else list(newest.values())


def event_status(case: FencingCase) -> str:
    """Return `success`, `failed` or `pending`."""
    return _STATUS_BY_VERDICT.get(case["verdict"], "failed")


def event_text(case: FencingCase, *, whole: bool) -> str:
    """Format a fencing action as a line: from the *whole* history, or as the last of its kind."""
    status = event_status(case)
    word = "successful" if status == "success" else status
    text = f"{_ACTION_WORDS.get(case['action'], case['action'])} of {case['target']} {word}: "
    if case["delegate"] and status == "success":
        text += f"delegate={case['delegate']}, "
    text += f"client={case['origin']}, origin={case['delegate'] or case['origin']}"
    if status != "pending":
        text += f", {'completed' if whole else f'last-{word}'}='{ended_at(case)}'"
    return text


def event_xml(case: FencingCase) -> list[str]:
    """Return a fencing action as an XML element."""
    status = event_status(case)
    values = {
        "action": case["action"],
        "target": case["target"],
        "client": case["origin"],
        "origin": case["delegate"] or case["origin"],
        "status": status,
    }
    if status == "pending":
        return element("fence_event", values | {"extended-status": "pending"})
    completion = {"delegate": case["delegate"] or None, "completed": ended_at(case)}
    return element("fence_event", values | completion)


def ended_at(case: FencingCase) -> str:
    """Return the time at which a fencing action finished."""
    return f"{datetime.fromtimestamp(case['ended_s'], UTC):%Y-%m-%d %H:%M:%SZ}"
