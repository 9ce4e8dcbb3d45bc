"""The figures that tests with real nodes see, which are printed in one table at the end."""

from collections.abc import Callable, Generator
from typing import Any, Final

import pytest
from tabulate import tabulate

type Figure = Callable[[str, str, float | str], None]
"""Notes a figure: of which situation, of what, and how much. A number means seconds."""
_NOTED: Final[list[tuple[str, str, str]]] = []


@pytest.fixture(scope="session")
def figure() -> Figure:
    def note(situation: str, what: str, value: float | str) -> None:
        _NOTED.append((situation, what, value if isinstance(value, str) else f"{value:.2f} s"))

    return note


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Move the figures to the test's report, because another process may print them."""
    report = yield
    report.figures = _NOTED[:]
    _NOTED[:] = []
    return report


def pytest_terminal_summary(terminalreporter: Any) -> None:
    reports = (report for group in terminalreporter.stats.values() for report in group)
    if figures := [row for report in reports for row in getattr(report, "figures", ())]:
        terminalreporter.write_sep("=", "figures seen")
        terminalreporter.write_line(tabulate(figures, ("situation", "what", "figure")))
