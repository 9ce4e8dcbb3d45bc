"""Which releases can be in one cluster with this one, and the levels that the shell asks for."""

from __future__ import annotations

from typing import Final

OLDEST_LEVEL: Final = 5
"""The feature level of the oldest such release. Release 0.N has the level N."""

VIRTUAL_IP_AGENT: Final = 6
"""From this level on, all nodes have the agent `ocf:pcsx:virtual-ip`."""

WATCHDOG_SEARCH: Final = 6
"""From this level on, all nodes find and arm their watchdogs as `arm-watchdog` says."""
