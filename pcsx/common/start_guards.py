"""The files of a *start guard*, which keeps everybody but the cluster from starting a systemd unit.

The guard is a drop-in with a condition, and is on disk so that it applies at boot. The condition is
a file in memory, the *permit*, which exists while the unit runs under the cluster, and during
maintenance. A start without a permit is skipped. It does not fail, or so would a package's upgrade.
"""

from pathlib import Path
from typing import Final

UNITS_DIRECTORY: Final = "/etc/systemd/system"
GUARD_FILE: Final = "zz-pcsx-guard.conf"
"""systemd applies drop-ins in name order, so a reset in `override.conf` leaves this condition."""
PERMITS_DIRECTORY: Final = "/run/pcsx/started-by-the-cluster"
"""systemd shows this path as the reason why it has skipped a start."""


def guard_path(unit: str) -> str:
    """Return the path of the drop-in of *unit*."""
    return f"{UNITS_DIRECTORY}/{unit}.d/{GUARD_FILE}"


def render_guard(unit: str) -> str:
    """Return the drop-in of *unit*."""
    permit = f"{PERMITS_DIRECTORY}/{unit}"
    return f"""\
# pcsx manages this unit, and removes this file together with the resource.
# To start the unit by hand, first run `pcsx maintenance on`. If the cluster is down and the unit
# is not running on any other node, run: install -D /dev/null '{permit}'
[Unit]
Description=%n (managed by pcsx; only the cluster starts it, except in maintenance mode)
ConditionPathExists={permit}
"""


def find_guards(directory: Path) -> dict[str, Path]:
    """Return the guards in the unit *directory*, by their unit."""
    paths = directory.glob(f"*.d/{GUARD_FILE}")
    return {path.parent.name.removesuffix(".d"): path for path in paths}
