"""What released versions stored on disk opens whole with this one."""

import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.gate

STORED = Path(__file__).parents[1] / "stored"
FORMATS = sorted(file.name.split(".")[0] for file in STORED.glob("format-*.tar.xz"))


@pytest.mark.parametrize("stored", FORMATS)
def test_stored_format_opens_whole(stored: str):
    opened = subprocess.run(
        [
            sys.executable,
            STORED / "open-stored.py",
            Path(sys.executable).parent / "pcsx",
            stored.removeprefix("format-"),
        ],
        capture_output=True,
        text=True,
        timeout=300,
    )
    assert opened.returncode == 0, opened.stdout + opened.stderr
