"""The progress of a takeover from Pacemaker, stored so that a later run can resume or undo it."""

import json
from dataclasses import asdict, field
from pathlib import Path
from typing import Final

from pcsx.cib.document import Cib
from pcsx.common.lean import dataclass
from pcsx.errors import Failed
from pcsx.shell.base.user_dirs import directory
from pcsx.system.files import write_atomically

_CONFIGURATION: Final = "pacemaker.xml"
_CARRIED: Final = "carried.xml"


@dataclass(slots=True)
class TakeoverProgress:
    """The steps done, in order, and what is needed to undo them."""

    cluster: str = ""
    maintenance: str = ""
    """The value of maintenance-mode in Pacemaker before the takeover; empty: not set."""
    done: list[str] = field(default_factory=list)
    has_sbd: bool = False
    """Whether Pacemaker uses disk-based SBD, so that pcsx's own SBD service must replace sbd."""
    imported_epoch: int = -1
    """The epoch of the pcsx cluster after the import. With it, Pacemaker's CIB is still current."""
    was_restarted: bool = False
    """Whether the way back has started Pacemaker, which then had to probe the resources."""

    @classmethod
    def read(cls) -> TakeoverProgress:
        """Return the stored progress, or that of a takeover that has not begun."""
        try:
            return cls(**json.loads(_file().read_text("utf-8")))
        except FileNotFoundError:
            return cls()
        except (OSError, ValueError, TypeError) as error:
            raise Failed(f"cannot read {_file()}: {error}") from error

    def write(self) -> None:
        """Store the progress by an atomic rename."""
        path = _file()
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        write_atomically(path, json.dumps(asdict(self)), mode=0o644)

    def forget(self) -> None:
        """Delete the stored progress, because the takeover has ended."""
        _file().with_name(_CARRIED).unlink(missing_ok=True)
        _file().unlink(missing_ok=True)

    def keep_configuration(self, text: bytes) -> Path:
        """Store Pacemaker's CIB beside the progress, readable by its owner; return its path."""
        return _keep(_CONFIGURATION, text)

    def configuration(self) -> Cib:
        """Return Pacemaker's stored CIB, or an empty one if there is none."""
        return _kept(_CONFIGURATION)

    def keep_carried(self, cib: Cib) -> None:
        """Store Pacemaker's *cib*, whose running state is being carried over to pcsx."""
        _keep(_CARRIED, cib.to_bytes())

    def carried(self) -> Cib:
        """Return the CIB of `keep_carried`, or an empty one if there is none."""
        return _kept(_CARRIED)


def _keep(name: str, text: bytes) -> Path:
    path = _file().with_name(name)
    path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    write_atomically(path, text)
    return path


def _kept(name: str) -> Cib:
    try:
        return Cib.from_bytes(_file().with_name(name).read_bytes())
    except OSError:
        return Cib.from_bytes(b"<cib/>")


def _file() -> Path:
    return directory("takeover") / "progress.json"
