"""The parameters that control which nodes can be synchronous standbys, or be promoted."""

import re
from typing import Final, NamedTuple

from pcsx.services.ocf.call import NOT_CONFIGURED, ActionFailed, get_parameter

from .rules import NO_NODES, Nodes

_LAG: Final = "maximum_lag_on_failover"
_LAG_FORMAT: Final = "([0-9]{1,18})(|kB|MB|GB|TB)"
_UNIT_BITS: Final = {"": 0, "kB": 10, "MB": 20, "GB": 30, "TB": 40}
_LAG_DEFAULT: Final = 1 << 20


class StandbyPolicy(NamedTuple):
    """The parameters `synchronous_count`, `nosync`, `nofailover` and `maximum_lag_on_failover`."""

    synchronous_count: int = 1
    nosync: Nodes = NO_NODES
    nofailover: Nodes = NO_NODES
    lag_max: int | None = _LAG_DEFAULT
    """In bytes; None if there is no limit."""


def read_policy() -> StandbyPolicy:
    """Return the configured policy. Invalid values get their defaults, so that no monitor fails."""
    nosync, nofailover = (
        frozenset(get_parameter(name).replace(",", " ").split())
        for name in ("nosync", "nofailover")
    )
    return StandbyPolicy(_read_count() or 1, nosync, nofailover, _read_lag())


def check_policy() -> None:
    """Raise `ActionFailed` if a parameter of the policy is invalid."""
    if _read_count() is None:
        raise ActionFailed("synchronous_count must be a number from 1 to 99", NOT_CONFIGURED)
    if not re.fullmatch(f"|unlimited|{_LAG_FORMAT}", get_parameter(_LAG)):
        raise ActionFailed(f"{_LAG} must be a size, such as 16MB, or unlimited", NOT_CONFIGURED)


def _read_lag() -> int | None:
    if size := re.fullmatch(_LAG_FORMAT, get_parameter(_LAG)):
        return int(size[1]) << _UNIT_BITS[size[2]]
    return None if get_parameter(_LAG) == "unlimited" else _LAG_DEFAULT


def _read_count() -> int | None:
    text = get_parameter("synchronous_count", "1")
    return int(text) if re.fullmatch("[1-9][0-9]?", text) else None
