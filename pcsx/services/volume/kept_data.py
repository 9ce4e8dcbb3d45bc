"""Decide about the *data sets* that a volume has beside its live directories.

A set is a restored backup, a copy from before a migration, or data that one of those has replaced.
A *swap* exchanges a set with the live directories while the program is stopped.
"""

from collections.abc import Sequence
from typing import TypedDict


class SetLabel(TypedDict):
    """What is written before a swap, which then needs no space on the volume."""

    inodes: dict[str, int]
    """Those of the set's own directories. One that differs has been swapped since."""
    time_s: int
    revision: int
    """The revision that has last run on these files; 0 if they are a backup or a copy."""
    migration: int
    """The migration before which they were copied, if any."""
    request: str
    """The deployment with this `data_request` swaps them in."""
    replaced_revision: int
    """The revision whose data the set has after that."""


class DataSet(TypedDict):
    name: str
    path: str
    label: SetLabel
    swapped_s: int
    """When it was swapped; 0 if it has not been."""
    is_gated: bool
    """Whether no client has reached the program since this copy was taken."""


def choose_swap(sets: Sequence[DataSet], request: str, migration: int) -> DataSet | None:
    """Return the set to swap in before a revision with this *request* and *migration* starts."""
    waiting = [data for data in sets if not data["swapped_s"]]
    for data in waiting:
        if request and data["label"]["request"] == request:
            return data

    # Without the gate, going back would lose writes that clients have seen acknowledged.
    for data in waiting:
        if data["is_gated"] and migration < data["label"]["migration"]:
            return data
    return None


def is_fetched(data: DataSet) -> bool:
    """Return whether it is a backup that has not been swapped in."""
    return not (data["swapped_s"] or data["label"]["revision"] or data["label"]["migration"])


def find_last_revision(data: DataSet) -> int:
    """Return the revision whose clients have left this data; 0 if it has no writes of its own."""
    return data["label"]["replaced_revision" if data["swapped_s"] else "revision"]


def find_time_s(data: DataSet) -> int:
    """Return the moment that the set shows."""
    return data["swapped_s"] or data["label"]["time_s"]
