"""The record of the applications that are *held* on the node that has their local data.

It is in the log, because it matters most when that node is down. The nodes' reports begin and end a
hold (`readiness/local_data.py`), and the scheduler applies it (`pe/assign/data_holds.py`).
"""

from collections.abc import Collection, Mapping

from pcsx.common.lean import dataclass
from pcsx.common.readiness_model import StartReport
from pcsx.readiness.local_data import list_holding_directories


@dataclass(frozen=True, slots=True)
class DataHold:
    """*resource* has data in *directories* on *node*. Without directories, it is released."""

    resource: str
    node: int
    directories: tuple[str, ...]


def find_hold_changes(
    holds: Mapping[str, DataHold],
    required: Collection[str],
    reports: Mapping[int, StartReport],
    hosts: Mapping[str, Collection[int]],
) -> list[DataHold]:
    """Return the entries that bring *holds* up to date with the members' *reports*.

    *required* are the resources that need their data, and *hosts* the nodes that may run each.
    """
    changes = {id: DataHold(id, 0, ()) for id in holds if id not in required}

    for node, report in sorted(reports.items()):
        for id in report.get("watched_data", ()):
            # A report from before a move must not send a running application back.
            if id not in required or any(host != node for host in hosts.get(id, ())):
                continue

            current = holds.get(id)
            is_running_here = node in hosts.get(id, ())
            if current is not None and current.node != node and not is_running_here:
                continue

            directories = tuple(list_holding_directories(report, id))
            hold = DataHold(id, node, directories)
            # Only the holder can tell that the data is gone.
            is_released = not directories and current is not None and current.node == node
            if is_released or (directories and hold != current):
                changes[id] = hold

    return [changes[id] for id in sorted(changes)]
