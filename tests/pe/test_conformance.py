"""The conformance cases that are recorded as passing in `baseline.json` still pass."""

import os
from pathlib import Path

import pytest

from tests.outside import needs_scheduler_cases
from tests.pe import grade


@pytest.mark.parametrize(
    "folder", [pytest.param("scheduler", marks=needs_scheduler_cases), "scheduler-more"]
)
def test_no_golden_case_that_passed_is_lost(folder: str) -> None:
    results = grade.judge_all(grade.cases(folder), jobs=min(2, os.cpu_count() or 1))
    assert results and grade.lost(results) == []
    still_equal = [name for name in grade.DELIBERATE if name in results and not results[name][0]]
    assert still_equal == []


def test_deliberate_differences_are_documented() -> None:
    manual = (Path(__file__).parents[2] / "docs/internals/scheduler.md").read_text(encoding="utf-8")
    assert [name for name in grade.DELIBERATE if name not in manual] == []
