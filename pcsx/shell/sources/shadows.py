"""Shadow configurations (`pcsx cib`): edited like files, committed to the cluster as one change.

A shadow is two files in the user's state directory: the edited configuration, and the one it was
created from, so that a commit can do a three-way merge with the cluster's. `use` applies to the
commands of one shell. That shell is identified by its process id and start time, so that other
scripts of the same user are not affected.
"""

import os
import re
from pathlib import Path
from typing import Final

from pcsx.errors import Failed, Finding, NotSupported, Refused, unknown
from pcsx.shell.base import user_dirs
from pcsx.shell.base.called import is_called
from pcsx.system.process_state import (
    start_time_of,
)
lazy from pcsx.cib.document import Cib

LIVE: Final = "live"
"""The name for the running cluster, which is not a shadow."""

VARIABLES: Final = ("PCSX_SHADOW", "CIB_shadow")
"""Environment variables that name the shadow configuration; the second is Pacemaker's."""

FILE_VARIABLE: Final = "CIB_file"
"""Environment variable that names a file to use instead of the cluster, as in Pacemaker."""

_DIRECTORY_VARIABLE: Final = "CIB_shadow_dir"
"""Environment variable for the directory of `crm_shadow`'s shadows."""

_NAME: Final = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}")


def path(name: str) -> Path:
    """Return the file of the shadow *name*; raises `Refused` if the name is invalid."""
    if name == LIVE or not _NAME.fullmatch(name):
        text = f"'{name}' is not a valid shadow configuration name"
        hint = (
            "Use letters, digits, '_', '.' and '-'. The name 'live' refers to the cluster itself."
        )
        raise Refused([Finding.error("copy-name", name, text, hint=hint)])
    return user_dirs.directory("copies") / f"{name}.xml"


def base_path(name: str) -> Path:
    """Return the file with the configuration that the shadow *name* was created from."""
    return path(name).with_suffix(".base")


def existing(name: str) -> Path:
    """Return the file of the shadow *name*; raises `Failed` if it does not exist."""
    file = path(name)
    if not file.exists():
        raise Failed(
            *unknown("shadow configuration", name, names(), "To list them, run: pcsx cib list")
        )
    return file


def names() -> list[str]:
    """Return the names of all shadows."""
    return sorted(file.stem for file in user_dirs.directory("copies").glob("*.xml"))


def read(name: str) -> tuple[Cib, Cib]:
    """Return the configuration that the shadow *name* was created from, and the present one."""
    current = existing(name).read_bytes()
    try:
        base = base_path(name).read_bytes()
    except OSError:
        base = current
    return Cib.from_bytes(base), Cib.from_bytes(current)


def write(name: str, base: Cib, changed: Cib | None = None) -> None:
    """Create the shadow *name* from *base*, with the changes that lead to *changed*."""
    try:
        path(name).parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        for target, cib in ((base_path(name), base), (path(name), changed)):
            target.touch(mode=0o600)
            target.write_bytes((base if cib is None else cib).to_bytes())
    except OSError as error:
        raise Failed(f"cannot write {path(name)}: {error.strerror}") from error


def delete(name: str) -> None:
    """Delete the shadow *name*."""
    existing(name).unlink()
    base_path(name).unlink(missing_ok=True)
    if in_use() == name:
        use(LIVE)


def use(name: str) -> None:
    """Make the commands of the calling shell use the shadow *name*, or the cluster for `live`."""
    marker = _marker()
    if name == LIVE:
        marker.unlink(missing_ok=True)
        return
    existing(name)
    try:
        marker.write_text(f"{start_time_of(os.getppid())} {name}")
    except OSError as error:
        raise Failed(f"cannot write {marker}: {error.strerror}") from error


def in_use() -> str:
    """Return the shadow in use by the calling shell or the environment, or an empty string."""
    if selected := _shadow_from_environment():
        return "" if selected == LIVE else selected
    try:
        start, _, name = _marker().read_text().partition(" ")
    except OSError:
        return ""
    return name if start == start_time_of(os.getppid()) else ""


def file_in_use(name: str = "", *, ignores_copies: bool = False) -> str | None:
    """Return the file to work on instead of the running cluster, or None for the cluster.

    The order is: the shadow *name*, what the environment names (a shadow before a file, as for
    Pacemaker's tools), then the shadow that the calling shell uses. *ignores_copies* skips shadows.
    """
    selected = "" if ignores_copies else name or _shadow_from_environment()
    if selected and selected != LIVE:
        return str(_find_shadow_file(selected))
    if path := os.environ.get(FILE_VARIABLE):
        return path
    used = "" if ignores_copies or selected else in_use()
    # CIB_port means another cluster. Ignoring it would change the local one instead.
    if not used and os.environ.get("CIB_port") and not is_called("pcsx"):  # noqa: SIM112
        raise NotSupported(
            "CIB_port and CIB_server are not supported; run the command on a node of that cluster"
        )
    return str(existing(used)) if used else None


def _shadow_from_environment() -> str:
    """Return the shadow that the environment names, or an empty string."""
    return next(filter(None, map(os.environ.get, VARIABLES)), "")


def _find_shadow_file(name: str) -> Path:
    """Return the file of the shadow *name*, which may have been created by `crm_shadow`."""
    if not path(name).exists():
        home = os.environ.get("HOME") or "/"
        default_directory = "/var/lib/pacemaker/cib" if os.geteuid() == 0 else f"{home}/.cib"
        crm_shadow_file = Path(
            os.environ.get(_DIRECTORY_VARIABLE) or default_directory, f"shadow.{name}"
        )
        if crm_shadow_file.exists():
            return crm_shadow_file
    return existing(name)


def _marker() -> Path:
    return user_dirs.directory("copies") / f"use-{os.getppid()}"
