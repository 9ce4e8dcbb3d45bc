"""Records the parameters that each resource was started with, so its stop uses the same ones.

The records let a restarted daemon stop a resource even if the configuration has changed since. Each
resource has a small file in the run directory, which is emptied at reboot. Only root can read the
files, because parameters may be secret. A `RecordedOperation` names an operation, the `StartRecord`
to store for it, and the file.
"""

import contextlib
import json
import os
from pathlib import Path
from typing import Final

from pcsx.agents.invoke import STARTED
from pcsx.agents.types import Exit, RecordedOperation, StartRecord
from pcsx.system.files import write_atomically
from pcsx.system.machine_boot import machine_boot

_SUFFIX: Final = ".json"
RUNNING_CODES: Final = frozenset((0, 8, 190, 191))
"""Exit codes of a probe that found the resource running."""


def record_begin(operation: RecordedOperation | None) -> None:
    """Mark the resource's record as in progress, before a start or stop runs."""
    if operation is not None and operation.task in ("start", "stop"):
        with contextlib.suppress(OSError):  # the operation continues without the record
            _write(operation, in_progress=True)


def record_result(operation: RecordedOperation | None, exit: Exit) -> None:
    """Update or delete the resource's record according to the result of *operation*.

    If a start or stop ran but did not succeed, the record stays in progress.
    """
    if operation is None:
        return
    with contextlib.suppress(OSError):
        if exit.errno is not None and operation.task == "start":
            os.unlink(operation.file)  # the agent never ran
        # After a timeout the resource's state is unknown, so the record is left as it is.
        elif exit.timed_out:
            return
        elif operation.task == "stop" and exit.code == 0:
            os.unlink(operation.file)
        elif (operation.task == "start" and exit.code == 0) or (
            operation.task == "monitor" and exit.code in RUNNING_CODES
        ):
            _write(operation, in_progress=False)


def forget(file: str) -> None:
    """Delete the record in *file*."""
    with contextlib.suppress(OSError):
        os.unlink(file)


def read(run_dir: str) -> tuple[tuple[str, StartRecord], ...]:
    """Return the parameters of the resources started since the machine booted, by resource."""
    records: list[tuple[str, StartRecord]] = []
    for file in sorted(Path(run_dir, STARTED).glob(f"*{_SUFFIX}")):
        try:
            record = json.loads(file.read_bytes())
            if record["boot"] != machine_boot():
                file.unlink()
                continue
            params = tuple((str(name), str(value)) for name, value in record["params"])
            standard, provider, type_ = map(str, record["agent"])
            # Files written by release 0.2.0 lack the key `tracked`. They count as untracked,
            # because that release also kept the files of resources whose history was deleted.
            in_progress = bool(record["busy"])
            tracked = record.get("tracked") is True
            started = StartRecord((standard, provider, type_), params, in_progress, tracked)
            records.append((file.name.removesuffix(_SUFFIX), started))
        except OSError, ValueError, KeyError, TypeError:
            continue
    return tuple(records)


def _write(operation: RecordedOperation, *, in_progress: bool) -> None:
    """Write the record atomically. It need not survive a crash of the machine."""
    started = operation.started
    record = {
        "boot": machine_boot(),
        "agent": started.agent,
        "params": started.params,
        "busy": in_progress,
        "tracked": True,
    }
    os.makedirs(os.path.dirname(operation.file), mode=0o700, exist_ok=True)
    write_atomically(operation.file, json.dumps(record), is_durable=False)
