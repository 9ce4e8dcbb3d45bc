"""What an adapter is told about the instance that it observes."""

from collections.abc import Mapping
from enum import StrEnum
from typing import NamedTuple


class OtherPrimaries(StrEnum):
    """What the cluster knows about the other promoted instances, if there can be several."""

    UNMANAGED = "unmanaged"
    """It would not confirm the end of one, because fencing is off or the service is unmanaged."""
    WATCHED = "watched"
    GONE = "gone"
    """There was exactly one since this instance last served, and it is fenced or demoted."""


class ObservedInstance(NamedTuple):
    """An active instance of a resource, with the *params* that its agent gets."""

    params: Mapping[str, str]
    is_promoted: bool
    """The role that the cluster expects. `serves` must be false if the service has another."""
    timeout_s: float
    """How long to wait for the service. The adapter is killed a little later."""
    peers: OtherPrimaries = OtherPrimaries.UNMANAGED
