"""Run pytest, and repeat the tests that only timed out: `python -m tests.twice [PYTEST'S WORDS]`.

A busy machine makes a sound test late. Any other failure may be a broken promise that shows once in
many runs, so it fails the run, and nothing is repeated. The last lines name the repeated tests and
count the skipped ones by reason. They are also appended to the file that `PCSX_TEST_SUMMARY` names.

If `PCSX_TEST_RECORD` names a record (`results.py`), each result is added to it, and the files whose
tests have all passed there are left out. The tests of one file may depend on each other.

`--defer-skipped=FILE` lists the skipped tests in that file instead of counting them, so that
`--only-deferred=FILE` can run them on a system that has the programs that they need.
"""

import json
import os
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Generator
from pathlib import Path
from typing import Any, Final

import pytest

from tests import results
from tests.waiting import TimedOut

TIME_OUTS: Final = (TimedOut, TimeoutError, subprocess.TimeoutExpired)


def is_time_out(error: BaseException) -> bool:
    """Return whether *error* is a time-out that hides no failed assertion."""
    earlier: BaseException | None = error
    while earlier is not None:
        if isinstance(earlier, AssertionError) and not isinstance(earlier, TimedOut):
            return False
        earlier = earlier.__context__
    return isinstance(error, TIME_OUTS)


# --- inside of pytest -----------------------------------------------------------------------------


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--outcomes", help="file for the failures and the reasons of skipped tests")
    parser.addoption("--only", action="append", default=[], help="run no test but this one")
    parser.addoption("--defer-skipped", type=Path, help="file for the names of the skipped tests")
    parser.addoption("--only-deferred", type=Path, help="run only the tests in that file")
    parser.addoption("--record", type=Path, help="file with the results of earlier runs")
    parser.addoption("--variant", default="", help="what sets this run apart in that file")


class Recorder:
    """Adds each test to the record when it has ended, and its failure to a file beside that."""

    def __init__(self, record: Path, variant: str) -> None:
        self._record = record
        self._variant = variant
        self._phases: dict[str, list[pytest.TestReport]] = {}

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._phases.setdefault(report.nodeid, []).append(report)
        if report.when in ("setup", "call"):  # a crashed worker reports neither, nor a teardown
            return
        phases = self._phases.pop(report.nodeid)
        worst = max(phases, key=lambda phase: (phase.failed, phase.skipped))
        seconds = round(sum(phase.duration for phase in phases), 2)
        reason = _reason_of(worst) if worst.skipped else ""
        attempt = results.Attempt(self._variant, report.nodeid, worst.outcome, seconds, reason)
        results.append(self._record, attempt)
        if worst.failed:  # pytest explains failures only when the run ends, which can take an hour
            with self._record.with_suffix(".failures").open("a") as file:
                print(f"=== {attempt.name}\n{worst.longreprtext}", file=file)


def _reason_of(skipped: Any) -> str:
    if hasattr(skipped, "wasxfail"):
        return f"expected to fail: {skipped.wasxfail}"
    return skipped.longrepr[2].removeprefix("Skipped: ")


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("record") and not hasattr(config, "workerinput"):
        config.pluginmanager.register(Recorder(*map(config.getoption, ("record", "variant"))))


def _function_of(test: str) -> str:
    """Return *test* without its parameters, which may depend on the data that was missing."""
    return test.partition("[")[0]


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if only := config.getoption("only"):
        items[:] = [item for item in items if item.nodeid in only]
    elif listing := config.getoption("only_deferred"):
        deferred = set(listing.read_text().splitlines())
        # A module that is skipped as a whole is listed under the name of its file.
        items[:] = [
            item
            for item in items
            if _function_of(item.nodeid) in deferred or item.nodeid.partition("::")[0] in deferred
        ]
    elif record := config.getoption("record"):
        done = {
            last.test
            for last in results.latest(results.read(record))
            if last.variant == config.getoption("variant") and last.outcome != "failed"
        }
        unfinished = {item.path for item in items if item.nodeid not in done}
        items[:] = [item for item in items if item.path in unfinished]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(call: Any) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    report.timed_out = call.excinfo is not None and is_time_out(call.excinfo.value)
    return report


def pytest_terminal_summary(terminalreporter: Any, config: pytest.Config) -> None:
    if hasattr(config, "workerinput"):
        return
    failures = [*terminalreporter.getreports("failed"), *terminalreporter.getreports("error")]
    skipped = terminalreporter.getreports("skipped")
    if listing := config.getoption("defer_skipped"):
        # Append, because the repetition after a time-out has the same options.
        with listing.open("a") as file:
            file.writelines(f"{_function_of(report.nodeid)}\n" for report in skipped)
        if not config.getoption("only"):  # a repeated test that is skipped must fail the run
            skipped = []

    outcomes = {
        "late": [each.nodeid for each in failures if getattr(each, "timed_out", False)],
        "wrong": [each.nodeid for each in failures if not getattr(each, "timed_out", False)],
        "skipped": [*map(_reason_of, skipped)],
    }
    Path(config.getoption("outcomes")).write_text(json.dumps(outcomes))


# --- around it ------------------------------------------------------------------------------------


def run(words: list[str]) -> tuple[int, dict[str, list[str]]]:
    """Run pytest once; return its exit status and its outcomes."""
    with tempfile.NamedTemporaryFile() as file:
        pytest_ = [sys.executable, "-m", "pytest", "-p", "tests.twice", f"--outcomes={file.name}"]
        status = subprocess.run([*pytest_, *words], check=False).returncode
        return status, json.loads(file.read() or "{}")


def main(words: list[str]) -> int:
    # It is taken out of the environment, because some tests run this program themselves.
    record = os.environ.pop("PCSX_TEST_RECORD", "")
    is_resumed = bool(record and results.read(Path(record)))
    words = [*words, f"--record={record}"] if record else words
    status, outcomes = run(words)
    if is_resumed and status == pytest.ExitCode.NO_TESTS_COLLECTED:
        return 0
    reasons = Counter(outcomes.get("skipped", ()))
    lines = [f"skipped {count}: {reason}" for reason, count in reasons.most_common()]
    late = sorted(set(outcomes.get("late", ())))
    if status == pytest.ExitCode.TESTS_FAILED and late and not outcomes["wrong"]:
        status, again = run([*words, "-n0", *(f"--only={name}" for name in late)])
        status = status or int(bool(again["skipped"]))  # a skipped test has not passed
        lines += [f"repeated after a time-out: {name}" for name in late]
    text = "".join(f"{line}\n" for line in lines)
    print(text, end="")
    if summary := os.environ.get("PCSX_TEST_SUMMARY"):
        with open(summary, "a") as file:
            file.write(text)
    return status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
