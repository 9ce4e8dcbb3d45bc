"""Parse the kernel's mount tables and `/etc/fstab`, from this node or from another."""

import os
import re
from collections.abc import Iterable
from typing import NamedTuple


class Mount(NamedTuple):
    """A line of `/proc/self/mounts` or `/etc/fstab`."""

    source: str
    point: str
    type: str
    options: str


class KernelMount(NamedTuple):
    """A line of `/proc/PID/mountinfo`."""

    id: str
    device: int
    point: str


def parse_mounts(lines: Iterable[str]) -> list[Mount]:
    """Return the entries of `/proc/self/mounts` or `/etc/fstab`, in their order."""
    mounts = []
    for line in lines:
        columns = re.findall(r"[^ \t]+", line)
        if len(columns) >= 4:
            source, point, file_system, options = map(_unescape, columns[:4])
            mounts.append(Mount(source, point.rstrip("/") or "/", file_system, options))
    return mounts


def parse_mount_info(text: str) -> list[KernelMount]:
    """Return the entries of a `mountinfo` file, in their order."""
    mounts = []
    for line in filter(None, text.split("\n")):
        id, _, numbers, _, point, *_ = line.split(" ")
        major, _, minor = numbers.partition(":")
        mounts.append(KernelMount(id, os.makedev(int(major), int(minor)), _unescape(point)))
    return mounts


def _unescape(column: str) -> str:
    """Decode the octal escapes of spaces, tabs, newlines and backslashes."""
    return re.sub(r"\\([0-7]{3})", lambda escape: chr(int(escape[1], 8)), column)
