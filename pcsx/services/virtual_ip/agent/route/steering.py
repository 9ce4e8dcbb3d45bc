"""Keep an address pointed at this node: one attempt, its outcome, and when the next is due."""

import contextlib
import signal
import time
from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

from pcsx.common.health import AgentHealth, Condition, HealthSeverity
from pcsx.services.virtual_ip.agent.route.mover import (
    MOVE_LIMIT_S,
    QUERY_LIMIT_S,
    AddressLocation,
    Mover,
    MoverError,
    MoverRefused,
    MoverUnavailable,
)

CONTESTED_S: Final = 600
"""An address that has to be taken back twice within this time is being moved by something else."""
_RETRY_S: Final = 2
_RETRY_MAX_S: Final = 30
_CONFIRMATION_DELAYS_S: Final = (0, 0.5, 1.5)
"""The pauses before the queries after a move, because an API may briefly return the old state."""


class RouteState(NamedTuple):
    """What this node knows since the resource has started. Times are on the monotonic clock."""

    text: str = "the address is being moved to this node"
    severity: HealthSeverity = "warning"
    is_confirmed: bool = False
    """Whether the address pointed here when that was last known."""
    has_arrived: bool = False
    """Whether it has pointed here at any time."""
    failures: int = 0
    """How many attempts in a row have failed."""
    attempted_s: float | None = None
    taken_back_s: float | None = None
    contested_s: float | None = None
    settings_digest: str = ""
    """That of the mover in the last attempt."""

    @property
    def health(self) -> AgentHealth:
        health = AgentHealth(self.text, self.severity)
        is_moving = not (self.has_arrived or self.failures)
        return health.having(Condition.MOVING_ADDRESS) if is_moving else health

    def is_due(self, look_interval_s: float, now_s: float, settings_digest: str = "") -> bool:
        """Return whether it is time for another attempt."""
        if self.attempted_s is None or settings_digest != self.settings_digest:
            return True

        interval_s = look_interval_s
        if self.failures:
            # Retries must not use up a rate limit that fencing may need.
            longest_s = max(look_interval_s, _RETRY_MAX_S)
            interval_s = min(_RETRY_S << min(self.failures, 10), longest_s)
        return now_s - self.attempted_s >= interval_s


class _Expired(BaseException):
    """Not an `Exception`, so that a mover's own retry loop cannot swallow it."""


@contextlib.contextmanager
def time_limit(seconds: float) -> Iterator[None]:
    """Interrupt the block with `MoverUnavailable` after that many *seconds*."""

    def expire(_number: int, _frame: object) -> None:
        raise _Expired

    previous = signal.signal(signal.SIGALRM, expire)
    signal.setitimer(signal.ITIMER_REAL, seconds)
    try:
        yield
    except _Expired:
        raise MoverUnavailable(f"no answer within {seconds:g} s") from None
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, previous)


def steer(
    mover: Mover,
    state: RouteState,
    find_objection: Callable[[], str],
    report: Callable[[RouteState], None],
) -> RouteState:
    """Query the address, move it here if necessary, and return the new state.

    *find_objection* returns why this node must not move it, or "". *report* gets the state during
    a move, which may take minutes.
    """
    state = state._replace(attempted_s=time.monotonic(), settings_digest=mover.settings_digest)
    address = mover.address

    try:
        location = _locate(mover)
    except MoverError as error:
        if state.is_confirmed:
            # Clients are probably still served, but a rejected token would fail the next move.
            severity: HealthSeverity = "critical" if isinstance(error, MoverRefused) else "warning"
            return _failed(state, f"cannot check where {address} points ({error})", severity)
        location = AddressLocation(is_here=False)  # the move may work although the query does not

    if location.is_here:
        return _confirmed(state, address)

    was_confirmed = state.is_confirmed
    state = state._replace(is_confirmed=False)
    if objection := find_objection():
        text = f"{_describe(address, location)}, and is left there because {objection}"
        return _failed(state, text)

    if was_confirmed:
        state = _count_take_back(state)
        text = f"{_describe(address, location)}, and is being moved back"
        report(state._replace(text=text, severity="critical"))

    try:
        with time_limit(MOVE_LIMIT_S):
            mover.move()
    except MoverError as error:
        return _failed(state, f"cannot move {address} to this node ({error})")

    state = _confirm_move(mover, state)
    if mover.move_warning and not state.severity:
        return state._replace(text=f"{state.text}, but {mover.move_warning}", severity="warning")
    return state


def _locate(mover: Mover) -> AddressLocation:
    with time_limit(QUERY_LIMIT_S):
        return mover.locate()


def _confirm_move(mover: Mover, state: RouteState) -> RouteState:
    for delay_s in _CONFIRMATION_DELAYS_S:
        time.sleep(delay_s)
        try:
            location = _locate(mover)
        except MoverError as error:
            return _failed(state, f"cannot confirm that {mover.address} has moved ({error})")
        if location.is_here:
            return _confirmed(state, mover.address)
    return _failed(state, f"{_describe(mover.address, location)}, although its move was accepted")


def _describe(address: str, location: AddressLocation) -> str:
    if location.holder:
        return f"{address} points to {location.holder}"
    return f"{address} does not point to this node"


def _is_recent(time_s: float | None) -> bool:
    return time_s is not None and time.monotonic() - time_s < CONTESTED_S


def _count_take_back(state: RouteState) -> RouteState:
    now_s = time.monotonic()
    contested_s = now_s if _is_recent(state.taken_back_s) else None
    return state._replace(taken_back_s=now_s, contested_s=contested_s)


def _confirmed(state: RouteState, address: str) -> RouteState:
    state = state._replace(is_confirmed=True, has_arrived=True, failures=0)
    if _is_recent(state.contested_s):
        text = f"{address} was taken back repeatedly; something else keeps moving it"
        return state._replace(text=text, severity="warning")

    note = ", and was recently taken back" if _is_recent(state.taken_back_s) else ""
    return state._replace(text=f"{address} points here{note}", severity="")


def _failed(state: RouteState, text: str, severity: HealthSeverity = "critical") -> RouteState:
    return state._replace(text=text, severity=severity, failures=state.failures + 1)
