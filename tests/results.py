"""The record of which tests have run, with one line of JSON for each attempt.

`tests.twice` appends to it as each test ends, so the record outlives an interruption.
"""

import json
from collections.abc import Iterable
from pathlib import Path
from typing import Literal, NamedTuple

Outcome = Literal["passed", "failed", "skipped"]


class Attempt(NamedTuple):
    """One run of a *test*. A *variant* tells runs with different versions of a program apart."""

    variant: str
    test: str
    outcome: Outcome
    seconds: float
    reason: str = ""
    """Why the test was skipped."""

    @property
    def name(self) -> str:
        return f"{self.test} ({self.variant})" if self.variant else self.test


def append(record: Path, attempt: Attempt) -> None:
    with record.open("a") as file:
        print(json.dumps(attempt), file=file)


def read(record: Path) -> list[Attempt]:
    """Return the attempts in *record*, without a last line that is still being written."""
    lines = record.read_text().split("\n")[:-1] if record.exists() else []
    return [Attempt(*json.loads(line)) for line in lines]


def latest(attempts: Iterable[Attempt]) -> list[Attempt]:
    """Return the last attempt of each test."""
    return [*{attempt.name: attempt for attempt in attempts}.values()]


def repeated(attempts: list[Attempt]) -> list[str]:
    """Return the names of the tests that have passed only after a failure."""
    failed = {attempt.name for attempt in attempts if attempt.outcome == "failed"}
    return [
        last.name for last in latest(attempts) if last.outcome != "failed" and last.name in failed
    ]
