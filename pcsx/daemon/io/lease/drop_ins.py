"""The drop-ins that have systemd attach a resource's filter before a unit runs any command.

They exist on every node and at all times, so they also apply when systemd restarts a unit or an
administrator starts it, and a failover waits for no reload.
"""

from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from pcsx.system.files import write_atomically

UNITS_DIRECTORY: Final = Path("/run/systemd/system")
FILTER_DROP_IN: Final = "zz-pcsx-lease.conf"
_SETTING: Final = "IPEgressFilterPath="


class FilterDropIns:
    """The drop-ins in the unit *directory*."""

    def __init__(self, directory: Path = UNITS_DIRECTORY) -> None:
        self._directory = directory
        self.installed: dict[str, Path] = {}
        """The pinned program of each unit."""

        for path in directory.glob(f"*.d/{FILTER_DROP_IN}"):
            with suppress(OSError):
                _, _, program = path.read_text(errors="replace").partition(_SETTING)
                self.installed[path.parent.name.removesuffix(".d")] = Path(program.strip())

    def list_units(self, program: Path) -> frozenset[str]:
        """Return the units that get *program*."""
        return frozenset(unit for unit, path in self.installed.items() if path == program)

    def update(self, wanted: Mapping[str, Path]) -> None:
        """Give exactly the *wanted* units their program. Raise `OSError`."""
        for unit, program in wanted.items():
            if self.installed.get(unit) != program:
                self._write(unit, program)

        for unit in self.installed.keys() - wanted.keys():
            path = self._locate(unit)
            path.unlink(missing_ok=True)
            del self.installed[unit]
            with suppress(OSError):  # it has other drop-ins
                path.parent.rmdir()

    def _write(self, unit: str, program: Path) -> None:
        section = unit.rpartition(".")[2].capitalize()
        text = (
            "# pcsx drops this unit's packets while the node has no lease.\n"
            f"[{section}]\n{_SETTING}{program}\n"
        )

        path = self._locate(unit)
        path.parent.mkdir(exist_ok=True)
        write_atomically(path, text, mode=0o644, is_durable=False)
        self.installed[unit] = program

    def _locate(self, unit: str) -> Path:
        return self._directory / f"{unit}.d" / FILTER_DROP_IN
