"""Describe the last backup of each service, and report those that are missing or overdue."""

from collections.abc import Iterator
from datetime import datetime

from pcsx.common import problem_kinds as kinds
from pcsx.common.job_runs import JobRecord, new_backup_record
from pcsx.common.problems import Problem, new_problem
from pcsx.common.status_model import BackupStatus, Status
from pcsx.text.job_texts import format_time
from pcsx.text.redact import HIDDEN, masked


def describe_backup(resource: str, to: str, record: JobRecord | None) -> BackupStatus:
    destination = masked("to", to.strip())
    backup = record.get("backup") if record else None

    # What is in a former repository is not known to be anywhere now.
    # The exporter and a read-only web UI cannot compare the two.
    if backup is None or destination not in (backup["destination"], HIDDEN):
        backup = new_backup_record(destination)
    return BackupStatus(
        resource=resource,
        destination=destination,
        completed_s=backup["completed_s"],
        tested_s=backup["tested_s"],
        overdue_s=backup["overdue_s"],
    )


def backup_problems(status: Status) -> Iterator[Problem]:
    """The age of the last backup counts, so a job that never runs or never ends is reported too."""
    for service in status.get("services", ()):
        if (backup := service.get("backup")) is None:
            continue

        id = service["id"]
        if not backup["resource"]:
            yield new_problem(
                kinds.BACKUP_MISSING, f"The data of {id} has no backup.", resources=[id]
            )
        elif not backup["completed_s"]:
            text = f"{id} has no complete backup yet."
            yield new_problem(kinds.BACKUP_OVERDUE, text, resources=[id])
        elif 0 < backup["overdue_s"] < datetime.fromisoformat(status["at"]).timestamp():
            text = f"The last complete backup of {id} is from {format_time(backup['completed_s'])}."
            yield new_problem(kinds.BACKUP_OVERDUE, text, resources=[id])
