"""Run every test on one commit, and sum up: `sudo make qualify [STEPS="live storm"]`.

Each step of `.ci/run all` runs in a clone of the commit, whatever happened to the step before. The
logs and results are kept for that commit. A second call leaves out the steps that have passed and,
within the other steps, the test files that have. This program needs only the standard library.

Two steps run at a time. The first steps in the list need processor time, and the last ones mostly
wait for machines, so one *lane* takes steps from each end.
"""

import argparse
import json
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter, deque
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final

from tests import results

PROGRESS_S: Final = 60
CLEANUP_S: Final = 60
"""How long the tests may take to clean up after an interruption."""
SLOWEST_FILES: Final = 10
ENCLOSED: Final = (
    "unshare",
    "--pid",
    "--mount",
    "--mount-proc",
    "--fork",
    "--kill-child",
    "sh",
    "-ec",
    'mkdir -p /run/netns; mount -t tmpfs tmpfs /run/netns; exec "$@"',
    "-",
)
"""When a command in here ends, the kernel ends its processes, mounts and network namespaces."""
INTERRUPTED: Final = threading.Event()


class Step:
    """A step of `.ci/run all`, and the files in *folder* that keep its results."""

    def __init__(self, folder: Path, name: str) -> None:
        self.name = name
        self.log, self.record, self.notes, self._runs = (
            folder / f"{name}.{suffix}" for suffix in ("log", "tests", "notes", "runs")
        )

    @property
    def runs(self) -> list[tuple[int | None, float]]:
        """Return the exit status and the seconds of each run; no status if it was interrupted."""
        return json.loads(self._runs.read_text()) if self._runs.exists() else []

    @property
    def state(self) -> str:
        if not self.runs:
            return "not run"
        return {None: "interrupted", 0: "passed"}.get(self.runs[-1][0], "FAILED")

    @property
    def minutes(self) -> float:
        return sum(seconds for _, seconds in self.runs) / 60

    def counts(self) -> str:
        outcomes = Counter(last.outcome for last in results.latest(results.read(self.record)))
        return ", ".join(f"{count} {outcome}" for outcome, count in sorted(outcomes.items()))

    def run(self, command: list[str], environment: dict[str, str]) -> None:
        """Run *command*, and print the progress until it ends."""
        began = time.monotonic()
        status = None
        self.notes.write_text("")
        own = {"PCSX_TEST_RECORD": str(self.record), "PCSX_TEST_SUMMARY": str(self.notes)}
        print(f"{self.name}: started; its log is {self.log}", flush=True)
        with self.log.open("a") as log:
            # Linux shares the processors between sessions, so that no step starves the other.
            process = subprocess.Popen(
                command,
                env=environment | own,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        try:
            reported = began
            while (status := _wait(process, 1)) is None and not INTERRUPTED.is_set():
                if time.monotonic() - reported >= PROGRESS_S:
                    reported = time.monotonic()
                    minutes = (reported - began) / 60
                    print(f"{self.name}: {minutes:.0f} min  {self.counts()}", flush=True)
        finally:
            self._runs.write_text(json.dumps([*self.runs, (status, time.monotonic() - began)]))
            if status is None:
                _interrupt(process)
        print(f"{self.name}: {self.state}  {self.counts()}", flush=True)


def _wait(process: subprocess.Popen[bytes], seconds: float) -> int | None:
    try:
        return process.wait(seconds)
    except subprocess.TimeoutExpired:
        return None


def _interrupt(process: subprocess.Popen[bytes]) -> None:
    try:
        os.killpg(process.pid, signal.SIGINT)
        _wait(process, CLEANUP_S)
    finally:
        process.kill()
        process.wait()


def summary(commit: str, steps: list[Step]) -> str:
    """Return the state of each step, and the tests that need attention."""
    lines = [f"Results for commit {commit}:", ""]
    lists: dict[str, list[str]] = {"Failed": [], "Repeated": [], "Skipped": []}
    file_seconds = Counter[str]()
    totals = Counter[str]()
    for step in steps:
        lines += [f"  {step.name:12} {step.state:11} {step.minutes:5.1f} min  {step.counts()}"]
        attempts = results.read(step.record)
        latest = results.latest(attempts)
        totals.update(last.outcome for last in latest)
        for last in latest:
            file_seconds[f"{step.name}: {last.test.partition('::')[0]}"] += last.seconds
        reasons = Counter(last.reason for last in latest if last.outcome == "skipped")
        found = {
            "Failed": [last.name for last in latest if last.outcome == "failed"],
            "Repeated": results.repeated(attempts),
            "Skipped": [f"{count} tests: {reason}" for reason, count in reasons.most_common()],
        }
        # The scripts of a step note what they have left out altogether.
        notes = step.notes.read_text().splitlines() if step.notes.exists() else []
        found["Skipped"] += [note[9:] for note in notes if note.startswith("skipped: ")]
        if step.state == "FAILED" and not found["Failed"]:
            found["Failed"] += [f"see {step.log}"]
        if any(status for status, _ in step.runs[:-1]) and not found["Repeated"]:
            found["Repeated"] += ["the step has failed in an earlier run"]
        for title, entries in found.items():
            lists[title] += [f"{step.name}: {entry}" for entry in entries]
    slowest = file_seconds.most_common(SLOWEST_FILES)
    lists["Slowest files"] = [f"{seconds / 60:4.1f} min  {file}" for file, seconds in slowest]
    for title, entries in lists.items():
        lines += ["", f"{title}:", *(f"  {entry}" for entry in entries or ["none"])]
    passed = sum(step.state == "passed" for step in steps)
    lines += [
        "",
        f"{passed} of {len(steps)} steps passed.",
        f"{totals['passed']} passed, {totals['failed']} failed, {totals['skipped']} skipped",
    ]
    return "\n".join(line.rstrip() for line in lines)


def _output(*command: str | Path) -> str:
    return subprocess.check_output(command, text=True).strip()


def _run_steps(steps: list[Step], source: Path, commit: str) -> None:
    """Run those of *steps* that have not passed yet, in two lanes."""
    pending = deque(step for step in steps if step.state != "passed")
    with ThreadPoolExecutor() as pool:
        ends = (pending.popleft, pending.pop)
        for lane in [pool.submit(_run_lane, take_step, source, commit) for take_step in ends]:
            lane.result()


def _run_lane(take_step: Callable[[], Step], source: Path, commit: str) -> None:
    """Run one step after another in a clone of *source*, until none is left."""
    # Under /var/tmp, because the machines' disks are too large for a /tmp in memory.
    with tempfile.TemporaryDirectory(prefix="pcsx-ci.", dir="/var/tmp") as place:
        os.chmod(place, 0o755)
        clone = Path(place, "clone")
        git = ("git", "-c", f"safe.directory={source}", "-c", f"safe.directory={source}/.git")
        _output(*git, "clone", "--quiet", "--no-checkout", source, clone)
        _output("git", "-C", clone, "checkout", "--quiet", commit)
        defaults = {"PCSX_TEST_DATA": str(source.parent / "shared")}
        while not INTERRUPTED.is_set():
            try:
                step = take_step()
            except IndexError:
                return
            # The ids of processes that an earlier step has left in files mean nothing to this one.
            with tempfile.TemporaryDirectory(dir=place) as scratch:
                os.chmod(scratch, 0o755)
                places = {"PCSX_CI_PLACE": f"{place}/run", "PCSX_TEST_MACHINES": scratch}
                command = [*ENCLOSED, str(clone / ".ci/run"), "all", step.name]
                step.run(command, defaults | dict(os.environ) | places)


def main() -> int:
    parser = argparse.ArgumentParser(prog="make qualify")
    parser.add_argument("steps", nargs="*", help="by default, all")
    parser.add_argument("--results", type=Path, default=Path("/var/tmp/pcsx-qualify"))
    given = parser.parse_args()
    source = Path.cwd()
    known = _output(source / ".ci/run", "--list").split()
    if unknown := set(given.steps) - set(known):
        parser.error(f"unknown step {min(unknown)}; steps: {' '.join(known)}")
    if os.geteuid() != 0:
        parser.error("most steps need root: sudo make qualify")
    git = ("git", "-c", f"safe.directory={source}")
    commit = _output(*git, "rev-parse", "HEAD")
    if _output(*git, "--no-optional-locks", "status", "--porcelain"):
        print("Warning: changes that are not committed are not tested.")
    folder = given.results.resolve() / commit[:12]
    folder.mkdir(parents=True, exist_ok=True)
    steps = [Step(folder, name) for name in known]
    chosen = [step for step in steps if step.name in (given.steps or known)]
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):  # a background job ignores SIGINT
        signal.signal(number, lambda *_: INTERRUPTED.set())
    began = time.monotonic()
    _run_steps(chosen, source, commit)
    if INTERRUPTED.is_set():
        print("Interrupted. Run the same command again to go on.")
    text = f"{summary(commit, steps)}\nThis run took {(time.monotonic() - began) / 60:.0f} min."
    (folder / "summary").write_text(f"{text}\n")
    print(f"\n{text}")
    return int(any(step.state != "passed" for step in chosen))


if __name__ == "__main__":
    sys.exit(main())
