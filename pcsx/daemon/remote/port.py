"""The effects that connections to remote nodes and containers return, and their callback types."""

from collections.abc import Callable, Iterator
from typing import Any

from pcsx.agents.types import Exit
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect
from pcsx.daemon.executor.own_stops import StopDeadline
from pcsx.daemon.state.messages import ViewMessage
from pcsx.values import Now


@dataclass(frozen=True, slots=True)
class ConnectionEnded:
    """The operation that the executor started as *child* ended with *exit*."""

    child: int
    exit: Exit


@dataclass(frozen=True, slots=True)
class Report:
    """Send *message* to all members, in total order."""

    message: ViewMessage


@dataclass(frozen=True, slots=True)
class ConnectionFailed:
    """The connection or container *resource*, which ran here, has failed."""

    resource: str


ConnectionEffect = Effect | ConnectionEnded | Report | ConnectionFailed
type ConnectionEventHandler = Callable[[Any, Now], list[ConnectionEffect]]
type Numbers = Callable[[ConnectionEventHandler], Iterator[int]]
"""Yields stream and child ids, whose events are passed to the given callback."""

type DeadlineSource = Callable[[int, Now], list[StopDeadline]]
"""Returns by when the resources on the remote node with this id must stop."""
