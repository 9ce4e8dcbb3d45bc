"""The timeout with which the cluster asks its nodes to arm their watchdogs.

The quorum option `watchdog_timeout` is a duration or `auto`, which `cluster setup` stores. A
cluster without the option leaves the timeout to each node. A timeout in `pcsx.toml` always wins.
"""

import math
from typing import Final

from pcsx.cib.properties.quorum_options import AUTOMATIC, WATCHDOG_TIMEOUT
from pcsx.ring.config import RingConfig
from pcsx.ring.quorum import option
from pcsx.values import parse_duration_ms

AUTOMATIC_MIN_S: Final = 5
"""SBD's default, which hardware and administrators are used to."""
MARGIN_S: Final = 2
"""A pause that does not cost a node its membership must not reset it either."""


def cluster_timeout_s(config: RingConfig, fencing_wait_ms: int) -> int:
    """Return the timeout in seconds, or 0 if the cluster sets none.

    *fencing_wait_ms* is `stonith-watchdog-timeout`.
    """
    setting = option(config, WATCHDOG_TIMEOUT) or ""
    if setting != AUTOMATIC:
        return math.ceil((parse_duration_ms(setting) or 0) / 1000)

    timeout_s = math.ceil(config.timers.down_ms / 1000) + MARGIN_S
    # Fencing cannot use a watchdog that outlasts the wait which the administrator has chosen.
    if fencing_wait_ms > 0:
        timeout_s = min(timeout_s, fencing_wait_ms // 2000)
    return max(timeout_s, AUTOMATIC_MIN_S)
