"""Load the CIB and the time for `pcsx why`: from now, from a file, or from a past transition."""

from dataclasses import replace
from datetime import UTC, datetime

from pcsx.cib.document import Cib
from pcsx.cib.evaluate import integer_of, moment_of
from pcsx.common.lean import dataclass
from pcsx.errors import Usage
from pcsx.pe.transition import Transition
from pcsx.pe.transition_json import decode_transition
lazy from pcsx.protocol import Transitions
lazy from pcsx.shell.core.run import Run


@dataclass(frozen=True, slots=True)
class StoredTransition:
    """A stored decision of the scheduler: its input, its time and its result.

    The transition is None if the scheduler failed, or if there is a `why_unreadable`.
    """

    number: int
    cib: Cib
    wall: datetime
    outcome: str
    transition: Transition | None = None
    why_unreadable: str = ""


def past_decision(run: Run, number: int) -> StoredTransition:
    """Return decision *number* from the local daemon; raises `Failed`."""
    run.live_only("transitions are available only from a running daemon")
    answer = run.source.call(Transitions(number, reads_json=True))
    cib = Cib.from_bytes(answer["cib"].encode())
    past = StoredTransition(number, cib, datetime.fromisoformat(answer["wall"]), answer["outcome"])

    if not answer["result"]:
        return past
    try:
        return replace(past, transition=decode_transition(answer["result"]))
    except ValueError as error:
        return replace(past, why_unreadable=str(error))


def past(run: Run, number: int) -> tuple[Cib, datetime]:
    """Return the input of decision *number* and its time."""
    decision = past_decision(run, number)
    return decision.cib, decision.wall


def moment_of_file(run: Run, at: str | None) -> datetime:
    """Return the time to use: *at* if given, or else the time recorded in the file, or else now."""
    real = datetime.now().astimezone()
    if at:
        moment = moment_of(at, real.tzinfo, real)
        if moment is None:
            raise Usage(f"'{at}' is not a valid ISO 8601 time")
        return moment
    recorded = integer_of(run.cib().tree.get("execution-date"))
    return real if recorded is None else datetime.fromtimestamp(recorded, UTC)
