"""Notices at once that a guest has switched to another disk image.

If only monitors looked for that, a crash before the next one would boot the abandoned image. So one
background process per host watches the status files that libvirt rewrites whenever a guest changes.
libvirt emits no event for an external snapshot. The files are only a trigger: their content is
private to libvirt, and the monitors still follow the disks if the watcher is not running.
"""

import contextlib
import json
import os
import subprocess
import sys
import time
from typing import IO, Final, NamedTuple
lazy from concurrent.futures import Future, ThreadPoolExecutor

from pcsx.services.ocf.call import ActionFailed
from pcsx.system.files import try_lock, write_atomically

from .cluster import state_directory
from .disks import follow_disks
from .guest import LocalGuest
from .parameters import GuestParameters

_POLL_S: Final = 0.1
_THREADS: Final = 4
_SUFFIX: Final = ".watched"


class WatchedGuest(NamedTuple):
    """A guest that is running on this host, and the path of libvirt's *status_file* for it."""

    resource: str
    uuid: str
    hypervisor: str
    status_file: str


# --- in the agent ---


def watch_guest(guest: LocalGuest) -> None:
    """Register the running *guest*, and start the watcher unless it is running."""
    parameters = guest.parameters
    path = guest.attributes.state_prefix + _SUFFIX
    directory = os.environ.get("PCSX_LIBVIRT_RUN_DIR", "/run/libvirt/qemu")
    status_file = f"{directory}/{guest.live_name}.xml"
    if not os.path.exists(status_file):
        return
    watched = WatchedGuest(parameters.resource, parameters.uuid, parameters.hypervisor, status_file)
    with contextlib.suppress(OSError):  # a full disk must not fail a monitor
        if _read_registration(path) != watched:
            write_atomically(path, json.dumps(watched), mode=0o644, is_durable=False)
        with _open_lock() as lock:
            is_missing = try_lock(lock.fileno())
        if is_missing:
            _start_watcher()


def unwatch_guest(guest: LocalGuest) -> None:
    """Withdraw the registration of *guest*. The watcher exits when no guest is left."""
    with contextlib.suppress(OSError):
        os.remove(guest.attributes.state_prefix + _SUFFIX)


def _start_watcher() -> None:
    # The watcher serves all guests, so it must not inherit this one's parameters and passwords.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("OCF_")}
    subprocess.Popen(
        (*sys.orig_argv[:-1], "watch-disks"),
        env=environment,
        cwd="/",
        start_new_session=True,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )


def _open_lock() -> IO[str]:
    """Open the file that the one watcher of this host keeps locked."""
    return open(f"{state_directory()}/vm.watcher", "w")


def _read_registration(path: str) -> WatchedGuest | None:
    with contextlib.suppress(OSError, ValueError, TypeError), open(path) as file:
        return WatchedGuest(*json.load(file))
    return None


# --- in the watcher ---


def run_watcher() -> None:
    """Watch the registered guests until none is running."""
    # An agent that registers a guest just before the lock is released starts no new watcher.
    while _status_versions():
        with _open_lock() as lock:
            if not try_lock(lock.fileno()):
                return
            _watch()


def _watch() -> None:
    followed: dict[WatchedGuest, tuple[int, int]] = {}
    running: dict[WatchedGuest, Future[None]] = {}
    with ThreadPoolExecutor(_THREADS) as pool:
        while versions := _status_versions():
            running = {guest: job for guest, job in running.items() if not job.done()}
            followed = {guest: followed[guest] for guest in followed.keys() & versions.keys()}
            for guest, version in versions.items():
                if followed.get(guest) != version and guest not in running:
                    running[guest] = pool.submit(_follow, guest)
                    followed[guest] = version
            time.sleep(_POLL_S)


def _status_versions() -> dict[WatchedGuest, tuple[int, int]]:
    """Return the inode and modification time of the status file of each running guest."""
    versions = {}
    with contextlib.suppress(OSError):
        for entry in list(os.scandir(state_directory())):
            if entry.name.endswith(_SUFFIX) and (guest := _read_registration(entry.path)):
                with contextlib.suppress(OSError):
                    status = os.stat(guest.status_file)
                    versions[guest] = (status.st_ino, status.st_mtime_ns)
    return versions


def _follow(watched: WatchedGuest) -> None:
    parameters = GuestParameters()
    parameters.resource = watched.resource
    parameters.uuid = watched.uuid
    parameters.hypervisor = watched.hypervisor
    with contextlib.suppress(ActionFailed):  # the next monitor tries again, and reports a failure
        follow_disks(LocalGuest(parameters))
