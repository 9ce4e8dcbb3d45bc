"""Recorded fencings, as `stonith_admin` and `crm_mon` print them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Any, Final

from pcsx.tools.markup import element

Case = Mapping[str, Any]
_DOING: Final = {"off": "turning off", "on": "turning on", "reboot": "reboot"}
_ENDS: Final = {"done": "success", "failed": "failed", "pending": "pending"}


def events(cases: Sequence[Case], *, whole: bool) -> list[Case]:
    """Return the fencings that were carried out, the newest first; unless *whole*, one a kind."""
    found = [case for case in reversed(cases) if case["verdict"] != "void"]
    kinds: dict[tuple[object, ...], Case] = {}
    for case in found:
        kinds.setdefault(tuple(case[key] for key in ("target", "action", "verdict")), case)
    return found if whole else list(kinds.values())


def event_status(case: Case) -> str:
    """Return `success`, `failed` or `pending`."""
    return _ENDS.get(case["verdict"], "failed")


def event_text(case: Case, *, whole: bool) -> str:
    """Return a fencing as a line; if not *whole*, it stands for earlier ones of its kind."""
    status = event_status(case)
    word = "successful" if status == "success" else status
    text = f"{_DOING.get(case['action'], case['action'])} of {case['target']} {word}: "
    if case["delegate"] and status == "success":
        text += f"delegate={case['delegate']}, "
    text += f"client={case['origin']}, origin={case['delegate'] or case['origin']}"
    if status != "pending":
        text += f", {'completed' if whole else f'last-{word}'}='{ended_at(case)}'"
    return text


def event_xml(case: Case) -> list[str]:
    """Return a fencing as an XML element."""
    status = event_status(case)
    values = {
        "action": case["action"], "target": case["target"], "client": case["origin"],
        "origin": case["delegate"] or case["origin"], "status": status,
    }  # fmt: skip
    if status == "pending":
        return element("fence_event", values | {"extended-status": "pending"})
    more = {"delegate": case["delegate"] or None, "completed": ended_at(case)}
    return element("fence_event", values | more)


def ended_at(case: Case) -> str:
    """Return the time at which a fencing ended."""
    return f"{datetime.fromtimestamp(case['ended_s'], UTC):%Y-%m-%d %H:%M:%SZ}"
