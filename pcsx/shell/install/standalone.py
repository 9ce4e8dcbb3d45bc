"""Install and remove the standalone binary, and the runtimes that it has unpacked.

A *runtime* is the directory with one build's Python and libraries (`contrib/onefile/launcher.c`).
"""

import contextlib
import hashlib
import os
import re
import shutil
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from pcsx import __version__
from pcsx.errors import Failed
from pcsx.shell.install import trust
from pcsx.system.programs import run_program

BINARY: Final = "usr/local/bin/pcsx"
RUNTIMES: Final = "usr/local/lib/pcsx"
_OLD_RUNTIMES: Final = "var/cache/pcsx"
"""Where releases up to 0.5 unpacked themselves."""
_TRAILER_SIZE: Final = 59
_ABANDONED_S: Final = 3600
"""The age at which a directory is no longer being unpacked."""


def running_binary() -> Path | None:
    """Return the standalone binary that has started this process, or None."""
    path = sys._xoptions.get("pcsx_binary")
    return Path(path) if isinstance(path, str) else None


def running_build() -> str:
    """Return the id of the running binary's build."""
    return Path(sys.prefix).name


def program() -> Path | None:
    """Return the binary that units and links should name, or None if this is not a binary."""
    binary = running_binary()
    installed = Path("/", BINARY)
    return installed if binary and installed.is_file() and not installed.is_symlink() else binary


def check_machine(*, allows_downgrade: bool) -> None:
    """Raise `Failed` if installing the running binary on this machine would be unsafe."""
    require_no_package()
    # The installed binary is not checked, because it is replaced if another user can change it.
    paths = [Path("/", f"{BINARY}.new"), Path("/", RUNTIMES, running_build())]
    trust.require_root_only(paths, "Correct its owner and permissions, and try again.")
    if not allows_downgrade:
        require_no_downgrade(Path("/", BINARY))
    # The packages make the same check. Their maintenance is not needed, as no file in use changes.
    words = ["/bin/sh", f"{sys.prefix}/bin/pause", "--check"]
    result = run_program(words)
    if result.returncode:
        reason, _, hint = result.stderr.strip().partition("\n")
        raise Failed(reason.removeprefix("pcsx: ").removesuffix("."), hint)


def require_no_package() -> None:
    """Raise `Failed` if a package has installed pcsx. The binary's units would hide its own."""
    if os.path.exists("/usr/share/pcsx/hooks"):
        raise Failed(
            "pcsx is installed from a package on this machine",
            "Use the package manager to upgrade or remove it.",
        )


def require_no_downgrade(installed: Path) -> None:
    """Raise `Failed` if *installed* is a later release, whose state this one may not read."""
    # Root must not run a file that another user could have changed. It is replaced unasked.
    if not os.access(installed, os.X_OK) or trust.find_exposure([installed]):
        return
    with contextlib.suppress(OSError):
        words = [str(installed), "--version"]
        shown = run_program(words).stdout.strip()
        if _version_in(shown) > _version_in(__version__):
            raise Failed(
                f"{installed} is {shown}, which is newer than {__version__}",
                "An older daemon might not start on this node. To install it anyway, run:\n"
                f"{running_binary()} --force install-unit",
            )


def _version_in(text: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", text)[:3]]


def install(binary: Path, build: str, root: Path) -> list[Path]:
    """Copy *binary*, whose id is *build*, below *root* and unpack it; return the changed paths."""
    content = binary.read_bytes()
    target = root / BINARY
    # The file may belong to another user, who could have replaced it since root started it.
    if hashlib.sha256(content[:-_TRAILER_SIZE]).hexdigest()[:32] != build:
        raise Failed(f"{binary} is damaged, or has changed since it was started", "Copy it again.")

    if _is_installed(target, content):
        _unpack(target, root)
        return []

    target.parent.mkdir(parents=True, exist_ok=True)
    # The previous binary stays in place until this one is on disk and has been seen to run.
    with tempfile.TemporaryDirectory(prefix=".pcsx-", dir=target.parent) as directory:
        staged = Path(directory, target.name)
        with staged.open("wb") as file:
            file.write(content)
            file.flush()
            os.fchmod(file.fileno(), 0o755)
            os.fsync(file.fileno())
        _unpack(staged, root)
        staged.replace(target)
    return [target]


def _is_installed(target: Path, content: bytes) -> bool:
    if target.is_symlink() or not target.exists():
        return False
    status = target.stat()  # `sudo mv` keeps the owner
    is_protected = (status.st_uid, status.st_mode & 0o7777) == (os.geteuid(), 0o755)
    return is_protected and target.read_bytes() == content


def _unpack(binary: Path, root: Path) -> None:
    """Have *binary* unpack its runtime now, because the units without root could not."""
    result = run_program([str(binary), "--version"], env={"PCSX_CACHE": str(root / RUNTIMES)})
    if result.returncode:
        reason = result.stderr.partition("\n")[0].removeprefix("Error: ")
        raise Failed(reason or f"the binary exited with status {result.returncode}")


def remove_unused_runtimes(root: Path, keep: str = "") -> None:
    """Delete the runtimes below *root* that no other process uses, except the build *keep*."""
    # A daemon whose restart was put off still runs its agents from the previous runtime.
    in_use = {part for program in _running_programs() for part in Path(program).parts}
    for parent in (root / RUNTIMES, root / _OLD_RUNTIMES):
        for runtime in list(parent.glob("*")):
            with contextlib.suppress(OSError):  # the next installation tries again
                if runtime.name not in (keep, *in_use) and _is_disposable(runtime):
                    # Under its own name, a half-deleted runtime would count as unpacked.
                    shutil.rmtree(runtime.rename(parent / f".unpacking-{runtime.name[-32:]}"))
        with contextlib.suppress(OSError):
            parent.rmdir()


def _is_disposable(runtime: Path) -> bool:
    if runtime.name.startswith(".unpacking-"):
        return time.time() - runtime.stat().st_mtime > _ABANDONED_S
    return re.fullmatch("[0-9a-f]{16,32}", runtime.name) is not None


def _running_programs() -> Iterator[str]:
    """Yield the path by which each other process was started."""
    for process in Path("/proc").glob("[0-9]*"):
        if process.name != str(os.getpid()):
            with contextlib.suppress(OSError):  # it has exited
                yield os.fsdecode((process / "cmdline").read_bytes().partition(b"\0")[0])
