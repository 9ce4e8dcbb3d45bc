"""The crash record file survives a full disk."""

import resource
from pathlib import Path

from pcsx.daemon.io import faults
from pcsx.daemon.state.crash_records import Crash


def test_short_write_keeps_the_earlier_crashes(tmp_path: Path):
    file = tmp_path / faults.FILE
    first = Crash(1, 70, "KeyError")
    faults.store_crash(str(file), first)
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (file.stat().st_size, limits[1]))
    try:
        faults.store_crash(str(file), Crash(2, 70, "IndexError"))
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert faults.load_crashes(str(file)) == [first]
