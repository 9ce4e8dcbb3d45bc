"""Writes and removes the start guards of systemd units, and their permits.

`common/start_guards.py` describes both. `units.py` calls this, because it knows the units' states.
"""

import contextlib
import os
from collections.abc import Callable, Collection
from pathlib import Path
from typing import Final

from pcsx.common.start_guards import (
    GUARD_FILE,
    PERMITS_DIRECTORY,
    UNITS_DIRECTORY,
    find_guards,
    render_guard,
)
from pcsx.system.files import write_atomically

_CONSEQUENCE: Final = "so a start outside the cluster is not prevented"


class GuardFiles:
    """The guards in the directory *units*, and the permits in the directory *permits*."""

    def __init__(
        self,
        warn: Callable[[str], None],
        units: str = UNITS_DIRECTORY,
        permits: str = PERMITS_DIRECTORY,
    ) -> None:
        self._warn = warn
        self._units = Path(units)
        self._permits = Path(permits)
        self._members: dict[str, frozenset[str]] = {}
        """The other units of each managed unit's service. Their permits are links to its own."""

    def set_members(self, unit: str, members: frozenset[str]) -> None:
        """Let *members* start whenever *unit* may."""
        # A former member keeps its guard for a moment, and must be able to start.
        former_members = self._members.get(unit, frozenset()) - members
        self._members[unit] = members
        for member in sorted(former_members | members):
            self._link_member(member)

    def prune_members(self, *, guarded: frozenset[str], resource_units: frozenset[str]) -> None:
        """Forget the members of units that are not *guarded*, and those that are resources now."""
        for unit in sorted(self._members.keys() - guarded):
            self.set_members(unit, frozenset())
            del self._members[unit]

        # These get permits of their own, which a link must not replace.
        self._members = {unit: members - resource_units for unit, members in self._members.items()}

    def _link_member(self, member: str) -> None:
        owners = [self._permits / unit for unit in self._members if member in self._members[unit]]

        # Of several services, one that is running here may need the member.
        owners.sort(key=lambda permit: (not permit.exists(), permit))
        self._write_link(member, str(owners[0]) if owners else os.devnull)

    def _relink_members(self, unit: str) -> None:
        for member in sorted(self._members.get(unit, ())):
            self._link_member(member)

    def permit(self, unit: str) -> None:
        """Let *unit* start. This never blocks, because the permits are in memory."""
        self.permit_while(unit, os.devnull)

    def permit_while(self, unit: str, path: str) -> None:
        """Let *unit* start whenever *path* exists. systemd's condition follows the link."""
        self._write_link(unit, path)
        self._relink_members(unit)

    def _write_link(self, unit: str, path: str) -> None:
        staged = self._permits / f".{unit}"
        try:
            self._permits.mkdir(parents=True, exist_ok=True)
            staged.unlink(missing_ok=True)
            staged.symlink_to(path)
            staged.replace(self._permits / unit)
        except OSError as error:
            self._warn(f"cannot permit the start of {unit} ({error.strerror})")

    def revoke(self, unit: str) -> None:
        """Keep *unit* from starting, if it has a guard."""
        try:
            (self._permits / unit).unlink(missing_ok=True)
        except OSError as error:
            self._warn(f"cannot remove the permit of {unit} ({error.strerror}), {_CONSEQUENCE}")
        self._relink_members(unit)

    def write(self, units: Collection[str]) -> bool:
        """Guard exactly *units*; return whether any file has changed."""
        has_changed = False
        existing = find_guards(self._units)
        for unit in sorted({*units, *existing}):
            path = self._units / f"{unit}.d" / GUARD_FILE
            try:
                if unit in units:
                    has_changed |= _write_guard(path, render_guard(unit).encode())
                else:
                    _remove_guard(path)
                    has_changed = True
            except OSError as error:
                self._warn(f"cannot update {path} ({error.strerror}), {_CONSEQUENCE}")
        return has_changed


def _write_guard(path: Path, content: bytes) -> bool:
    """Write the guard durably, because it matters most after a power cut; return if it changed."""
    if path.exists() and path.read_bytes() == content:
        return False

    path.parent.mkdir(exist_ok=True)
    write_atomically(path, content, mode=0o644)
    return True


def _remove_guard(path: Path) -> None:
    path.unlink()
    with contextlib.suppress(OSError):  # it has the administrator's drop-ins
        path.parent.rmdir()
