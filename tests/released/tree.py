"""The released version, from the repository's history."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

RELEASED = "0d1a84d"


def unpack_released(place: Path) -> None:
    """Put its program and units into *place*, or skip the test."""
    words = ["git", "-C", Path(__file__).parents[2], "archive", RELEASED, "pcsx", "contrib"]
    archive = subprocess.run(words, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"needs commit {RELEASED}: a clone with its history")
    subprocess.run(["tar", "-C", place, "-x"], input=archive.stdout, check=True)
