"""The interface of whatever moves an address: a command, an OCF agent or a provider's API."""

from abc import ABC, abstractmethod
from typing import Final, NamedTuple

QUERY_LIMIT_S: Final = 15
"""The time limit of `Mover.locate` and `Mover.prove`."""
MOVE_LIMIT_S: Final = 600
RELEASE_LIMIT_S: Final = 5


class MoverError(Exception):
    """A request has failed. The text is shown to the administrator."""


class MoverUnavailable(MoverError):
    """There is no answer for now, as from an API that is down or throttled."""


class MoverRefused(MoverError):
    """The answer is no, as for an expired token. It will stay so until someone fixes it."""


class Unprovable(MoverError):
    """Nothing is known to be wrong, but only a real move could prove the credentials."""


class AddressLocation(NamedTuple):
    """Whether an address points to this node. *holder* describes where else, if that is known."""

    is_here: bool
    holder: str = ""


class Mover(ABC):
    """Moves one address. Each method may raise a `MoverError`, and is interrupted at its limit."""

    address: str
    """What messages call the address, such as `192.0.2.9`."""
    look_interval_s: float = 0
    """The least time between two calls of `locate` while all is well, to spare a rate limit."""
    settings_digest = ""
    """Changes with the settings that restart nothing, such as a token. That ends any back-off."""
    move_warning = ""
    """What `move` has to report although it has succeeded."""

    @abstractmethod
    def locate(self) -> AddressLocation:
        """Return where the address points."""

    @abstractmethod
    def move(self) -> None:
        """Point the address at this node, wherever it is, and wait until that has finished."""

    @abstractmethod
    def prove(self) -> None:
        """Check that this node could move the address, without moving it."""

    def release(self) -> None:  # noqa: B027
        """Clean up this node at a stop. Failures are ignored, and secrets may be missing."""
