"""Decide by their names which directories can be on a volume."""

import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import permutations
from posixpath import normpath
from typing import Final

from pcsx.readiness.machine.needs import is_within

_PATH: Final = re.compile(r"(/[\w.:@%+-]+)+")
_SYSTEM_TREES: Final = re.compile(
    r"/(bin|boot|dev|lib(32|64|x32)?|proc|run|sbin|sys|tmp|usr(?!/local/[^/]+)"
    r"|usr/local/(s?bin)|var/(lock|run|tmp|log/journal)"
    r"|var/lib/(apt|dbus|dnf|dpkg|drbd|pcsx|pcsx-tools|pcsx-volumes|rpm|systemd)"
    r"|etc/(NetworkManager|alternatives|apt|drbd\.d|netplan|network|pam\.d|pcsx|security|ssh"
    r"|sudoers\.d|systemd|udev)|(root|home/[^/]+)/\.ssh)(/.*)?"
)
"""A node needs these, and all that is in them, whether or not it runs the service."""
_SHARED_DIRECTORIES: Final = re.compile(
    r"/(etc(/(default|pki|ssl|ssl/certs|ssl/private|sysconfig))?|home|media|mnt|opt|root"
    r"|usr/local/(etc|lib|share)|var(/(cache|lib|lib/private|log|spool))?"
    r"|var/lib/(containerd|containers|docker|docker/volumes))"
)
"""Many programs share these, so only a directory in them can move."""


def split_directories(text: str) -> list[str]:
    """Return the directories in a list that commas separate, without trailing slashes."""
    return [*dict.fromkeys(normpath(word) for word in text.split(",") if word)]


def find_unsuitable(directories: Sequence[str]) -> Iterator[str]:
    """Yield a sentence for each reason why *directories* cannot share a volume."""
    for directory in directories:
        if not directory.startswith("/"):
            yield f"{directory} is not an absolute path"
        elif directory == "/" or _SYSTEM_TREES.fullmatch(directory):
            yield f"{directory} is a system directory, which every node needs for itself"
        elif _SHARED_DIRECTORIES.fullmatch(directory):
            yield f"{directory} belongs to more than one program; name a directory in it"
        elif not _PATH.fullmatch(directory):
            yield f"{directory!r} has a space or another character that a volume does not support"

    for inner, outer in permutations(directories, 2):
        if is_within(inner, outer):
            yield f"{inner} is inside {outer}, so name only {outer}"


def find_overlap(directories: Iterable[str], others: Sequence[str]) -> str:
    """Return one of *directories* that is, contains or is inside one of the *others*, or ""."""
    for directory in directories:
        if any(is_within(directory, other) or is_within(other, directory) for other in others):
            return directory
    return ""
