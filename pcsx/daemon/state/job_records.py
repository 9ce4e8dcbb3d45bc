"""The part of the ledger that holds the record of each scheduled job (`common/job_runs.py`)."""

import json
from collections.abc import Container, Iterable

from pcsx.common.job_runs import JobRecord, StoredJobRecord
from pcsx.common.lean import dataclass


@dataclass(frozen=True, slots=True)
class JobRecordSwapped:
    """Log entry: the JSON *record* replaces that of *resource*, if that still has *revision*."""

    resource: str
    revision: int
    record: str


class JobRecords:
    """The records by resource. The revision of each is the index of the entry that wrote it."""

    def __init__(self, rows: Iterable[tuple[str, int, str]] = ()) -> None:
        self._stored = {resource: (revision, record) for resource, revision, record in rows}

    def __bool__(self) -> bool:
        return bool(self._stored)

    def apply(self, index: int, fact: JobRecordSwapped) -> None:
        """Apply the committed entry at *index*."""
        revision, _ = self._stored.get(fact.resource, (0, ""))
        # Otherwise two writers that have read the same record could both claim one run.
        if revision == fact.revision:
            self._stored[fact.resource] = index, fact.record

    def retain_only(self, resources: Container[str]) -> None:
        """Delete the records of all other resources."""
        self._stored = {id: stored for id, stored in self._stored.items() if id in resources}

    def read(self, resource: str) -> StoredJobRecord:
        """Return the record of *resource*, if it has one, and its revision."""
        revision, record = self._stored.get(resource, (0, "null"))
        return {"revision": revision, "record": json.loads(record)}

    def read_all(self) -> dict[str, JobRecord]:
        """Return all records by resource."""
        return {id: json.loads(record) for id, (_, record) in sorted(self._stored.items())}

    def to_json(self) -> list[tuple[str, int, str]]:
        """Return the rows from which the constructor restores the records."""
        return [(id, *stored) for id, stored in sorted(self._stored.items())]
