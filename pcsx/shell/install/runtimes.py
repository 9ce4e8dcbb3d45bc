"""Find this program's runtime, and delete the runtimes that are no longer needed.

A *runtime* is the directory with one build's Python, libraries and code (`contrib/runtime`). The
packages and the standalone binary unpack each build to a directory that is named by its id, so an
upgrade changes no file under a running program.
"""

import contextlib
import os
import re
import shutil
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

OF_PACKAGES: Final = "usr/lib/pcsx"
OF_BINARY: Final = "usr/local/lib/pcsx"
PREVIOUS: Final = "previous"
"""The link to the runtime that the last upgrade has replaced."""

_SCRIPTS: Final = (
    "run/systemd/system/pcsx-*.service",
    "run/pcsx-volumes/*/fence-peer",
    "run/pcsx/compat/crm_attribute",
)
"""The files that start an interpreter later: jobs' units, DRBD's handlers, and agents' tools."""
_ABANDONED_S: Final = 3600
"""The age at which a directory is no longer being unpacked."""


def running_build() -> str:
    """Return the id of the runtime that this process runs from."""
    return Path(sys.prefix).name


def is_packaged() -> bool:
    """Return whether the deb or the rpm has installed this program."""
    return Path(sys.prefix).parent == Path("/", OF_PACKAGES)


def mark_previous(directory: Path, build: str) -> None:
    """Keep the runtime *build* in *directory* until the next upgrade."""
    link = directory / PREVIOUS
    link.unlink(missing_ok=True)
    link.symlink_to(build)


def remove_unused(root: Path, directory: str, *, keep: str) -> None:
    """Delete the runtimes in *directory* below *root*, except *keep* and those that are needed."""
    parent = root / directory
    # A daemon whose restart was put off runs its agents from its own runtime. Units and handlers
    # name theirs until the next monitor, which in maintenance can be several upgrades away.
    mentions = [keep, *_read_processes(), *_read_scripts(root)]
    # A command that has just started may not be among the processes yet.
    mentions += (os.readlink(path) for path in parent.glob("*") if path.is_symlink())
    _remove(parent, "\n".join(mentions))


def remove_all(root: Path, directory: str) -> None:
    """Delete *directory* below *root*, except for the runtimes that other processes use."""
    parent = root / directory
    (parent / PREVIOUS).unlink(missing_ok=True)
    _remove(parent, "\n".join(_read_processes()))
    with contextlib.suppress(OSError):
        parent.rmdir()


def _remove(parent: Path, mentions: str) -> None:
    for runtime in list(parent.glob("*")):
        with contextlib.suppress(OSError):  # the next installation tries again
            if runtime.name not in mentions and _is_disposable(runtime):
                # Under its own name, a half-deleted runtime would count as unpacked.
                shutil.rmtree(runtime.rename(parent / f".unpacking-{runtime.name[-32:]}"))


def _is_disposable(runtime: Path) -> bool:
    if runtime.name.startswith(".unpacking-"):
        return time.time() - runtime.stat().st_mtime > _ABANDONED_S
    return re.fullmatch("[0-9a-f]{32}", runtime.name) is not None


def _read_processes() -> Iterator[str]:
    """Yield the command line and the program of each other process."""
    for process in Path("/proc").glob("[0-9]*"):
        if process.name != str(os.getpid()):
            with contextlib.suppress(OSError):  # it has exited, or is a kernel thread
                yield os.fsdecode((process / "cmdline").read_bytes())
                yield os.readlink(process / "exe")


def _read_scripts(root: Path) -> Iterator[str]:
    for pattern in _SCRIPTS:
        for script in root.glob(pattern):
            with contextlib.suppress(FileNotFoundError):
                yield os.fsdecode(script.read_bytes())
