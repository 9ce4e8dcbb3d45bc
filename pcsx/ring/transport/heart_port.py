"""The inputs (events) and outputs (effects) of the heart, the daemon's heartbeat process.

The state machine `Heart` (`heart.py`) consumes the events and returns the effects, and
`daemon/io/heart.py` performs the I/O. The brain, the daemon's main process, is reached through the
frames in `frames.py`.
"""

from pcsx.common.fencing_hardware import WatchdogSearch
from pcsx.common.lean import dataclass
from pcsx.common.lease_model import StoredDeadline
from pcsx.ring.cipher_suites import CipherSuite
from pcsx.ring.config import Address
from pcsx.ring.port import Note
from pcsx.ring.transport.frames import Boot, ToBrain, ToHeart
from pcsx.values import Tick

# --- events ---------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Datagram:
    """A datagram arrived on *link* from *source*. It is not authenticated."""

    link: int
    source: Address
    data: bytes


@dataclass(frozen=True, slots=True)
class FromBrain:
    """Frames from the brain, in order. Small messages in one batch share packets."""

    frames: tuple[ToHeart, ...]


@dataclass(frozen=True, slots=True)
class Pressure:
    """The percentage of time for which local processes waited for CPU or memory (PSI)."""

    percent: int


@dataclass(frozen=True, slots=True)
class WatchdogArmed:
    """The result of `ArmWatchdog`: the watchdog's timeout, or 0 if there is no watchdog."""

    timeout_ms: int
    is_discovered: bool = False
    driver: str = ""
    has_failed: bool = False
    """Whether there is a device, but it could not be armed."""


@dataclass(frozen=True, slots=True)
class WatchdogPetted:
    """The result of `PetWatchdog`. *error* is empty if the driver has accepted the feed."""

    error: str = ""


type HeartEvent = Datagram | FromBrain | Pressure | Tick | WatchdogArmed | WatchdogPetted


# --- effects --------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class SendDatagram:
    """Send *data* from this node's *link* to *address*. It is lost if the socket is full."""

    link: int
    address: Address
    data: bytes


@dataclass(frozen=True, slots=True)
class ReportToBrain:
    """Send *frame* to the brain without blocking."""

    frame: ToBrain


@dataclass(frozen=True, slots=True)
class Bind:
    """Listen on *addresses*, one for each link, and nowhere else."""

    addresses: tuple[Address, ...]


@dataclass(frozen=True, slots=True)
class DeathNotice:
    """What the supervisor needs to notify one peer if this daemon crashes."""

    addresses: tuple[Address, ...]
    session: int
    key: bytes
    suite: CipherSuite = CipherSuite.DEFAULT


@dataclass(frozen=True, slots=True)
class StoreDeathNotices:
    """Replace the supervisor's death notices with *notices*, for the incarnation *boot*."""

    boot: Boot
    notices: tuple[DeathNotice, ...]


@dataclass(frozen=True, slots=True)
class PetWatchdog:
    """Pet the watchdog, without waiting for it. The result is `WatchdogPetted`."""


@dataclass(frozen=True, slots=True)
class ArmWatchdog:
    """Open the watchdog, which must be petted from then on. The result is `WatchdogArmed`."""

    search: WatchdogSearch = WatchdogSearch.NONE
    timeout_s: int = 0
    """The cluster's timeout, or 0. One in `pcsx.toml` overrides it."""


@dataclass(frozen=True, slots=True)
class DisarmWatchdog:
    """Close the watchdog without a reset, after any call to it that is still in progress."""


@dataclass(frozen=True, slots=True)
class ResetWithoutWatchdog:
    """Reset this machine at once, because its watchdog should have fired by now."""


@dataclass(frozen=True, slots=True)
class StoreDeadline:
    """Give the kernel's filters the end of this node's lease, before any later effect."""

    deadline: StoredDeadline


type HeartEffect = (
    SendDatagram
    | ReportToBrain
    | Bind
    | StoreDeathNotices
    | ArmWatchdog
    | PetWatchdog
    | DisarmWatchdog
    | ResetWithoutWatchdog
    | StoreDeadline
    | Note
)
