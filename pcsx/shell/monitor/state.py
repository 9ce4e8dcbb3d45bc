"""Read the state of the cluster from the daemon, from Pacemaker or from a file."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING

from pcsx.cib.document import Cib
from pcsx.shell.core.run import Run

if TYPE_CHECKING:
    from pcsx.common.status_model import Status
    from pcsx.pe.model import WorkingSet


def read_state(run: Run) -> tuple[Status, WorkingSet]:
    """Return the state as `pcsx-status/1`, and the scheduler's working set that it comes from."""
    from pcsx.status.build import status_object

    if not run.is_live:
        from pcsx.shell.pacemaker.detection import find_pacemaker

        if cluster := find_pacemaker(run):
            return cluster.read_status()
        return status_object(run.cib(), None, datetime.now(UTC))
    from pcsx.protocol import GetStatus

    live = run.source.call(GetStatus())
    return status_object(Cib.from_bytes(live["cib"].encode()), live, datetime.now(UTC))
