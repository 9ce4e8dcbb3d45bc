"""Render the addresses, ports, data and schedule of each service, for `pcsx status`."""

from collections.abc import Iterator, Sequence

lazy from pcsx.common.status_model import BackupStatus, JobStatus, ServiceDetails
lazy from pcsx.text.job_texts import describe_run, format_time


def service_lines(services: Sequence[ServiceDetails]) -> list[str]:
    """Return a line for each service, and two for each of its jobs."""
    width = max((len(service["id"]) for service in services), default=0)
    lines = []
    for service in services:
        name = service["id"]
        for text in _describe_service(service):
            lines.append(f"{name:<{width}}  {text}")
            name = ""
    return lines


def _describe_service(service: ServiceDetails) -> Iterator[str]:
    settings = {
        "address": service["addresses"],
        "port": [port.removesuffix("/tcp") for port in service["ports"]],
        "data": service["data"],
    }
    if texts := [f"{label} {' '.join(items)}" for label, items in settings.items() if items]:
        yield ", ".join(texts)
    for job in service["jobs"]:
        yield from _describe_job(job)
    if "backup" in service:
        yield _describe_backup(service["backup"])


def _describe_backup(backup: BackupStatus) -> str:
    if not backup["completed_s"]:
        return "no backup"
    tested = f"last tested {format_time(backup['tested_s'])}" if backup["tested_s"] else "untested"
    return f"last backup {format_time(backup['completed_s'])}, {tested}"


def _describe_job(job: JobStatus) -> Iterator[str]:
    next_run = f", next run {format_time(job['next_s'])}" if job["next_s"] else ""
    yield f"schedule {job['schedule']} ({job['timezone']}){next_run}"
    if job["last_run"] is not None:
        yield f"the {describe_run(job['last_run'])}"
