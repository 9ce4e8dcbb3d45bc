"""Check that only root can change the code that a unit runs as root."""

import os
import site
import stat
import sys
import sysconfig
from collections.abc import Iterable, Iterator
from pathlib import Path

import pcsx
from pcsx.errors import Failed

_TRUSTED_IDS = frozenset({0})


def code_paths(program: str) -> list[Path]:
    """Return *program*, and the files and directories from which it loads code."""
    libraries = [sysconfig.get_path("stdlib"), *site.getsitepackages()]
    paths = [program, sys.executable, *pcsx.__path__, f"{sys.prefix}/pyvenv.cfg", *libraries]
    return [Path(path) for path in paths]


def require_root_only(paths: Iterable[Path], hint: str) -> None:
    """Raise `Failed` if another user can change or replace one of *paths*, or anything in it."""
    if reason := find_exposure(paths):
        raise Failed(f"{reason}, so another user could replace code that runs as root", hint)


def find_exposure(paths: Iterable[Path]) -> str:
    """Return how a user other than root can change one of *paths*, or "" if none can."""
    pending = list(paths)[::-1]
    seen = set[Path]()
    while pending:
        path = pending.pop()
        # Python also imports from the directory of a script, so not even /tmp will do for that.
        reasons = [_describe_exposure(path.parent)]
        reasons += (_describe_exposure(step, is_passed=True) for step in _steps(path, set()))

        real = Path(os.path.realpath(path))
        if real not in seen:
            seen.add(real)
            for entry in (real, *real.rglob("*")):
                reasons.append(_describe_exposure(entry))
                if entry.is_symlink():
                    pending.append(entry)

        if reason := next(filter(None, reasons), ""):
            return reason
    return ""


def find_private_directory(paths: Iterable[Path]) -> Path | None:
    """Return a directory that keeps users other than root from reaching one of *paths*."""
    steps = (step for path in paths for step in _steps(path, set()) if step.is_dir())
    return next((step for step in steps if not step.stat().st_mode & stat.S_IXOTH), None)


def _steps(path: Path, followed: set[Path]) -> Iterator[Path]:
    """Yield each directory and link through which the kernel reaches *path*, and *path* itself."""
    for step in (*reversed(path.parents), path):
        yield step
        link = Path(os.path.realpath(step.parent), step.name)
        if link.is_symlink() and link not in followed:
            followed.add(link)
            yield from _steps(link.parent / link.readlink(), followed)


def _describe_exposure(path: Path, *, is_passed: bool = False) -> str:
    """Return who else can write to *path*. If it *is_passed*, adding an entry does no harm."""
    try:
        status = path.lstat()
    except FileNotFoundError, NotADirectoryError:
        return _describe_exposure(path.parent)  # whoever can write there can create it

    mode = status.st_mode
    if status.st_uid not in _TRUSTED_IDS:
        return f"{path} is not owned by root"
    if stat.S_ISLNK(mode) or (is_passed and mode & stat.S_ISVTX):
        return ""
    if mode & stat.S_IWOTH:
        return f"{path} is writable by all users"
    # With an ACL, the group's bits are the limit for all users and groups that it names.
    if mode & stat.S_IWGRP and (status.st_gid != 0 or _has_acl(path)):
        return f"{path} is writable by a group or through an ACL"
    return ""


def _has_acl(path: Path) -> bool:
    try:
        return "system.posix_acl_access" in os.listxattr(path)
    except OSError:  # the file system has no ACLs
        return False
