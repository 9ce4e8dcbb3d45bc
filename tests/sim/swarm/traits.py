"""The three kinds of *trait* that a scenario combines: features, lasting faults and events."""

from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass, field
from typing import Final

from tests.sim.swarm.scenario import FaultValue
lazy from tests.sim.cluster_faults import Scene

Alternatives = tuple[str, ...]

FOUR_OR_MORE: Final = ("4-nodes", "5-nodes", "7-nodes")
THREE_OR_MORE: Final = ("3-nodes", *FOUR_OR_MORE)
TWO_OR_MORE: Final = ("2-nodes", *THREE_OR_MORE)
DEVICE: Final = ("fence-device",)
FENCING: Final = (*DEVICE, "sbd", "watchdog-fencing")
SILENCING: Final = (*FENCING, "leases-only")
"""With these, the services of a node whose daemon does not work are ended or silenced."""
REMOTE_OR_GUEST: Final = ("remote", "guest")
REQUIRED: Final = (("1-node", *TWO_OR_MORE), (*SILENCING, "no-fencing"))
"""Every scenario has one trait of each of these."""


@dataclass(frozen=True)
class Trait:
    """Something that a seed can enable. `needs` and `excludes` are the promises' conditions."""

    name: str
    _: KW_ONLY
    share: float = 1.0
    """The probability of a feature or lasting fault; the relative weight of an event."""
    needs: tuple[Alternatives, ...] = ()
    """The scenario must have one trait of each of these."""
    excludes: tuple[str, ...] = ()
    allows_only: tuple[str, ...] = ()
    group: str = ""
    """Traits of one group exclude each other."""
    evidence: str = ""
    """It counts as having occurred only if this is in `Cluster.observed`."""
    needs_cleanup: bool = False
    """It can leave failures behind that only `resource cleanup` clears."""
    needs_power_on: bool = False
    """It can leave a machine off that only a person powers on."""
    recovery_ms: int = 0
    """How much longer than usual the services may take to recover."""

    def rejects(self, other: Trait) -> bool:
        """Return whether this trait rules out the different trait *other*."""
        if self.allows_only and other.name not in self.allows_only:
            return True
        return other.name in self.excludes or (bool(self.group) and self.group == other.group)


@dataclass(frozen=True, kw_only=True)
class Feature(Trait):
    """A part of the cluster's configuration or workload."""

    arguments: dict[str, object] = field(default_factory=dict)
    """Arguments of `Cluster`."""
    properties: dict[str, str] = field(default_factory=dict)
    resources: str = ""
    constraints: str = ""
    meta: dict[str, dict[str, str]] = field(default_factory=dict)
    """Meta attributes, by resource."""
    rewrite: Callable[[str], str] | None = None
    """Changes the XML of the resources."""
    before_boot: Callable[[Scene], object] | None = None
    set_up: Callable[[Scene], object] | None = None
    """Runs on the idle cluster, before any fault."""
    before_step: Callable[[Scene, int], object] | None = None
    after_step: Callable[[Scene, int], object] | None = None


@dataclass(frozen=True, kw_only=True)
class LastingFault(Trait):
    """The field of `Faults` with this name."""

    values: tuple[FaultValue, ...]


@dataclass(frozen=True)
class Event(Trait):
    """A fault or a command. `act` may return False to report that it had no effect."""

    act: Callable[[Scene], bool | None]
    _: KW_ONLY
    undo: Callable[[Scene], bool | None] | None = None
    reaches_remotes: bool = False
    """Whether its target may be a remote node or a guest node."""
