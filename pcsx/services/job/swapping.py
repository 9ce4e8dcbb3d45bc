"""Change a job's record in the replicated log, with compare-and-swap."""

import json
from collections.abc import Callable

from pcsx.common.job_runs import JobRecord, StoredJobRecord
from pcsx.protocol import GetJobRecord, Request, SwapJobRecord

type Change = Callable[[JobRecord | None], JobRecord | None]
"""Returns the new record. It may be called again, also with a record that has its own change."""


def swap_record(
    call: Callable[[Request[StoredJobRecord]], StoredJobRecord], resource: str, change: Change
) -> JobRecord | None:
    """Commit *change* through the daemon's *call*, again for each other writer that was faster."""
    stored = call(GetJobRecord(resource))
    while True:
        wanted = change(stored["record"])
        if wanted == stored["record"]:
            return wanted

        text = json.dumps(wanted, separators=(",", ":"))
        stored = call(SwapJobRecord(resource, stored["revision"], text))
        if stored["record"] == wanted:
            return wanted
