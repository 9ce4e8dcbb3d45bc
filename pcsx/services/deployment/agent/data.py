"""Give a revision the data that belongs to it, between the program's stop and its start."""

from __future__ import annotations

from pcsx.services.deployment.config import Deployment
from pcsx.services.volume.agent.data_sets import DataSets
from pcsx.services.volume.kept_data import choose_swap


def swap_if_due(deployment: Deployment) -> None:
    """Raise `ActionFailed` or `OSError` unless the program can start on the live directories."""
    sets = DataSets(deployment.volume)
    sets.settle(deployment.data)
    if due := choose_swap(sets.list(), deployment.data_request, deployment.migration):
        sets.swap(due)
