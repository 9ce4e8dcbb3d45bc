"""Crashes: the cause in one line, the pauses between starts, and the file that keeps them."""

import pytest

from pcsx.daemon.state.crash_records import (
    KEPT_MAX,
    TRACE_MAX,
    WITHIN_S,
    Crash,
    from_bytes,
    pause_s,
    recent,
    to_bytes,
)

PLAIN = 'Traceback (most recent call last):\n  File "a.py", line 1, in f\n    f()\nKeyError: 3\n'
CHAINED = f"{PLAIN}\nDuring handling of it, another exception occurred:\n\n" + PLAIN.replace(
    "KeyError: 3", "ValueError: two\nlines"
)


@pytest.mark.parametrize(
    ("status", "trace", "cause"),
    [
        (70, PLAIN, "KeyError: 3"),
        (70, CHAINED, "ValueError: two"),
        (70, "Traceback (most recent call last):\n  File x\nAssertionError\n", "AssertionError"),
        (-9, "", "killed by SIGKILL"),
        (3, "", "exit status 3"),
        (
            -11,
            "Fatal Python error: Segmentation fault\n\n  File x\n",
            "Fatal Python error: Segmentation fault",
        ),
    ],
)
def test_the_cause_is_one_line(status: int, trace: str, cause: str):
    assert Crash(1, status, trace).cause == cause


def test_pauses_grow_and_old_ends_do_not_count():
    assert [pause_s(before) for before in range(7)] == [0, 1, 5, 15, 30, 30, 30]
    assert recent([0.0, 1.0, 200.0], WITHIN_S) == [1.0, 200.0]


def test_the_file_keeps_the_newest_crashes_and_the_end_of_their_traces():
    crashes = [Crash(at, 70, f"{at}" * TRACE_MAX + PLAIN, at == 14) for at in range(15)]
    kept = from_bytes(to_bytes(crashes))
    assert [crash.at_s for crash in kept] == list(range(15 - KEPT_MAX, 15))
    assert kept[-1].final
    assert kept[-1].cause == "KeyError: 3"
    assert all(len(crash.trace) == TRACE_MAX for crash in kept)
    assert from_bytes(b"[{") == from_bytes(b'[{"at_s": 1}]') == []
