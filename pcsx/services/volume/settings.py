"""The parameters of an `ocf:pcsx:volume` resource, and the paths that follow from them."""

import re
from collections.abc import Mapping
from posixpath import normpath
from typing import Final, NamedTuple

from pcsx.values import parse_duration_ms

STORAGE_DIRECTORY: Final = "/var/lib/pcsx-volumes"
"""It is outside pcsx's state, so that removing the cluster or the package keeps the data."""
RUN_DIRECTORY: Final = "/run/pcsx-volumes"
DATA_SETS: Final = "/.pcsx/data"
"""The place in a volume for the data that is not live (`kept_data.py`)."""
PARAMETERS: Final = (
    "name",
    "directories",
    "owner",
    "source",
    "standby",
    "size",
    "device",
    "minor",
    "port",
    "rebuild_after",
    "verify_every",
    "encryption",
)
SIZE_MIN: Final = 32 << 20
SIZE_MAX: Final = 8 << 40
REBUILD_AFTER: Final = "10min"
BYTES_PER_INODE: Final = 16 << 10
"""A volume has room for one file or directory in this much space, however small they are."""
VERIFY_EVERY: Final = "7d"

_NAME: Final = r"[A-Za-z0-9][A-Za-z0-9_.-]{0,99}"
_MINOR_MAX: Final = (1 << 20) - 1
_PORT_MAX: Final = 65_535


class VolumeSettings(NamedTuple):
    """What the configuration says about a volume."""

    name: str
    directories: tuple[str, ...]
    owner: str
    """The user for whom a directory is created that does not exist yet."""
    source: str
    """The node that creates the volume, and whose directories are moved into it."""
    standby: str
    """The node that is preferred for the second copy."""
    size_bytes: int
    """The size of the backing file, or 0 if there is a *device*."""
    device: str
    minor: int
    port: int
    rebuild_after_s: float
    verify_every_s: float
    """The time between two verifications, or 0 if they run only on request."""
    is_encrypted: bool

    @classmethod
    def parse(cls, params: Mapping[str, str]) -> VolumeSettings:
        """Return what *params* describe, or raise `ValueError` with a message for the user."""
        name = params.get("name", "")
        if not is_volume_name(name):
            raise ValueError("name must consist of up to 100 letters, digits and _.-")

        directories = tuple(dict.fromkeys(params.get("directories", "").split(",")))
        if not all(map(_is_plain_path, directories)):
            raise ValueError("directories must be absolute paths, separated by commas")

        device = params.get("device", "")
        if device and not (re.fullmatch(r"/dev/[\w/.:+@=-]+", device) and _is_plain_path(device)):
            raise ValueError("device must be a path below /dev")

        encryption = params.get("encryption") or "ipsec"
        if encryption not in ("ipsec", "none"):
            raise ValueError("encryption must be ipsec or none")

        return cls(
            name=name,
            directories=directories,
            owner=params.get("owner", ""),
            source=params.get("source", ""),
            standby=params.get("standby", ""),
            size_bytes=0 if device else parse_size(params.get("size", "")),
            device=device,
            minor=_parse_number(params, "minor", 0, _MINOR_MAX),
            port=_parse_number(params, "port", 1, _PORT_MAX),
            rebuild_after_s=_parse_seconds(params, "rebuild_after", REBUILD_AFTER),
            verify_every_s=_parse_seconds(params, "verify_every", VERIFY_EVERY),
            is_encrypted=encryption != "none",
        )


def is_volume_name(name: str) -> bool:
    """Return whether *name* is safe in paths, attribute names and DRBD's configuration."""
    return re.fullmatch(_NAME, name) is not None


def storage_directory(name: str) -> str:
    """Return the directory that has this node's copy of the volume *name*."""
    return f"{STORAGE_DIRECTORY}/{name}"


def run_directory(name: str) -> str:
    """Return the directory with what is known about the volume *name* until the next boot."""
    return f"{RUN_DIRECTORY}/{name}"


def gate_file(name: str) -> str:
    """Return the file that exists while a migration's trial holds back the volume's clients."""
    return f"{run_directory(name)}/gate"


def mount_root(name: str) -> str:
    """Return where the primary mounts the file system of the volume *name*."""
    return f"{run_directory(name)}/root"


def parse_size(text: str, *, added_to: int = 0) -> int:
    """Return the bytes in a size such as `500M` or `1.5GiB`, rounded up to a whole MiB.

    If it is *added_to* another size, return the sum, to which the limits then apply.
    """
    match = re.fullmatch(r"([0-9]{1,9}(?:\.[0-9]{1,3})?) ?([MGT])(?:i?B)?", text.strip(), re.I)
    if match is None:
        raise ValueError("size must be a number with the unit M, G or T, such as 10G")

    mebibytes = float(match[1]) * 1024 ** "MGT".index(match[2].upper())
    size = added_to + (int(-(-mebibytes // 1)) << 20)
    if not SIZE_MIN <= size <= SIZE_MAX:
        raise ValueError(f"size must be between {SIZE_MIN >> 20}M and {SIZE_MAX >> 40}T")
    return size


def _is_plain_path(path: str) -> bool:
    is_absolute = re.match("/[^/]", path) is not None
    return is_absolute and path.isprintable() and normpath(path) == path


def _parse_seconds(params: Mapping[str, str], name: str, default: str) -> float:
    duration_ms = parse_duration_ms(params.get(name) or default)
    if duration_ms is None:
        raise ValueError(f"{name} must be a duration, such as {default}")
    return duration_ms / 1000


def _parse_number(params: Mapping[str, str], name: str, lowest: int, highest: int) -> int:
    text = params.get(name, "")
    if not re.fullmatch("[0-9]{1,7}", text) or not lowest <= int(text) <= highest:
        raise ValueError(f"{name} must be a number from {lowest} to {highest}")
    return int(text)
