"""One process flushes a volume, until it is unmounted."""

from __future__ import annotations

import fcntl
import os
from pathlib import Path

import pytest

from pcsx.services.volume.agent.flushing import keep_flushing
from tests.waiting import until

# The real program would flush the whole disk of the machine that runs the tests.
SYNC = """#!/bin/sh
echo "$PPID $*" >>"${0%/*}/calls"
test -e "$2"
"""


def is_locked(path: Path) -> bool:
    with path.open() as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def test_one_process_flushes_until_the_path_is_gone(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    (tmp_path / "sync").write_text(SYNC)
    (tmp_path / "sync").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.defpath}")
    data, calls, lock = (tmp_path / name for name in ("the data", "calls", "lock"))
    data.mkdir()
    calls.touch()

    try:
        for _ in range(2):
            keep_flushing(str(data), str(lock))
        until(lambda: len(calls.read_text().splitlines()) >= 2, 60, "it flushes twice", 0.1)
    finally:
        data.rmdir()
    until(lambda: not is_locked(lock), 60, "it exits", 0.1)

    (call,) = set(calls.read_text().splitlines())
    assert call.endswith(f" -f {data}")
