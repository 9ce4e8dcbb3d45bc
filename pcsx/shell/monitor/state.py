"""Read the state of the cluster from the daemon, from Pacemaker or from a file."""

from datetime import UTC, datetime

from pcsx.cib.document import Cib
from pcsx.shell.core.run import Run
lazy from pcsx.common.status_model import Status
lazy from pcsx.pe.model import WorkingSet
lazy from pcsx.protocol import GetStatus
lazy from pcsx.shell.pacemaker.detection import find_pacemaker
lazy from pcsx.status.build import status_object


def read_state(run: Run) -> tuple[Status, WorkingSet]:
    """Return the state as `pcsx-status/1`, and the scheduler's working set that it comes from."""
    if not run.is_live:
        if cluster := find_pacemaker(run):
            return cluster.read_status()
        return status_object(run.cib(), None, datetime.now(UTC))

    live = run.source.call(GetStatus())
    return status_object(Cib.from_bytes(live["cib"].encode()), live, datetime.now(UTC))
