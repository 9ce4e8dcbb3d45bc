"""Runs many jobs of the simulator, and keeps their results so that batches can be added up."""

import gc
import json
import multiprocessing
import signal
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Final

from tests.sim import edits, losses, operations, waiting
from tests.sim.chaos import Chaos
from tests.sim.swarm.scenario import Scenario

MODELS: Final[dict[str, Callable[..., Counter[str]]]] = {
    "edits": edits.check,
    "waiting": waiting.check,
    "operations": operations.check,
    "losses": losses.check,
}
"""Checks against an exact model, which would not hold under arbitrary faults."""
FAILURE_MAX: Final = 300
CPU_LIMIT_S: Final = 300


@dataclass(frozen=True)
class Job:
    """A scenario as JSON, or a seed of one of the `MODELS`."""

    name: str
    scenario: str = ""
    model: str = ""
    seed: int = 0


@dataclass
class Result:
    job: Job
    failure: str = ""
    occurred: list[str] = field(default_factory=list)
    counts: dict[str, int] = field(default_factory=dict)
    cpu_s: float = 0.0
    story: str = ""
    """The events of a scenario that failed."""


class Results:
    """The latest result of each job. With a *file*, they outlive the process."""

    def __init__(self, file: Path | None = None) -> None:
        self._file = file
        self.by_name: dict[str, Result] = {}
        lines = file.read_text().splitlines() if file is not None and file.exists() else []
        for line in lines:
            try:
                fields = json.loads(line)
            except ValueError:
                continue  # the batch was interrupted while it wrote this line
            result = Result(**fields | {"job": Job(**fields["job"])})
            self.by_name[result.job.name] = result

    def add(self, result: Result) -> None:
        self.by_name[result.job.name] = result
        if self._file is None:
            return
        with self._file.open("a") as output:
            output.write("\n" + json.dumps(asdict(result) | {"story": ""}))
        if result.story:
            Path(f"{self._file}.{result.job.name.replace('/', '.')}.log").write_text(result.story)

    @property
    def failed(self) -> list[Result]:
        return [result for result in self.by_name.values() if result.failure]

    @property
    def covered(self) -> list[list[str]]:
        """Return what occurred in each scenario that ran to its end."""
        return [result.occurred for result in self.by_name.values() if result.occurred]


def run_job(job: Job, *, is_verbose: bool = False) -> Result:
    """Run *job*; if *is_verbose*, print its events."""
    result = Result(job)
    began_s = time.process_time()
    chaos = None
    try:
        if job.model:
            result.counts = dict(MODELS[job.model](job.seed, is_verbose=is_verbose))
        else:
            chaos = Chaos(Scenario.from_json(job.scenario))
            chaos.run()
            result.occurred = sorted(chaos.occurred)
    except Exception as error:
        result.failure = (str(error).partition("\n")[0] or type(error).__name__)[:FAILURE_MAX]
    result.cpu_s = round(time.process_time() - began_s, 2)
    trace = "\n".join((*chaos.cluster.trace, job.scenario, "")) if chaos is not None else ""
    if result.failure:
        result.story = trace
    if is_verbose:
        print(trace, end="")
    return result


def run_jobs(jobs: list[Job], processes: int) -> Iterator[Result]:
    """Run *jobs* in so many child processes, and yield their results in order."""
    pool = ProcessPoolExecutor(processes, multiprocessing.get_context("fork"), _prepare_process)
    try:
        yield from pool.map(_run_limited, jobs)
    finally:
        pool.shutdown(cancel_futures=True)


def _prepare_process() -> None:
    def give_up(*_: object) -> None:
        raise TimeoutError(f"the run needs more than {CPU_LIMIT_S} s of processor time")

    signal.signal(signal.SIGPROF, give_up)
    gc.freeze()
    gc.disable()  # one collection after each job is much cheaper


def _run_limited(job: Job) -> Result:
    signal.setitimer(signal.ITIMER_PROF, CPU_LIMIT_S)
    result = run_job(job)
    gc.collect()
    return result
