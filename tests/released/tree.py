"""The last release, from the repository's history."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

RELEASED = "060861c2"
RELEASED_VERSION = "0.3.0"


def unpack_released(place: Path) -> None:
    """Put its sources without the tests into *place*, or skip the test."""
    # Root runs this in the clone of another user.
    git = ["git", "-c", "safe.directory=*", "-C", Path(__file__).parents[2]]
    words = [*git, "archive", RELEASED, ".", ":!tests"]
    archive = subprocess.run(words, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"needs commit {RELEASED}: a clone with its history")
    subprocess.run(["tar", "-C", place, "-x"], input=archive.stdout, check=True)
