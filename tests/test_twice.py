"""The second try of the gate forgives a time-out and nothing else."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests import results
from tests.twice import is_time_out
from tests.waiting import TimedOut

TESTS = """
from pathlib import Path
import pytest
from tests.waiting import until

def is_first(name):
    first = not Path(name).exists()
    Path(name).touch()
    return first

def test_late_once():
    until(lambda: not is_first("late"), 0, "a stall")

def test_late_always():
    until(lambda: False, 0, "never")

def test_wrong_once():
    assert not is_first("wrong")

@pytest.mark.skip(reason="needs a tape drive")
def test_tape():
    pass
"""


def run(
    place: Path, chosen: str, *words: str, **variables: str
) -> subprocess.CompletedProcess[str]:
    (place / "test_some.py").write_text(TESTS)
    environment = {
        "PATH": os.environ["PATH"],
        "PYTHONPATH": str(Path(__file__).parents[1]),
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        **variables,
    }
    return subprocess.run(
        [sys.executable, "-m", "tests.twice", "-p", "xdist.plugin", "-k", chosen, *words],
        cwd=place,
        env=environment,
        capture_output=True,
        text=True,
        timeout=300,
    )


def test_a_time_out_is_repeated_and_named_with_the_skipped_tests(tmp_path: Path):
    ran = run(tmp_path, "late_once or tape", "-n1")
    assert ran.returncode == 0, ran.stdout + ran.stderr
    assert ran.stdout.splitlines()[-2:] == [
        "skipped 1: needs a tape drive",
        "repeated after a time-out: test_some.py::test_late_once",
    ]


def test_skipped_tests_are_deferred_to_a_run_that_has_what_they_need(tmp_path: Path):
    (tmp_path / "test_tape_module.py").write_text(
        "import os, pytest\n"
        "if 'TAPE' not in os.environ: pytest.skip('no tape', allow_module_level=True)\n"
        "def test_rewind(): pass\n"
    )
    (tmp_path / "test_other.py").write_text("def test_tape_is_not_needed(): pass")

    first = run(tmp_path, "tape", "-n1", "--defer-skipped=deferred")
    assert first.returncode == 0 and "skipped 1:" not in first.stdout

    second = run(tmp_path, "tape", "-v", "--only-deferred=deferred", TAPE="yes")
    assert "test_rewind PASSED" in second.stdout and "1 passed" in second.stdout
    assert second.stdout.splitlines()[-1] == "skipped 1: needs a tape drive"


@pytest.mark.parametrize("chosen", ["wrong_once or late_once", "late_always"])
def test_a_failed_assertion_and_a_second_time_out_fail_the_run(tmp_path: Path, chosen: str):
    ran = run(tmp_path, chosen)
    assert ran.returncode == 1
    assert ("repeated" in ran.stdout) == (chosen == "late_always")


@pytest.mark.slow
def test_a_run_with_a_record_leaves_out_the_files_that_have_passed(tmp_path: Path):
    (tmp_path / "test_other.py").write_text("def test_tape_is_not_needed(): pass")
    record = tmp_path / "record"

    def attempts(*words: str) -> tuple[int, list[str]]:
        before = len(results.read(record))
        ran = run(tmp_path, "wrong_once or tape", "-n1", *words, PCSX_TEST_RECORD=str(record))
        return ran.returncode, sorted(each.outcome for each in results.read(record)[before:])

    assert attempts() == (1, ["failed", "passed", "skipped"])
    assert attempts() == (0, ["passed", "skipped"])
    assert attempts() == (0, [])
    assert attempts("--variant=other") == (0, ["passed", "passed", "skipped"])
    assert results.repeated(results.read(record)) == ["test_some.py::test_wrong_once"]


def test_a_time_out_after_a_failed_assertion_is_not_forgiven():
    late = TimedOut("the cleaning up")
    assert is_time_out(late)
    late.__context__ = AssertionError("ran twice")
    assert not is_time_out(late)
