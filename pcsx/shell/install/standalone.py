"""Install the standalone binary, and have it unpack its runtime (`contrib/onefile/launcher.c`)."""

import contextlib
import hashlib
import os
import re
import sys
import tempfile
from pathlib import Path
from typing import Final

from pcsx import __version__
from pcsx.errors import Failed
from pcsx.shell.install import runtimes, trust
from pcsx.system.programs import run_program

BINARY: Final = "usr/local/bin/pcsx"
_TRAILER_SIZE: Final = 59


def running_binary() -> Path | None:
    """Return the standalone binary that has started this process, or None."""
    path = sys._xoptions.get("pcsx_binary")
    return Path(path) if isinstance(path, str) else None


def program() -> Path | None:
    """Return the binary that units and links should name, or None if this is not a binary."""
    binary = running_binary()
    installed = Path("/", BINARY)
    return installed if binary and installed.is_file() and not installed.is_symlink() else binary


def check_machine(*, allows_downgrade: bool) -> None:
    """Raise `Failed` if installing the running binary on this machine would be unsafe."""
    require_no_package()
    # The installed binary is not checked, because it is replaced if another user can change it.
    paths = [Path("/", f"{BINARY}.new"), Path("/", runtimes.OF_BINARY, runtimes.running_build())]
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
        if (previous := _read_build(target)) and previous != build:
            runtimes.mark_previous(root / runtimes.OF_BINARY, previous)
        staged.replace(target)
    return [target]


def _read_build(binary: Path) -> str | None:
    """Return the id of *binary*, or None if it is missing or is not a standalone binary."""
    if not binary.is_file():
        return None
    trailer = binary.read_bytes()[-_TRAILER_SIZE:]
    match = re.fullmatch(rb"([0-9a-f]{32})\0[0-9a-f]{16}\0pcsx-bin\0", trailer)
    return match[1].decode() if match else None


def _is_installed(target: Path, content: bytes) -> bool:
    if target.is_symlink() or not target.exists():
        return False
    status = target.stat()  # `sudo mv` keeps the owner
    is_protected = (status.st_uid, status.st_mode & 0o7777) == (os.geteuid(), 0o755)
    return is_protected and target.read_bytes() == content


def _unpack(binary: Path, root: Path) -> None:
    """Have *binary* unpack its runtime now, because the units without root could not."""
    environment = {"PCSX_CACHE": str(root / runtimes.OF_BINARY)}
    result = run_program([str(binary), "--version"], env=environment)
    if result.returncode:
        reason = result.stderr.partition("\n")[0].removeprefix("Error: ")
        raise Failed(reason or f"the binary exited with status {result.returncode}")
