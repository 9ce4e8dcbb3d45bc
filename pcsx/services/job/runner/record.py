"""Change a job's record in the replicated log, with compare-and-swap."""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from pcsx.client import Client
from pcsx.common.job_runs import JobRecord
from pcsx.errors import PcsxError
from pcsx.protocol import GetJobRecord, SwapJobRecord

if TYPE_CHECKING:
    from pcsx.shell.context import Source

_CALL_TIMEOUT_S: Final = 5.0
_RETRY_S: Final = 0.5

Change = Callable[[JobRecord | None], JobRecord | None]
"""Returns the new record. It may be called again, also with a record that has its own change."""


def update_record(socket: str, resource: str, change: Change, retry_s: float) -> JobRecord | None:
    """Commit *change*, and return the result. Raise `PcsxError` if it fails for *retry_s*."""
    deadline_s = time.monotonic() + retry_s
    while True:
        try:
            with Client(socket, _CALL_TIMEOUT_S) as client:
                return swap_record(client, resource, change)
        except PcsxError:  # there is no quorum, or the daemon is restarting
            if time.monotonic() >= deadline_s:
                raise
            time.sleep(_RETRY_S)


def swap_record(daemon: Client | Source, resource: str, change: Change) -> JobRecord | None:
    """Commit *change* through *daemon*, again for each other writer that was faster."""
    stored = daemon.call(GetJobRecord(resource))
    while True:
        wanted = change(stored["record"])
        if wanted == stored["record"]:
            return wanted

        text = json.dumps(wanted, separators=(",", ":"))
        stored = daemon.call(SwapJobRecord(resource, stored["revision"], text))
        if stored["record"] == wanted:
            return wanted
