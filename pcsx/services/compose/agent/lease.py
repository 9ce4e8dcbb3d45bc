"""What the Compose agent and the daemon agree on, so that the node's lease covers a stack.

The daemon keeps a filtered slice for each stack that Docker runs, and the agent has the containers
created in it. So they have the filter from their first instruction, whoever starts them.
"""

import os
import re
import time
import zlib
from contextlib import suppress
from pathlib import Path
from typing import Final

from pcsx.services.compose.agent import processes
from pcsx.services.compose.config import DOCKER
from pcsx.system import cgroups

RECOVERY_S: Final = 120
"""For this long after a pause, a container's health may still be that of the frozen one."""
_SLICES: Final = cgroups.ROOT / "system.slice"
_SLICE_PREFIX: Final = "system-pcsx_stack_"
_PAUSE_MARKER: Final = "/run/pcsx/stacks-paused"


def locate_slice(project: str) -> Path:
    """Return the cgroup of the slice of *project*. Its name is that of the unit."""
    # Each dash in the name of a slice would add a level.
    plain = re.sub(r"[^A-Za-z0-9]", "_", project)[:100]
    return _SLICES / f"{_SLICE_PREFIX}{plain}_{zlib.crc32(project.encode()):08x}.slice"


def list_slices() -> list[Path]:
    """Return the cgroups of all stacks' slices."""
    return sorted(_SLICES.glob(f"{_SLICE_PREFIX}*.slice"))


def can_use_slice(engine: str) -> bool:
    """Return whether *engine* leaves its cgroups to systemd, as Docker does by default."""
    options = processes.read_daemon_settings().get("exec-opts", [])
    return engine == DOCKER and not any("cgroupfs" in option for option in options)


def has_containers_outside(project: str) -> bool:
    """Return whether a container of *project* is running outside of its slice."""
    own = locate_slice(project)
    places = map(cgroups.cgroup_of, processes.find_processes(DOCKER, project).pids)
    return any(place is not None and not place.is_relative_to(own) for place in places)


def record_pause() -> None:
    """Record that the stacks are frozen now, or have just been thawed."""
    with suppress(OSError):  # without the directory, no agent is running either
        Path(_PAUSE_MARKER).touch()
        now_s = time.monotonic()
        os.utime(_PAUSE_MARKER, (now_s, now_s))


def was_just_paused() -> bool:
    """Return whether the engine's health checks may have failed only because of a pause."""
    with suppress(OSError):
        return time.monotonic() < os.path.getmtime(_PAUSE_MARKER) + RECOVERY_S
    return False
