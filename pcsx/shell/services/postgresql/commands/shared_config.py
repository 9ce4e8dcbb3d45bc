"""The settings and pg_hba rules that the cluster stores for all servers of a database."""

import time
from collections.abc import Callable, Iterator
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.edit import read, resources
from pcsx.common.health import SETTINGS_REJECTED
from pcsx.common.readiness_model import StartReport
from pcsx.errors import Failed, Finding, NoCluster, PcsxError
from pcsx.protocol import CheckReadiness, GetStatus, Tool
from pcsx.services.postgresql.agent.hba import decode_rules
from pcsx.services.postgresql.agent.server_report import (
    ServerReport,
    attribute_of,
    checksum,
    decode_reports,
)
from pcsx.services.postgresql.agent.settings import decode_settings
from pcsx.shell.core.run import Run
from pcsx.shell.services.postgresql.commands.database import Database
lazy from pcsx.shell.output.running import nodes_of

APPLY_S: Final = 15.0
"""How long to wait for the servers to apply a change, so that the result can be reported."""
VALIDATE_S: Final = 300.0
_POLL_S: Final = 0.2

type Reports = dict[str, ServerReport]


def stored_settings(cib: Cib, database: Database) -> dict[str, str]:
    """Return the server parameters that *cib* has for all nodes."""
    try:
        return decode_settings(read.every_parameter(cib, database.server).get("settings", ""))
    except ValueError as error:
        raise Failed(
            f"the 'settings' parameter of {database.server} is malformed ({error})",
            f"To remove it, run: pcsx resource update {database.server} settings=",
        ) from None


def stored_rules(cib: Cib, database: Database) -> list[str]:
    """Return the pg_hba rules that *cib* has for all nodes."""
    return decode_rules(read.every_parameter(cib, database.server).get("hba", ""))


def read_reports(run: Run, database: Database) -> Reports:
    """Return the report of each running server, by node."""
    words = ("--query", "--all", f"--name={attribute_of(database.server)}")
    return decode_reports(run.source.call(Tool("attrd_updater", words))["stdout"])


def await_reports(
    run: Run, database: Database, is_done: Callable[[Reports], bool], seconds: float
) -> Reports:
    """Return the reports as soon as they satisfy *is_done*, or after *seconds*."""
    deadline_s = time.monotonic() + seconds
    while not is_done(reports := read_reports(run, database)) and time.monotonic() < deadline_s:
        time.sleep(_POLL_S)
    return reports


def store(run: Run, database: Database, parameter: str, value: str) -> None:
    """Have the nodes validate a new *value* of `settings` or `hba`, commit it, and report."""

    def edit(base: Cib) -> Cib:
        return resources.update(base, database.server, instance={parameter: value}, meta={})

    candidate = edit(run.cib())
    if run.is_live and candidate != run.cib():
        run.judge(_validate(run, database, candidate))
    if run.change(edit) and run.is_live and not run.flag("dry-run"):
        _report_outcome(run, database)


def _validate(run: Run, database: Database, candidate: Cib) -> Iterator[Finding]:
    # Nodes check only resources that should run. This copy is never committed.
    ids = [database.id, database.server]
    text = resources.manage(resources.enable(candidate, ids), ids).to_bytes().decode()
    answers: dict[str, StartReport] = {}
    for node in run.source.call(GetStatus())["nodes"]:
        try:
            if node["online"]:
                request = CheckReadiness(node["name"], text)
                answers[node["name"]] = run.source.call(request, timeout_s=VALIDATE_S)
        except NoCluster:
            raise
        except PcsxError as error:
            message = f"the change was not validated on {node['name']}: {error}"
            yield Finding.warning("not-checked", database.id, message)
    if not read_reports(run, database):
        message = "no server is running, so it is unknown whether clients could still connect"
        yield Finding.warning("not-checked", database.id, message)
    yield from validation_findings(database, answers)


def validation_findings(database: Database, answers: dict[str, StartReport]) -> list[Finding]:
    """Return the errors in the nodes' *answers* to `CheckReadiness`."""
    nodes_by_error: dict[str, list[str]] = {}
    is_validated = False
    for node, answer in sorted(answers.items()):
        fault = answer["faults"].get(database.server, "")
        cause = answer.get("causes", {}).get(database.server)
        if reason := answer["unchecked"].get(database.server):
            nodes_by_error.setdefault(f"the change cannot be validated ({reason})", []).append(node)
        elif cause == SETTINGS_REJECTED:
            nodes_by_error.setdefault(fault, []).append(node)
        # The agent checks the settings first, so any other fault means that they have passed.
        is_validated |= bool(fault) or database.server in answer["validated"]
    messages = [f"on {', '.join(nodes)}, {error}" for error, nodes in nodes_by_error.items()]
    if not messages and not is_validated:
        messages = ["no node could validate the change"]
    code = "cannot-start"
    return [Finding.error(code, database.id, message, force=code) for message in messages]


def _report_outcome(run: Run, database: Database) -> None:
    parameters = read.every_parameter(run.cib(), database.server)
    wanted = checksum(parameters.get("settings", ""), parameters.get("hba", ""))

    def is_applied(reports: Reports) -> bool:
        return all(report.applied == wanted for report in reports.values())

    reports = await_reports(run, database, is_applied, APPLY_S)
    for node in nodes_of(run.cib(), database.server):
        if node not in reports or reports[node].applied != wanted:
            text = f"{node} has not applied the change yet"
            hint = "The node is busy or in maintenance. For details, run: pcsx postgresql show"
            run.warn(text, subject=database.id, hint=hint)
        if node in reports:
            for error in reports[node].errors:
                run.warn(f"{node} {error}", subject=database.id)
    if pending := sorted({name for report in reports.values() for name in report.pending}):
        run.print(
            f"A restart is required to apply {', '.join(pending)}. Run: pcsx postgresql restart "
            f"{database.id}"
        )
