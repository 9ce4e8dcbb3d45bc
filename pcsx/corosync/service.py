"""The interface of the emulated Corosync services (cfg, cmap, cpg, quorum and votequorum).

A service does no I/O. It returns effects, which `bridge.py` carries out.
"""

from abc import ABC, abstractmethod
from collections.abc import Sequence

from pcsx.common.lean import dataclass
from pcsx.corosync.processes import ProcessEffect


@dataclass(frozen=True, slots=True)
class SendResponse:
    """Send *message* as the response to the request of *connection*."""

    connection: int
    message: bytes


@dataclass(frozen=True, slots=True)
class SendEvent:
    """Send *message* to *connection* as an event."""

    connection: int
    message: bytes


@dataclass(frozen=True, slots=True)
class CallDaemon:
    """Request a change from the daemon: `expected-votes`, `votes`, `stop` or `leave`."""

    action: str
    value: int = 0
    node: str = ""


type ServiceEffect = SendResponse | SendEvent | CallDaemon | ProcessEffect


class CorosyncService(ABC):
    """One of Corosync's services, as a state machine."""

    def opened(self, connection: int, pid: int) -> list[ServiceEffect]:
        """Accept a new connection of the process *pid*."""
        return []

    @abstractmethod
    def request(self, connection: int, message: bytes) -> Sequence[ServiceEffect]:
        """Handle a request; raises `MalformedRequest` if it is too short."""

    @abstractmethod
    def closed(self, connection: int) -> list[ServiceEffect]:
        """Handle a closed connection."""
