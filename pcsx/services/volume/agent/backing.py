"""This node's copy on its disk: two files behind loop devices, or a block device of the user's.

`data.img` is a plain ext4 image, because DRBD's metadata is in `meta.img`. So the data can be read
without DRBD, and the image does not end in a signature that `blkid` could attribute to the host's
own disk. The file `copy` identifies the copy, and has the last record that listed it.
"""

import contextlib
import fcntl
import glob
import hashlib
import json
import os
import stat
import time
import uuid
from collections.abc import Iterator
from typing import Final, NamedTuple, TypedDict

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.files import read, remove
from pcsx.services.volume.decisions import LocalCopy
from pcsx.services.volume.record import VolumeRecord, parse_record
from pcsx.services.volume.settings import STORAGE_DIRECTORY, VolumeSettings, storage_directory
from pcsx.system.files import sync, write_atomically
from pcsx.text.typed_json import decode

from .blocks import read_superblock
from .flushing import read_counter
from .programs import run

_MEBIBYTE: Final = 1 << 20
_SECTOR: Final = 512
_RESERVE_BYTES: Final = 64 * _MEBIBYTE
"""The space that a volume leaves on its disk, which usually has the cluster's log too."""
_BYTES_PER_BITMAP_BYTE: Final = 8 * 4096


class _CopyJson(TypedDict):
    token: str
    device: str
    saved: str


class Disks(NamedTuple):
    """The block devices that DRBD attaches to."""

    data: str
    metadata: str


class Backing:
    """The storage below this node's copy of a volume."""

    def __init__(self, settings: VolumeSettings) -> None:
        self._settings = settings
        self._device = settings.device
        self._directory = storage_directory(settings.name)
        self._identity = f"{self._directory}/copy"
        self._data = f"{self._directory}/data.img"
        self._metadata = f"{self._directory}/meta.img"
        self._canary = f"{self._directory}/canary"
        """An empty file that only a restore touches."""

    @property
    def file_system_id(self) -> str:
        """The UUID of the volume's file system, by which its copies are recognized."""
        return str(uuid.uuid5(uuid.NAMESPACE_URL, f"pcsx-volume:{self._settings.name}"))

    # What is there

    def read_copy(self) -> LocalCopy:
        """Return the copy that this node has. It has no token unless it is complete."""
        identity = self._read_identity()
        if identity is None:
            return LocalCopy()

        parts = [self._device] if self._device else [self._data, self._metadata]
        is_complete = identity["device"] == self._device and all(map(os.path.exists, parts))
        return LocalCopy(identity["token"] if is_complete else "", parse_record(identity["saved"]))

    def _read_identity(self) -> _CopyJson | None:
        try:
            return decode(_CopyJson, json.loads(read(self._identity)))
        except ValueError:
            return None

    def disks(self) -> Disks | None:
        """Return the block devices of the copy, or None unless they are attached."""
        if self._device:
            return Disks(self._device, "internal")
        data = find_loop_device(self._data)
        metadata = find_loop_device(self._metadata)
        return Disks(data, metadata) if data and metadata else None

    def capacity_bytes(self) -> int:
        """Return the size that DRBD can use now, or 0."""
        disks = self.disks()
        return _device_size(disks.data) if disks and os.path.exists(disks.data) else 0

    def fingerprint(self) -> str:
        """Return a value that changes if the detached copy is used, or replaced by a backup."""
        if self._device:
            # DRBD's superblock says whether it was attached, and the counter until when.
            marks = [
                read_superblock(self._device, "internal").hex(),
                str(read_counter(self._device)),
            ]
        else:
            # No program can set a file's ctime, so it also exposes a backup of a single file.
            sync(self._data, self._metadata)
            files = (os.stat(self._data), os.stat(self._metadata))
            marks = [f"{file.st_ino} {file.st_ctime_ns}" for file in files]

        text = " ".join((self.read_copy().token, *marks))
        return hashlib.sha256(text.encode()).hexdigest()[:32]

    def identify_files(self) -> str:
        """Return a value that changes if a backup replaces the files, but not if DRBD writes."""
        if self._device:
            return ""

        # A restore either creates new images, or overwrites all files in place.
        try:
            marks = [os.stat(path).st_ino for path in (self._data, self._metadata)]
            marks.append(os.stat(self._canary).st_ctime_ns)
        except FileNotFoundError:
            return "missing"
        return " ".join(map(str, marks))

    def find_obstacle(self, needed_bytes: int, *, keeps_old: bool) -> str:
        """Return why a new copy cannot be created, or "". It must hold *needed_bytes*."""
        if self._device:
            return self._find_device_obstacle(needed_bytes, keeps_old=keeps_old)

        # The first copy may be larger than the parameter, if that was lowered.
        size = max(self._settings.size_bytes, needed_bytes)
        reusable = 0 if keeps_old or self._has_unknown_data() else _allocated_bytes(self._data)
        return _check_space(size + _metadata_size(size) - reusable)

    def _find_device_obstacle(self, needed_bytes: int, *, keeps_old: bool) -> str:
        device = self._device
        if not os.path.exists(device) or not stat.S_ISBLK(os.stat(device).st_mode):
            return f"{device} is not a block device"
        if _device_size(device) < needed_bytes:
            return f"{device} is smaller than the primary's"

        # Device names can change at a boot, so the file `copy` alone proves nothing.
        listing = run("wipefs", "--no-act", "--noheadings", "--output=TYPE,UUID", device)
        signatures = {tuple(line.split()) for line in listing.splitlines()}
        if self._read_identity() is not None and not keeps_old:
            signatures = {signature for signature in signatures if signature[0] != "drbd"}
            signatures.discard(("ext4", self.file_system_id))
        if signatures:
            kinds = ", ".join(sorted({signature[0] for signature in signatures}))
            return f"{device} has data ({kinds}); if that is dispensable, run: wipefs -a {device}"
        return ""

    def _has_unknown_data(self) -> bool:
        return self._read_identity() is None and os.path.exists(self._data)

    # Changes

    def prepare(self, needed_bytes: int, *, keeps_old: bool) -> Disks:
        """Turn what this node has into storage for a new copy, which exists after `set_token`.

        Old data that need not be kept stays in place, so that DRBD sends only what differs.
        """
        if obstacle := self.find_obstacle(needed_bytes, keeps_old=keeps_old):
            raise ActionFailed(obstacle)

        if os.path.exists(self._data) and (keeps_old or self._has_unknown_data()):
            os.rename(self._directory, f"{self._directory}.old-{time.strftime('%Y%m%d-%H%M%S')}")

        os.makedirs(STORAGE_DIRECTORY, mode=0o700, exist_ok=True)
        os.makedirs(self._directory, mode=0o700, exist_ok=True)
        with self._locked():
            self._write_identity(_CopyJson(token="", device=self._device, saved=""))

        if not self._device:
            old_bytes = os.stat(self._data).st_size if os.path.exists(self._data) else 0
            remove(self._metadata)
            self._allocate(max(self._settings.size_bytes, needed_bytes, old_bytes))
        sync(self._directory, STORAGE_DIRECTORY, os.path.dirname(STORAGE_DIRECTORY))
        return self.attach()

    def set_token(self, token: str) -> None:
        """Declare that the storage has become the copy with *token*."""
        with self._locked():
            self._write_identity(_CopyJson(token=token, device=self._device, saved=""))

    def save(self, record: VolumeRecord) -> None:
        """Store *record* beside the copy, unless a newer one is there."""
        with self._locked():
            identity = self._read_identity()
            if identity is None:
                return

            saved = parse_record(identity["saved"])
            if saved is None or saved.origin != record.origin or saved.revision < record.revision:
                identity["saved"] = record.text()
                self._write_identity(identity)

    @contextlib.contextmanager
    def _locked(self) -> Iterator[None]:
        """Keep out the fence-peer handler, which runs beside the cluster's own operations."""
        descriptor = os.open(self._directory, os.O_RDONLY | os.O_DIRECTORY)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX)
            yield
        finally:
            os.close(descriptor)

    def _write_identity(self, identity: _CopyJson) -> None:
        write_atomically(self._identity, json.dumps(identity))

    def create_canary(self) -> None:
        if not os.path.exists(self._canary):
            write_atomically(self._canary, "")

    def attach(self) -> Disks:
        """Return the block devices of the copy, after setting up any that are missing."""
        return self.disks() or Disks(_attach_file(self._data), _attach_file(self._metadata))

    def reserve_space(self) -> None:
        """Grow the files to the configured size, and fill any holes in them."""
        if self._device:
            return

        old_size = os.stat(self._data).st_size
        size = max(old_size, self._settings.size_bytes)
        if (missing_bytes := size - _allocated_bytes(self._data)) > 0:
            if obstacle := _check_space(missing_bytes):
                raise ActionFailed(obstacle)
            self._allocate(size)

        disks = self.disks()
        if disks is not None and _device_size(disks.data) < size:
            run("losetup", "--set-capacity", disks.metadata)
            run("losetup", "--set-capacity", disks.data)

    def _allocate(self, size: int) -> None:
        # DRBD does not attach if the metadata is too small, so that grows first.
        for path, length in ((self._metadata, _metadata_size(size)), (self._data, size)):
            os.close(os.open(path, os.O_CREAT | os.O_WRONLY, 0o600))

            # Where the kernel cannot do this, the C library would write zeros beside DRBD's writes.
            run("fallocate", f"--length={length}", path)
            sync(path)


def detach_files(name: str) -> None:
    """Release the loop devices of the volume *name*."""
    for file in ("data.img", "meta.img"):
        if device := find_loop_device(f"{storage_directory(name)}/{file}"):
            run("losetup", "--detach", device)


def find_loop_device(path: str) -> str:
    path = os.path.realpath(path)
    for attribute in glob.glob("/sys/block/loop*/loop/backing_file"):
        with contextlib.suppress(OSError):  # someone else's device has just been detached
            if read(attribute).removesuffix("\n") in (path, f"{path} (deleted)"):
                return f"/dev/{attribute.split('/')[3]}"
    return ""


def _attach_file(path: str) -> str:
    if device := find_loop_device(path):
        return device

    device = run("losetup", "--find", "--show", path).strip()

    # Direct I/O avoids a second page cache, but some file systems and 4K disks refuse it.
    with contextlib.suppress(ActionFailed):
        run("losetup", "--direct-io=on", device)

    # A discard would punch a hole, and the host's disk might have no space to fill it again.
    discard_limit = f"/sys/block/{os.path.basename(device)}/queue/discard_max_bytes"
    with contextlib.suppress(OSError), open(discard_limit, "w") as file:
        file.write("0")
    return device


def _device_size(device: str) -> int:
    # Opening the device would wait while DRBD is suspended.
    number = os.stat(device).st_rdev
    return int(read(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}/size") or 0) * _SECTOR


def _metadata_size(data_bytes: int) -> int:
    """Return the size of the activity log, the superblock, and one bit for each 4 KiB of data."""
    return (data_bytes // _BYTES_PER_BITMAP_BYTE // _MEBIBYTE + 2) * _MEBIBYTE


def _allocated_bytes(path: str) -> int:
    try:
        return os.stat(path).st_blocks * _SECTOR
    except FileNotFoundError:
        return 0


def _check_space(needed_bytes: int) -> str:
    exists = os.path.isdir(STORAGE_DIRECTORY)
    space = os.statvfs(STORAGE_DIRECTORY if exists else os.path.dirname(STORAGE_DIRECTORY))
    if space.f_bavail * space.f_frsize >= needed_bytes + _RESERVE_BYTES:
        return ""
    return f"it needs {(needed_bytes + _RESERVE_BYTES) >> 20} MiB of space in {STORAGE_DIRECTORY}"
