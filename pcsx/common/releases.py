"""Which releases can be in one cluster with this one."""

from __future__ import annotations

from typing import Final

OLDEST_LEVEL: Final = 5
"""The feature level of the oldest such release. Release 0.N has the level N."""
