"""Keep a job's service stopped for a run that has asked for it (`shell/core/job_stops.py`).

The stop is a temporary change. Once the runner no longer renews its lease, for whatever reason, the
cluster starts the service again.
"""

import time
from threading import Event
from typing import Final

from pcsx.client import Client
from pcsx.common.job_runs import find_service_stop
from pcsx.errors import PcsxError
from pcsx.protocol import GetJobRecord, RenewLease
from pcsx.services.job.runner.plan import JobPlan
from pcsx.services.job.runner.systemd import systemctl

_RENEWAL_S: Final = 2.0
_SILENCE_MAX_S: Final = 10.0
"""Together with one more attempt, this is less than the lease of a temporary change."""


def sustain_service_stop(plan: JobPlan, id: str, has_ended: Event) -> str:
    """Renew any stop until the run *id* *has_ended*. If the run must be ended, return why."""
    until_s = 0
    renewed_s = time.monotonic()

    while not has_ended.wait(_RENEWAL_S):
        try:
            until_s = _renew_stop(plan, id)
            renewed_s = time.monotonic()
        except PcsxError:  # there is no quorum, or the daemon is restarting
            pass
        if not until_s:
            continue

        if time.time() >= until_s:
            reason = "it kept its service stopped for longer than drain_timeout"
        elif time.monotonic() - renewed_s >= _SILENCE_MAX_S:
            reason = "the cluster was unavailable while its service was stopped"
        else:
            continue

        # A run that went on would work on the files of a running service, and still succeed.
        systemctl("stop", "--", plan.service, check=False)
        return reason
    return ""


def _renew_stop(plan: JobPlan, id: str) -> int:
    """Renew the stop of the run *id*, and return its time limit; 0 if the service is running."""
    with Client(plan.socket, _RENEWAL_S) as client:
        record = client.call(GetJobRecord(plan.resource))["record"]
        stop = find_service_stop(record, id) if record else None
        if stop is None or not stop["until_s"]:
            return 0

        for name in stop["clients"]:
            client.call(RenewLease(name))
        return stop["until_s"]
