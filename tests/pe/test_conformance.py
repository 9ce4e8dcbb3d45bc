"""The golden cases that passed when `baseline.json` was written pass still."""

from __future__ import annotations

import os

import pytest

from tests.outside import needs_scheduler_cases
from tests.pe import grade


@pytest.mark.parametrize(
    "folder", [pytest.param("scheduler", marks=needs_scheduler_cases), "scheduler-more"]
)
def test_no_golden_case_that_passed_is_lost(folder: str) -> None:
    results = grade.judge_all(grade.cases(folder), jobs=min(2, os.cpu_count() or 1))
    assert results and grade.lost(results) == []
