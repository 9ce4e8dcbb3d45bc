"""Create, swap and delete the data sets on a mounted volume (`kept_data.py`).

The state of a swap is nothing but the renames that it has made. After a power cut, the next
promotion completes one that has begun, so no program sees a mixture.
"""

import fcntl
import glob
import json
import os
import shutil
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Final

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.files import read, remove, write
from pcsx.services.volume.kept_data import DataSet, SetLabel, find_time_s
from pcsx.services.volume.settings import DATA_SETS, mount_root, run_directory
from pcsx.system.files import exchange, sync, sync_file_system, write_atomically
from pcsx.text.typed_json import decode

from . import mounts
from .directories import bind, is_mounted
from .mapping import VolumeMapping
from .mirror import Mirror
from .programs import run
from .tree_copy import TreeCopy

GATED: Final = "gated"
NEXT_COPY: Final = "next-copy"
"""The set, without a label, that is going to be the copy from before a migration."""
_LABEL: Final = "label.json"
_RESERVED_SHARE: Final = 0.05
"""What a new set must leave free, because the service may still be writing."""


@contextmanager
def steady_mounts(name: str) -> Iterator[None]:
    """Keep a monitor from seeing the moment in which a swap has unmounted the directories."""
    with open(run_directory(name) + "/swapping", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


class DataSets:
    """Those of the volume *name*, or of its snapshot at *root*. The methods raise `OSError` too."""

    def __init__(self, name: str, root: str = "") -> None:
        self._volume = name
        self.root = root or mount_root(name)
        self._top = self.root + DATA_SETS
        self._stamps_file = f"{run_directory(name)}/copied-files"

    def require_mounted(self) -> None:
        if not is_mounted(self.root):
            raise ActionFailed(f"the volume {self._volume} is not mounted on this node")

    def list(self) -> Sequence[DataSet]:
        """Return the complete sets, oldest first."""
        sets = []
        for file in glob.glob(f"{self._top}/*/{_LABEL}"):
            # One that an administrator has moved away must not keep the service from starting.
            with suppress(FileNotFoundError):
                sets.append(_read_set(os.path.dirname(file)))
        return sorted(sets, key=find_time_s)

    # Creating and deleting

    def require_space(self, needed_bytes: int) -> None:
        space = shutil.disk_usage(self.root)
        missing_bytes = needed_bytes + int(space.total * _RESERVED_SHARE) - space.free
        if missing_bytes > 0:
            raise ActionFailed(
                f"the volume needs {(missing_bytes >> 20) + 1} MiB more for a second set of its "
                "data. Run pcsx volume grow, or pcsx backup discard"
            )

    @contextmanager
    def creating(self, name: str) -> Iterator[str]:
        """Yield the directory of a new set, which counts only once it has a label."""
        self.require_mounted()
        with open(run_directory(self._volume) + "/new-data-set", "w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise ActionFailed("a restore or a migration is in progress") from None

            # A power cut has left these unfinished.
            for directory in glob.glob(f"{self._top}/*"):
                other = os.path.basename(directory)
                if other != name and not os.path.exists(f"{directory}/{_LABEL}"):
                    self.delete(other)

            os.makedirs(f"{self._top}/{name}/files", mode=0o700, exist_ok=True)
            try:
                yield f"{self._top}/{name}/files"
            except BaseException:
                with suppress(ActionFailed, OSError):  # it may have filled the volume
                    self.delete(name)
                raise

    def update_next_copy(self, directories: Iterable[str], *, is_running: bool) -> None:
        """Make `NEXT_COPY`, which is being created, equal to the live *directories*."""
        known = json.loads(read(self._stamps_file) or "{}")
        self.forget_copied_files()  # an interrupted pass leaves their copies in any state

        copy = TreeCopy(self.root, known, is_running=is_running)
        for directory in directories:
            copy.update(self.root + directory, f"{self._top}/{NEXT_COPY}/files{directory}")
        if is_running:
            write(self._stamps_file, json.dumps(copy.stamps))

    def forget_copied_files(self) -> None:
        remove(self._stamps_file)

    def rename_next_copy(self, name: str) -> None:
        os.rename(f"{self._top}/{NEXT_COPY}", f"{self._top}/{name}")

    def write_label(self, name: str, directories: Iterable[str], label: SetLabel) -> None:
        """Complete the set *name*, or give it a new purpose. This fills in the `inodes`."""
        path = f"{self._top}/{name}/files"
        inodes = {directory: os.lstat(path + directory).st_ino for directory in directories}

        # Otherwise a power cut could leave a label on half of the files.
        sync_file_system(path)
        write_atomically(f"{self._top}/{name}/{_LABEL}", json.dumps(label | {"inodes": inodes}))

    def delete(self, name: str) -> None:
        # First, or a power cut would leave a part of the files that counts as complete.
        remove(f"{self._top}/{name}/{_LABEL}")
        sync(f"{self._top}/{name}")
        run("rm", "-rf", "--one-file-system", f"{self._top}/{name}")

    def mark_gated(self, name: str) -> None:
        write_atomically(f"{self._top}/{name}/{GATED}", "")

    def clear_gated(self) -> None:
        """Note durably that clients may change the live data from now on."""
        for file in glob.glob(f"{self._top}/*/{GATED}"):
            remove(file)
            sync(os.path.dirname(file))

    # Swapping

    def swap(self, data: DataSet) -> None:
        """Exchange *data* with the live directories, and end whatever still uses those."""
        directories = list(data["label"]["inodes"])

        # The live data is about to be another, to which an earlier copy must not be applied.
        if data["label"]["request"]:
            self.clear_gated()

        device = VolumeMapping(self._volume, Mirror(self._volume).device()).device
        with steady_mounts(self._volume):
            try:
                mounts.unmount_all(device, only=directories)
                self._exchange(data)
            finally:
                self.settle(directories)

    def settle(self, directories: Iterable[str] = ()) -> None:
        """Complete a swap that was interrupted, and mount those of *directories* that are not."""
        for data in filter(is_partly_swapped, self.list()):
            self._exchange(data)
        for directory in directories:
            bind(self.root, directory)

    def _exchange(self, data: DataSet) -> None:
        for directory in _list_unswapped(data["path"], data["label"]):
            exchange(data["path"] + directory, self.root + directory)
        sync_file_system(self.root)


def measure_allocated_bytes(*paths: str) -> int:
    if not paths:
        return 0

    # Files come and go while the program is running.
    output = run("du", "--summarize", "--total", "--block-size=1", "--", *paths, accepted=(0, 1))
    return int(output.splitlines()[-1].split()[0])


def _read_set(directory: str) -> DataSet:
    with open(f"{directory}/{_LABEL}") as stream:
        label = decode(SetLabel, json.load(stream))

    path = f"{directory}/files"
    swapped = label["inodes"].keys() - _list_unswapped(path, label)
    return DataSet(
        name=os.path.basename(directory),
        path=path,
        label=label,
        swapped_s=max((int(os.lstat(path + item).st_ctime) for item in swapped), default=0),
        is_gated=not swapped and os.path.exists(f"{directory}/{GATED}"),
    )


def is_partly_swapped(data: DataSet) -> bool:
    return bool(data["swapped_s"] and _list_unswapped(data["path"], data["label"]))


def _list_unswapped(path: str, label: SetLabel) -> list[str]:
    inodes = label["inodes"]
    return [item for item in inodes if os.lstat(path + item).st_ino == inodes[item]]


def new_label(*, migration: int = 0, request: str = "", replaced_revision: int = 0) -> SetLabel:
    return SetLabel(
        inodes={},
        time_s=int(time.time()),
        revision=0,
        migration=migration,
        request=request,
        replaced_revision=replaced_revision,
    )
