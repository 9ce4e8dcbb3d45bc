"""`pcsx job`: show the runs of scheduled jobs, run one now, and clear what went wrong."""

import math
import time
from typing import Final

from pcsx.catalog.model import parse_key
from pcsx.catalog.tables import SCHEDULED_AGENTS
from pcsx.change.intent import Intent
from pcsx.cib.edit import tree
from pcsx.cib.edit.read import agent_of, agents_everywhere, require_resource
from pcsx.common.job_runs import JobRecord, JobRun
from pcsx.errors import Failed, TimedOut
from pcsx.protocol import GetJobRecord, GetStatus, RunAgent
from pcsx.services.job.rules import clear_troubles, rewind_to
from pcsx.services.job.swapping import swap_record
from pcsx.shell.change.temporary import retry
from pcsx.shell.context import WAIT_S
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.output.running import nodes_of
from pcsx.system.polling import poll
from pcsx.text.job_texts import describe_run

_POLL_S: Final = 0.5
_CLAIM_WAIT_S: Final = 60.0
_REQUEST_MS: Final = 50_000
"""systemd does not answer while it is reloading, which takes long on a busy node."""

command = CommandGroup(
    "job",
    """Show and run scheduled jobs. `pcsx recipe app` with schedule= creates one.

    \b
    Example:
        pcsx job history backup
    """,
)


def _find_job(run: Run, name: str) -> str:
    """Return the job resource that *name* is, or that the group *name* contains."""
    run.live_only("the runs are recorded in the cluster")
    cib = run.cib()
    require_resource(cib, name)

    element = tree.resource(tree.configuration(cib.tree), name)
    members = [] if element is None else [item.get("id", "") for item in tree.primitives(element)]
    jobs = [id for id in members if agent_of(cib, id) in SCHEDULED_AGENTS]
    if len(jobs) == 1:
        return jobs[0]

    known = [id for id, agent in agents_everywhere(cib) if parse_key(agent) in SCHEDULED_AGENTS]
    hint = f"The jobs are {', '.join(known)}." if known else "See pcsx recipe app --help."
    raise Failed(f"{name} has several jobs" if jobs else f"{name} is not a job", hint)


def _read_runs(run: Run, job: str) -> list[JobRun]:
    record = run.source.call(GetJobRecord(job))["record"]
    return record["runs"] if record else []


@command.verb("history", usage="ID", intent=Intent.READS)
def history(run: Run, words: list[str]) -> None:
    """List a job's last 10 runs, and up to 30 earlier ones that went wrong.

    \b
    Example:
        pcsx job history backup
    """
    job = _find_job(run, words[0])
    # Unlike the newest record, this is available without quorum.
    record = run.source.call(GetStatus())["cluster"].get("job_records", {}).get(job)
    runs = record["runs"] if record else []

    run.give({"id": job, "runs": runs})
    lines = [f"The {describe_run(entry)}" for entry in runs]
    run.print("\n".join(lines) or f"{words[0]} has not been due yet.")


@command.verb("run", usage="ID", intent=Intent.WAITS_ITSELF)
def run_now(run: Run, words: list[str]) -> None:
    """Run a job now, for example to repeat a failed run. With --wait, fail if the run fails.

    \b
    Example:
        pcsx job run backup --wait
    """
    perform_run(run, words[0], run.wait_s)


def perform_run(run: Run, name: str, wait_s: float | None) -> None:
    """Begin a run of the job *name*. With *wait_s*, raise `Failed` unless it succeeds by then."""
    job = _find_job(run, name)
    nodes = sorted(nodes_of(run.cib(), job))
    if len(nodes) != 1:
        raise Failed(f"{name} is not active on one node", f"To see why, run: pcsx why {name}")
    if not run.acts(f"run {name} on {nodes[0]}"):
        return

    earlier = {entry["id"] for entry in _read_runs(run, job)}
    agent = ":".join(agent_of(run.cib(), job) or ())
    reply = run.source.call(RunAgent(agent, "run", job, timeout_ms=_REQUEST_MS, node=nodes[0]))
    if reply["rc"] or reply["status"]:
        raise Failed(f"cannot run {name} on {nodes[0]}: {reply['reason']}")

    run.mark_changed()
    new_run = _await_run(run, job, earlier, None)
    if wait_s is not None:
        new_run = _await_run(run, job, earlier, wait_s)

    run.give({"id": job, "run": new_run})
    if new_run["result"] in ("failed", "interrupted"):
        raise Failed(f"the {describe_run(new_run)}", f"To read its output, run: pcsx logs {name}")
    run.done(f"The {describe_run(new_run)}.")


def _await_run(run: Run, job: str, earlier: set[str], wait_s: float | None) -> JobRun:
    """Return the first run that is not among the *earlier* ones, once it has begun or ended."""
    limit_s = _CLAIM_WAIT_S if wait_s is None else wait_s or WAIT_S
    for _ in poll(limit_s, _POLL_S):
        started = (entry for entry in retry(lambda: _read_runs(run, job)) if entry["started_s"])
        new_run = next((entry for entry in started if entry["id"] not in earlier), None)
        if new_run is not None and (wait_s is None or new_run["result"] != "running"):
            return new_run
        if new_run is not None and new_run["reason"]:
            run.progress({"text": f"The {describe_run(new_run)}."})
    raise TimedOut(f"the run of {job}", limit_s, f"To follow it, run: pcsx job history {job}")


@command.verb("clear", usage="ID")
def clear(run: Run, words: list[str]) -> None:
    """Stop reporting a job's runs that went wrong, without repeating them.

    \b
    Example:
        pcsx job clear backup
    """
    job = _find_job(run, words[0])
    if not run.acts(f"clear the problems of {words[0]}"):
        return

    def change(record: JobRecord | None) -> JobRecord | None:
        return record and rewind_to(clear_troubles(record, math.inf), int(time.time()))

    swap_record(run.source.call, job, change)
    run.mark_changed()
    run.done(f"Cleared the problems of {words[0]}.")
