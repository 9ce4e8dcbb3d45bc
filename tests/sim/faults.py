"""The lasting faults of a run: error rates and delays of the network, disks and agents."""

from dataclasses import dataclass


@dataclass
class Faults:
    """Probabilities, or times in milliseconds. By default nothing goes wrong."""

    loss: float = 0.0
    burst: float = 0.0
    """The share of time in which a path is in a bad state, and loses nine of ten (Gilbert)."""
    delay_ms: tuple[int, int] = (0, 2)
    long_ms: int = 0
    """The extra delay of one packet in fifty, which reorders packets."""
    clog_ms: int = 0
    """About once a minute a path stalls for up to this long, and then delivers in a burst."""
    duplicate: float = 0.0
    corrupt: float = 0.0
    """The share of packets that arrive with a byte changed, or cut short."""
    sync_ms: tuple[int, int] = (1, 4)
    drift: float = 0.0
    """By how much the machines' clocks run faster or slower, at most."""
    wall_s: int = 0
    """By how much the machines' wall clocks are wrong, at most."""
    agent_ms: tuple[int, int] = (5, 60)
    agent_fails: float = 0.0
    """The share of starts, stops and monitors that fail without any effect."""
    agent_hangs: float = 0.0
    """The share of operations that hang without any effect."""
    migration_fails: float = 0.0
    """The share of live migrations that fail, each in one of `moves.FAILURES`."""
    migration_failures: tuple[str, ...] = ()
    """The ways in which they fail, if not in all."""
    early_arrivals: float = 0.5
    """The share of live migrations in which the service arrives long before the agent ends."""
    watchdog_call_ms: tuple[int, int] | None = None
    """How long it takes to arm, feed or disarm a watchdog."""
    watchdog_fires: float = 1.0
    """The part of its timeout after which a watchdog fires."""
    fence_ms: tuple[int, int] = (20, 200)
    fence_lingers_ms: int = 0
    """How long a fence agent keeps running after it has cut the power."""
    fence_fails: float = 0.0
    fence_hangs: float = 0.0
    fence_late_ms: tuple[int, int] | None = None
    """The fence device accepts a request and acts this much later, even if its caller is dead."""
    fence_unverified_ms: tuple[int, int] | None = None
    """The same, but the agent reports success as soon as the device has accepted the request."""
