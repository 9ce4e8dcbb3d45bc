"""Report what a node has that concerns a volume: data, seals, space, and DRBD's numbers in use.

`MachineFacts.inspect` runs this on the node. It changes nothing.
"""

import glob
import grp
import hashlib
import os
import pwd
import re
import stat
import time
from collections.abc import Iterator
from contextlib import suppress
from typing import Final, NotRequired, TypedDict

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.files import read
from pcsx.services.volume.agent.encryption import check_kernel
from pcsx.services.volume.agent.seals import find_copy, list_originals, read_seal
from pcsx.services.volume.settings import STORAGE_DIRECTORY
from pcsx.system.programs import run_program
from pcsx.text.json_input import json_value
from pcsx.text.typed_json import decode

_MEASURING_S: Final = 15.0
"""The time for all directories of one inspection, which must answer within 30 s."""
_COMPARED_BYTES: Final = 256 << 20
_BLOCK_BYTES: Final = 4096
_UNPACKING_S: Final = 300
"""How long after unpacking its program a package may create its directory."""
_FIRST_RUN_S: Final = 60
"""How long after that its first start, and the stop that follows, may write there."""
_COPY_ON_WRITE: Final = {"ca451a4e": "bcachefs", "9123683e": "btrfs", "2fc12fc1": "zfs"}
"""These file systems by their magic numbers. Debian 12's `stat` has no name for bcachefs."""
_DYNAMIC_IDS: Final = range(61184, 65520)
"""systemd lends these to units with `DynamicUser=`, and corrects the owners at each start."""


class InspectionRequest(TypedDict):
    """What to inspect."""

    directories: list[str]
    measured: list[str]
    """Those of the directories whose content matters."""
    program: str
    """The file whose installation tells when the service's package was installed, if any."""
    device: str


class Content(TypedDict):
    """The files in a directory."""

    files: int
    """How many are not empty. Symbolic links count too."""
    bytes: int
    """The space that they would need on a volume."""
    inodes: NotRequired[int]
    """How many files, directories and links there are."""
    is_complete: bool
    """False if there were too many to count."""
    last_write_s: int
    listing: str
    """A digest of the names and sizes."""
    digest: str
    """A digest of the contents too; empty if there was too much to read."""
    is_untouched: bool
    """Whether nothing has been written since the package's installation."""
    users: dict[str, int]
    groups: dict[str, int]


class DirectoryFacts(TypedDict):
    """One directory on one node."""

    real_path: str
    exists: bool
    is_directory: bool
    sealed_for: str
    originals: list[str]
    copied_to: NotRequired[dict[str, str]]
    """The volume that has the files of each of the originals; empty if none is known to."""
    free_bytes: int
    """The space on the file system that it is on, or would be."""
    free_inodes: NotRequired[int]
    content: Content | None
    """Null unless it was asked for, and the directory is an ordinary one."""


class NodeInspection(TypedDict):
    """The answer to a `InspectionRequest`."""

    directories: dict[str, DirectoryFacts]
    free_bytes: int
    device_bytes: int
    images: dict[str, int]
    """The size of the image of each volume that has left files here; 0 if it used a device."""
    minors: list[int]
    ports: list[int]
    """These two are in use, or reserved by DRBD's configuration."""
    own_files: list[str]
    """Where pcsx and its Python are installed."""
    encryption_fault: NotRequired[str]
    """Why the kernel cannot protect a mirror's port, if it cannot."""
    storage_fault: NotRequired[str]
    """Why space for a volume's files cannot be reserved, if it cannot."""


def inspect(text: str) -> NodeInspection:
    """Answer the `InspectionRequest` that *text* encodes."""
    request = decode(InspectionRequest, json_value(text))
    until_s = time.monotonic() + _MEASURING_S
    drbd_configuration = _read_output("drbdadm", "dump-xml")
    folders = glob.glob(f"{STORAGE_DIRECTORY}/*")

    return NodeInspection(
        directories={path: _describe(path, request, until_s) for path in request["directories"]},
        free_bytes=_find_free_bytes(STORAGE_DIRECTORY),
        device_bytes=_measure_device(request["device"]),
        images={os.path.basename(folder): _measure_image(folder) for folder in folders},
        minors=_list_minors(drbd_configuration),
        ports=_list_ports(drbd_configuration),
        own_files=[os.path.realpath(__file__), os.path.realpath(os.__file__)],
        encryption_fault=_find_encryption_fault(),
        storage_fault=_find_storage_fault(_find_existing(STORAGE_DIRECTORY)),
    )


def _find_storage_fault(directory: str) -> str:
    """On a full host, a write to such a file system fails, and DRBD drops the copy."""
    magic = _read_output("stat", "--file-system", "--format=%t", directory).strip()
    kind = _COPY_ON_WRITE.get(magic)
    if kind is None:
        return ""

    text = f"{STORAGE_DIRECTORY} is on {kind}, which cannot reserve space for a volume"
    if kind != "btrfs":
        return f"{text}. Use device=, or mount ext4 or XFS there"

    # New files inherit the attribute C, with which Btrfs overwrites them in place.
    flags = _read_output("lsattr", "-d", directory).partition(" ")[0]
    command = f"mkdir -p {STORAGE_DIRECTORY} && chattr +C {STORAGE_DIRECTORY}"
    return "" if "C" in flags else f"{text}. Use device=, or run {command}"


def _find_encryption_fault() -> str:
    try:
        check_kernel(f"trial {os.getpid()}", "127.0.0.1")
    except ActionFailed as failure:
        return str(failure)
    return ""


def _describe(path: str, request: InspectionRequest, until_s: float) -> DirectoryFacts:
    originals = list_originals(path)
    facts = DirectoryFacts(
        real_path=os.path.realpath(path),
        exists=os.path.lexists(path),
        is_directory=os.path.isdir(path),
        sealed_for=read_seal(path),
        originals=originals,
        copied_to={original: find_copy(original) for original in originals},
        free_bytes=_find_free_bytes(path),
        free_inodes=os.statvfs(_find_existing(path)).f_favail,
        content=None,
    )
    if path in request["measured"] and facts["is_directory"] and not facts["sealed_for"]:
        facts["content"] = _measure(path, request["program"], until_s)
    return facts


def _measure(directory: str, program: str, until_s: float) -> Content:
    entries: list[tuple[str, os.stat_result]] = []
    is_complete = True
    for entry in _walk(directory):
        entries.append(entry)
        if time.monotonic() > until_s:
            is_complete = False
            break

    statuses = [status for _, status in entries]
    files = [(path, status) for path, status in entries if _holds_data(status)]
    listing = repr([(path, status.st_size) for path, status in files])
    last_change_s = max(status.st_ctime for status in statuses)
    users, groups = _name_owners(statuses)

    return Content(
        files=len(files),
        bytes=sum(map(_count_needed_bytes, statuses)),
        inodes=len(entries),
        is_complete=is_complete,
        last_write_s=int(max((status.st_mtime for _, status in files), default=0)),
        listing=hashlib.sha256(listing.encode()).hexdigest(),
        digest=_digest_files(files, until_s) if is_complete else "",
        is_untouched=is_complete and _is_untouched(directory, program, last_change_s),
        users=users,
        groups=groups,
    )


def _walk(directory: str) -> Iterator[tuple[str, os.stat_result]]:
    """Yield *directory* and what is in it, in the same order on all nodes."""

    def fail(error: OSError) -> None:
        # A directory that cannot be read must not pass for an empty one.
        if not isinstance(error, FileNotFoundError):
            raise error

    yield directory, os.lstat(directory)
    for parent, subdirectories, files in os.walk(directory, onerror=fail):
        subdirectories.sort()
        for name in (*subdirectories, *sorted(files)):
            path = os.path.join(parent, name)
            with suppress(FileNotFoundError):  # the service may be running
                yield path, os.lstat(path)


def _holds_data(status: os.stat_result) -> bool:
    return stat.S_ISLNK(status.st_mode) or (stat.S_ISREG(status.st_mode) and status.st_size > 0)


def _count_needed_bytes(status: os.stat_result) -> int:
    # A compressed file needs more than it has allocated, and a sparse one less than its size.
    allocated = status.st_blocks * 512
    return max(_BLOCK_BYTES, allocated, min(status.st_size, 4 * allocated))


def _digest_files(files: list[tuple[str, os.stat_result]], until_s: float) -> str:
    if sum(status.st_size for _, status in files) > _COMPARED_BYTES:
        return ""

    digest = hashlib.sha256()
    for path, status in files:
        if time.monotonic() > until_s:
            return ""
        digest.update(os.fsencode(path) + b"\0")
        try:
            if stat.S_ISLNK(status.st_mode):
                digest.update(os.fsencode(os.readlink(path)) + b"\0")
            else:
                with open(path, "rb") as file:
                    digest.update(hashlib.file_digest(file, "sha256").digest())
        except FileNotFoundError:
            return ""
    return digest.hexdigest()


def _is_untouched(directory: str, program: str, last_change_s: float) -> bool:
    """Return whether the installation of *program* created *directory*, and last changed it.

    Only creation and change times count, because a restored backup keeps its modification times.
    """
    birth = _read_output("stat", "--format=%W", directory).strip()
    if not (birth.isdigit() and program and os.path.exists(program)):
        return False

    is_from_package = abs(int(birth) - os.stat(program).st_ctime) <= _UNPACKING_S
    return is_from_package and last_change_s - int(birth) <= _FIRST_RUN_S


def _name_owners(statuses: list[os.stat_result]) -> tuple[dict[str, int], dict[str, int]]:
    """Return the users and the groups that own files. Numbers without a name are left out."""
    users = {}
    for uid in {status.st_uid for status in statuses}:
        if uid and uid not in _DYNAMIC_IDS:
            with suppress(KeyError):
                users[pwd.getpwuid(uid).pw_name] = uid

    groups = {}
    for gid in {status.st_gid for status in statuses}:
        if gid and gid not in _DYNAMIC_IDS:
            with suppress(KeyError):
                groups[grp.getgrgid(gid).gr_name] = gid
    return users, groups


def _find_existing(path: str) -> str:
    """Return *path*, or the directory in which it would be created."""
    while not os.path.exists(path):
        path = os.path.dirname(path)
    return path


def _find_free_bytes(path: str) -> int:
    usage = os.statvfs(_find_existing(path))
    return usage.f_bavail * usage.f_frsize


def _measure_device(device: str) -> int:
    """Return the size of the block *device*; 0 if there is none."""
    name = os.path.basename(os.path.realpath(device))
    sectors = read(f"/sys/class/block/{name}/size").strip() if device else ""
    return int(sectors or 0) * 512


def _measure_image(folder: str) -> int:
    image = f"{folder}/data.img"
    return os.path.getsize(image) if os.path.exists(image) else 0


def _list_minors(drbd_configuration: str) -> list[int]:
    devices = " ".join(glob.glob("/sys/block/drbd*"))
    numbers = re.findall(r'minor="(\d+)"', drbd_configuration) + re.findall(r"drbd(\d+)", devices)
    return sorted(set(map(int, numbers)))


def _list_ports(drbd_configuration: str) -> list[int]:
    ports = set(map(int, re.findall(r'port="(\d+)"', drbd_configuration)))

    # A connected DRBD resource no longer listens, so the ports of connections count too.
    sockets = "".join(read(f"/proc/net/{table}") for table in ("tcp", "tcp6", "udp", "udp6"))
    ports |= {int(port, 16) for port in re.findall(r"(?m)^ *\d+: \w+:(\w{4}) ", sockets)}
    return sorted(ports)


def _read_output(*argv: str) -> str:
    """Return the output of a command; empty if it is not installed."""
    environment = {"PATH": f"{os.environ.get('PATH', '/usr/bin:/bin')}:/usr/sbin:/sbin"}
    try:
        return run_program(argv, env=environment).stdout
    except FileNotFoundError:
        return ""
