"""The disk answers only when all is durable, by a record of its system calls.

No other test can see a missing sync: the simulator has its own disk, and a killed process leaves
its writes in the page cache.
"""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from pcsx.daemon.io import disk
from pcsx.ring.log import wal
from pcsx.ring.port import HardState, Persist, Persisted, Snapshot, SoloIntent
from tests.daemon.io.disk_support import CONFIG, FOUNDING, Running, app

WRITES = ("write", "writev", "pwrite64", "pwritev", "pwritev2")
SYNCS = ("fsync", "fdatasync")
RENAMES = ("rename", "renameat", "renameat2")
MARK = "/answered/"

STEPS = {
    "vote": (Persist(1, hard=HardState(2, 1)), "hard"),
    "entries": (Persist(2, entries=app(2, 3, 2)), "wal/00000001.seg"),
    "intent": (Persist(3, intents=(SoloIntent(2, 1, 1),)), "wal/00000001.seg"),
    "truncation": (Persist(4, truncate_from=3), "wal/00000001.seg"),
    "segment": (Persist(5, entries=app(3, 3, 2, 70_000)), "wal/00000002.seg"),
    "snapshot": (Persist(6, snapshot=Snapshot(3, 2, CONFIG, b"s")), "snap/3-2.state"),
}
"""Each kind of write, and a file that it must write to."""


def work(path: Path) -> None:
    """Write everything once. Each answer is marked by a system call in the thread that gives it."""
    wal.SEGMENT_BYTES = 1 << 16
    disk.create(path, FOUNDING)
    os.access(f"{MARK}founding", os.F_OK)
    disk.begin_boot(path)
    os.access(f"{MARK}boot", os.F_OK)
    running = Running(path)
    names = iter(STEPS)
    running.close()

    def answer(event):
        os.access(f"{MARK}{next(names)}", os.F_OK)
        running.answers.put(event)

    running.disk = disk.Disk(path, answer)
    for persist, _ in STEPS.values():
        assert running.perform(persist) == [Persisted(persist.ticket)]
    running.close()


def answers(record: str, place: Path) -> dict[str, tuple[set[str], set[str]]]:
    """Return for each answer the files written since the last one, and what is not durable."""
    found = {}
    written = set()
    unsynced = set()
    for call, words in re.findall(r"^\d+ +(\w+)\((.*)$", record, re.MULTILINE):
        file = "".join(re.findall(r"^\d+<([^>]*)>", words))
        paths = re.findall(r'"([^"]*)"', words)
        if call in WRITES and file.startswith(str(place)):
            written.add(re.sub(r"/\.([^/]+)\.\w+\.new$", r"/\1", file))  # by its final name
            if "RWF_DSYNC" not in words:
                unsynced.add(file)
        elif call in SYNCS:
            unsynced.discard(file)
        elif call in RENAMES and paths[0].startswith(str(place)):
            early = [each for each in unsynced if Path(each).is_relative_to(paths[0])]
            assert not early, f"{paths[0]} is renamed before it is durable"
            unsynced.add(os.path.dirname(paths[1]))
        elif paths and paths[0].startswith(MARK):
            found[paths[0].removeprefix(MARK)], written = (written, set(unsynced)), set()
    return found


@pytest.mark.skipif(shutil.which("strace") is None, reason="strace is not installed")
@pytest.mark.parametrize("before", ["pass", "vars(os).pop('RWF_DSYNC', None)"])
def test_nothing_is_answered_before_it_is_synced(tmp_path: Path, before: str):
    place = tmp_path.resolve() / "state"
    record = tmp_path / "record"
    place.mkdir()
    calls = ",".join(f"?{call}" for call in (*WRITES, *SYNCS, *RENAMES, "access", "faccessat"))
    code = f"import os; {before}; from {__name__} import *; work(Path({str(place / 'c')!r}))"
    subprocess.run(
        [
            "strace",
            "-f",
            "--seccomp-bpf",
            "-y",
            "-s",
            "0",
            "-o",
            record,
            "-e",
            f"trace={calls}",
            sys.executable,
            "-c",
            code,
        ],
        check=True,
        cwd=Path(__file__).parents[3],
    )
    found = answers(record.read_text(), place)
    assert {name: unsynced for name, (_, unsynced) in found.items()} == {
        name: set() for name in ("founding", "boot", *STEPS)
    }
    assert found["founding"][0] and found["boot"][0]
    for name, (_, file) in STEPS.items():
        assert str(place / "c" / file) in found[name][0], name
