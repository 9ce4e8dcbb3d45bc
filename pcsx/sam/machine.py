"""The decisions of `pcsx sam`, modelled on Corosync's Simple Availability Manager (SAM).

`Sam` is a state machine that stops a program when it is unhealthy, and restarts it if requested.
Signals, time and quorum changes come in as events. Each start is a numbered instance, and data that
an instance stores is passed to the next one.
"""

from enum import StrEnum
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.values import Now, Tick

KILL_DELAY_MS: Final = 5_000
"""Time from SIGTERM to SIGKILL, in ms."""
RESTART_DELAY_MS: Final = 1_000
"""Time from the end of an instance to the start of the next, in ms."""
DATA_MAX: Final = 64 << 10


class SamState(StrEnum):
    """The state of the program, as published in the daemon's key-value store."""

    REGISTERED = "registered"
    WAITING = "waiting for quorum"
    STARTED = "started"
    STOPPING = "stopping"
    FAILED = "failed"
    OVER = "over"


@dataclass(frozen=True, slots=True)
class Policy:
    """The requested behaviour: *restart* after a failure; run only with *quorum*; health checks.

    *health_ms* is the longest time allowed between health reports; 0 disables the check.
    """

    restart: bool = False
    quorum: bool = False
    health_ms: int = 0
    kill_delay_ms: int = KILL_DELAY_MS


# --- events ---------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class SamQuorumChanged:
    """This node has gained or lost quorum."""

    quorate: bool


@dataclass(frozen=True, slots=True)
class Healthy:
    """The instance reports that it is healthy."""


@dataclass(frozen=True, slots=True)
class DataSaved:
    """The instance stores *data* for the next one."""

    data: bytes


@dataclass(frozen=True, slots=True)
class InstanceExited:
    """The instance has exited with *status*."""

    status: int


@dataclass(frozen=True, slots=True)
class Stop:
    """The user has asked to stop the program."""


type SamEvent = SamQuorumChanged | Healthy | DataSaved | InstanceExited | Stop | Tick


# --- effects --------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class StartInstance:
    """Start the program with the number *instance*; *data* was stored by the previous one."""

    instance: int
    data: bytes


@dataclass(frozen=True, slots=True)
class Signal:
    """Send SIGTERM to the instance or, if *force* is true, SIGKILL."""

    force: bool


@dataclass(frozen=True, slots=True)
class PublishState:
    """Publish the new *state* in the store; *reason* explains it to the user."""

    state: SamState
    reason: str = ""


@dataclass(frozen=True, slots=True)
class SamExited:
    """No further instance will start; *status* is the last one's exit status."""

    status: int


type SamEffect = StartInstance | Signal | PublishState | SamExited


class Sam:
    """The state machine for one program: call `start` first, then `step`."""

    def __init__(self, policy: Policy, *, quorate: bool = True) -> None:
        self.policy = policy
        self.state = SamState.REGISTERED
        self.instance = 0
        self.data = b""
        self._quorate = quorate
        self._deadline_ms: int | None = None
        """The next deadline, in ms.

        It is for the next health report if the program is running, for SIGKILL if it is stopping,
        and for the restart if it has failed.
        """
        self._status = 0
        self._is_last_instance = False
        """Whether the program must not be restarted."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when the next `Tick` is due."""
        return self._deadline_ms

    def start(self, now: Now) -> list[SamEffect]:
        """Start the program, or wait for quorum first if the policy requires it."""
        return [PublishState(SamState.REGISTERED), *self._start_instance(now)]

    def step(self, event: SamEvent, now: Now) -> list[SamEffect]:
        """Handle *event*; return the effects."""
        match event:
            case SamQuorumChanged(quorate):
                self._quorate = quorate
                if self.state is SamState.WAITING and quorate:
                    return self._start_instance(now)
                if self.state is SamState.STARTED and self.policy.quorum and not quorate:
                    return self._terminate("quorum was lost", now)
            case Healthy():
                if self.state is SamState.STARTED and self.policy.health_ms:
                    self._deadline_ms = now.ms + self.policy.health_ms
            case DataSaved(data):
                self.data = data[:DATA_MAX]
            case InstanceExited(status):
                return self._handle_exit(status, now)
            case Stop():
                return self._stop(now)
            case Tick():
                return self._tick(now)
        return []

    def _start_instance(self, now: Now) -> list[SamEffect]:
        if self.policy.quorum and not self._quorate:
            self.state = SamState.WAITING
            self._deadline_ms = None
            return [PublishState(SamState.WAITING)]
        self.instance += 1
        self.state = SamState.STARTED
        self._deadline_ms = now.ms + self.policy.health_ms if self.policy.health_ms else None
        return [StartInstance(self.instance, self.data), PublishState(SamState.STARTED)]

    def _terminate(self, reason: str, now: Now) -> list[SamEffect]:
        self.state = SamState.STOPPING
        self._deadline_ms = now.ms + self.policy.kill_delay_ms
        return [Signal(False), PublishState(SamState.STOPPING, reason)]

    def _tick(self, now: Now) -> list[SamEffect]:
        if self._deadline_ms is None or now.ms < self._deadline_ms:
            return []
        self._deadline_ms = None
        match self.state:
            case SamState.STARTED:
                return self._terminate("it missed its health check deadline", now)
            case SamState.STOPPING:
                return [Signal(True)]
            case SamState.FAILED:
                return self._start_instance(now)
            case _:
                return []

    def _handle_exit(self, status: int, now: Now) -> list[SamEffect]:
        stopped_by_us = self.state is SamState.STOPPING
        self._status = status
        has_succeeded = status == 0 and not stopped_by_us
        if self._is_last_instance or has_succeeded or not self.policy.restart:
            self.state = SamState.OVER
            self._deadline_ms = None
            return [
                PublishState(SamState.OVER),
                SamExited(status if not stopped_by_us or self._is_last_instance else 1),
            ]
        self.state = SamState.FAILED
        self._deadline_ms = now.ms + RESTART_DELAY_MS
        return [PublishState(SamState.FAILED, f"instance {self.instance} exited with {status}")]

    def _stop(self, now: Now) -> list[SamEffect]:
        self._is_last_instance = True
        match self.state:
            case SamState.STARTED:
                return self._terminate("asked to stop", now)
            case SamState.STOPPING | SamState.OVER:
                return []
            case _:
                self.state = SamState.OVER
                self._deadline_ms = None
                return [PublishState(SamState.OVER), SamExited(self._status)]
