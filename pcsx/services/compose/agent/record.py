"""What the agent remembers of a stack's last start on this node, until the node reboots.

Monitors and stops use this instead of the Compose file, which may have been edited or broken since.
"""

import json
import os
from pathlib import Path
from typing import Final, NamedTuple

from pcsx.services.compose.config_stack import Stack
from pcsx.system.files import write_atomically
from pcsx.text.typed_json import decode

MIGRATION: Final = "migration"
"""The version of the containers that a migration has started."""


class StackRecord(NamedTuple):
    stack: Stack
    version: str
    """A digest of the stack's definition and images."""
    started_s: float
    """The monotonic time at which the start ended; 0 before that."""
    is_active: bool = True
    """Whether no stop has been confirmed since."""
    container_ids: tuple[str, ...] = ()
    completed: tuple[str, ...] = ()
    """The one-shot services that have done their job."""


def locate_run_directory() -> Path:
    return Path(os.environ.get("PCSX_RUN_DIR", "/run/pcsx"))


def locate_file(project: str, suffix: str) -> Path:
    """Return the path of one of the agent's files for *project*."""
    return locate_run_directory() / "compose" / f"{project}.{suffix}"


def locate_override(project: str) -> Path:
    """Return the Compose file with what the cluster changes in the stack."""
    return locate_file(project, "override.json")


def write_file(path: Path, text: str) -> None:
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    write_atomically(path, text, mode=0o644, is_durable=False)


def load_record(project: str) -> StackRecord | None:
    """Return the record of *project*; None if there is none that this release can read."""
    try:
        return decode(StackRecord, json.loads(locate_file(project, "json").read_bytes()))
    except OSError, ValueError:
        return None


def save_record(record: StackRecord) -> None:
    write_file(locate_file(record.stack.project, "json"), json.dumps(record))
