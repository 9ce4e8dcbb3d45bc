"""Give a revision the data that belongs to it, between the program's stop and its start."""

from __future__ import annotations

import os
import sys

from pcsx.services.deployment.agent.gate import ClientGate
from pcsx.services.deployment.config import Deployment
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.volume.agent.data_sets import DataSets, new_label
from pcsx.services.volume.agent.directories import copy_tree, is_mounted
from pcsx.services.volume.agent.programs import run
from pcsx.services.volume.kept_data import DataSet, choose_swap, find_last_revision


def swap_if_due(deployment: Deployment) -> None:
    """Raise `ActionFailed` or `OSError` unless the program can start on the live directories."""
    sets = DataSets(deployment.volume)
    sets.settle(deployment.data)
    if due := choose_swap(sets.list(), deployment.data_request, deployment.migration):
        sets.swap(due)


def _list_replaceable(sets: DataSets) -> list[DataSet]:
    """Return the sets without writes of their own, which the next copy replaces."""
    return [data for data in sets.list() if not find_last_revision(data)]


def _measure_bytes(*paths: str) -> int:
    # Files come and go while the program is running.
    output = run("du", "--summarize", "--total", "--block-size=1", "--", *paths, accepted=(0, 1))
    return int(output.splitlines()[-1].split()[0])


def _needs_copy(deployment: Deployment) -> bool:
    """A copy that is still gated stays, because a failure returns to before the first deploy."""
    sets = DataSets(deployment.volume)
    has_volume = bool(deployment.volume) and is_mounted(sets.root)
    return has_volume and not any(data["is_gated"] for data in sets.list())


def require_space_for_copy(deployment: Deployment) -> None:
    """Raise `ActionFailed` if the data could not be copied before a migration."""
    if not _needs_copy(deployment):
        return

    sets = DataSets(deployment.volume)
    live = [path for item in deployment.data if os.path.isdir(path := sets.root + item)]
    replaceable = [data["path"] for data in _list_replaceable(sets)]
    freed_bytes = _measure_bytes(*replaceable) if replaceable else 0
    if live:
        sets.require_space(_measure_bytes(*live) - freed_bytes)


def copy_before_migration(deployment: Deployment) -> None:
    """The copy is on the volume, so it survives the loss of this node."""
    if not _needs_copy(deployment):
        return

    sets = DataSets(deployment.volume)
    name = f"migration-{os.urandom(6).hex()}"
    with sets.creating(name) as path:
        for data in _list_replaceable(sets):
            sets.delete(data["name"])

        for directory in deployment.data:
            os.makedirs(os.path.dirname(path + directory), exist_ok=True)
            copy_tree(sets.root + directory, path + directory)
        sets.mark_gated(name)
        sets.write_label(name, deployment.data, new_label(migration=deployment.migration))


def guard_copy(deployment: Deployment) -> None:
    """Hold back the clients while the data can go back. The file service lets them in."""
    sets = DataSets(deployment.volume)
    gate = ClientGate(deployment.volume)
    with gate.locked():
        if deployment.migration and any(data["is_gated"] for data in sets.list()):
            try:
                gate.close(deployment.migration, deployment.gate)
                return
            except (ActionFailed, OSError) as failure:
                print(f"{failure}, so a rollback will leave the data as it is", file=sys.stderr)

        sets.clear_gated()
        gate.open()
