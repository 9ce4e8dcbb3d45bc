"""Change a job's record through the local daemon, and retry while the cluster is unavailable."""

import time
from typing import Final

from pcsx.client import Client
from pcsx.common.job_runs import JobRecord
from pcsx.errors import PcsxError
from pcsx.services.job.swapping import Change, swap_record

_CALL_TIMEOUT_S: Final = 5.0
_RETRY_S: Final = 0.5


def update_record(socket: str, resource: str, change: Change, retry_s: float) -> JobRecord | None:
    """Commit *change*, and return the result. Raise `PcsxError` if it fails for *retry_s*."""
    deadline_s = time.monotonic() + retry_s
    while True:
        try:
            with Client(socket, _CALL_TIMEOUT_S) as client:
                return swap_record(client.call, resource, change)
        except PcsxError:  # there is no quorum, or the daemon is restarting
            if time.monotonic() >= deadline_s:
                raise
            time.sleep(_RETRY_S)
