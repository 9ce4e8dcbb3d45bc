"""What the DC is waiting for, and when the status reports that as a problem."""

from collections.abc import Iterable, Iterator
from typing import Final

from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import Problem, new_problem
from pcsx.common.status_model import DcWait, Status
from pcsx.status.expected_resources import stopped_resources
from pcsx.text.listing import listed

OUTAGE_S: Final = 30
"""A service that is down while an operation takes this long is more than about to start."""


def plain_wait(text: str) -> DcWait:
    """Return a wait that has no timeout, and is therefore reported at once."""
    return {"kind": "other", "text": text, "late": True}


def fencing_wait(text: str) -> DcWait:
    """Return the wait for the next attempt to fence a node."""
    return {"kind": "fencing", "text": text, "late": True}


def operation_wait(text: str, took_s: int, timeout_s: int) -> DcWait:
    """Return the wait for an operation, which is late once it has used half of its timeout."""
    return {"kind": "operation", "text": text, "late": 2 * took_s >= timeout_s, "seconds": took_s}


def describe_waits(waits: Iterable[DcWait]) -> str:
    """Return *waits* as one text."""
    return "; ".join(wait["text"] for wait in waits)


def wait_problems(status: Status) -> Iterator[Problem]:
    """Report all waits as one problem, if any of them is late or a service is down meanwhile."""
    waits = status["waits"]
    text = describe_waits(waits).removesuffix(".")
    text = f"{text[:1].upper()}{text[1:]}."
    is_long = any(wait.get("seconds", 0) >= OUTAGE_S for wait in waits)
    if is_long and not status["drilling"] and (names := stopped_resources(status)):
        text += f" Not running: {listed(names)}."
        yield new_problem(kinds.DOWN_WHILE_WAITING, text, resources=names)
        return
    is_fencing = any(wait["kind"] == "fencing" for wait in waits)
    # A drill's moves can take long, and the drill itself reports one that is too slow.
    if any(wait["late"] for wait in waits) and (is_fencing or not status["drilling"]):
        kind = kinds.FENCING_RETRY if is_fencing else kinds.WAITING
        yield new_problem(kind, text)
