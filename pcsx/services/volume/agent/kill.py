"""Cut a volume off from its disk and its peer at once, even while its writes are suspended.

This leaves DRBD's metadata as a power cut would. The copy keeps its generation (UUID), and the
activity log covers the blocks that may differ from the peer's. The record is not changed.
"""

import contextlib
import signal
import time
from collections.abc import Callable

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.kill import KILL_S, POLL_S

from . import mounts
from .instance import UNPROVEN, RunState
from .mapping import VolumeMapping
from .mirror import Mirror
from .promotion import PROMOTED


def kill_volume(name: str) -> None:
    """Return once nothing can write to this node's copy of *name*. It may still be mounted."""
    # A fence-peer handler must not record that the peer is stale, since no write will follow.
    RunState(name).set(PROMOTED, "")

    # A machine that resumes from a snapshot with its memory also finds that its lease has ended.
    with contextlib.suppress(OSError):  # /run may be full, and the kill must go on
        RunState(name).set(UNPROVEN)

    # One that succeeded after the detach would crash the kernel, which then has no metadata.
    mirror = Mirror(name)
    mirror.kill_handlers()

    # A peer that saw the disk go away would take all further writes alone, without a record.
    mirror.disconnect()
    if not mirror.observe().is_primary:
        return

    # DRBD does not suspend a primary that has the only current copy.
    mirror.suspend_writes()

    # A suspended write that has reached this disk *succeeds* when DRBD resumes, even after the
    # detach. The peer does not have it, so nobody may be left to acknowledge it to a client.
    mounts.end_users(VolumeMapping(name, mirror.device()).device, signal.SIGKILL)

    # A forced detach abandons the disk's requests, and a late read would overwrite memory.
    _await_disk(lambda: not mirror.has_disk_requests())
    mirror.force_detach()

    # While DRBD still has its metadata, resuming begins a new generation. If the peer is promoted
    # too, that is a split brain.
    _await_disk(mirror.is_diskless)

    # Killed processes exit only once their requests have ended. All new ones fail.
    mirror.resume_writes()


def _await_disk(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + KILL_S
    while not condition():
        if time.monotonic() > deadline:
            raise ActionFailed("the volume's disk does not complete its requests")
        time.sleep(POLL_S)
