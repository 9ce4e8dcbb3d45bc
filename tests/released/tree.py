"""Earlier releases, from the repository's history."""

import compileall
import contextlib
import os
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

COMMITS = {
    "0.1.0": "0d1a84d",
    "0.2.0": "65e1a1e3",
    "0.3.0": "060861c2",
    "0.4.0": "7b074611",
    "0.5.0": "7b2c220f",
    "0.6.0": "4a432ad3",
    "0.7.0": "95a125be",
    "0.8.0": "1d9837efc",
}
RELEASED_VERSION = "0.8.0"
"""The last release, the only one whose nodes can run in one cluster with this version."""
RELEASED = COMMITS[RELEASED_VERSION]


def unpack_released(place: Path, version: str = RELEASED_VERSION) -> None:
    """Put the sources of *version* without the tests into *place*, or skip the test."""
    # Root runs this in the clone of another user.
    git = ["git", "-c", "safe.directory=*", "-C", Path(__file__).parents[2]]
    words = [*git, "archive", COMMITS[version], ".", ":!tests"]
    archive = subprocess.run(words, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"needs commit {COMMITS[version]}: a clone with its history")
    subprocess.run(["tar", "-C", place, "-x"], input=archive.stdout, check=True)


@contextlib.contextmanager
def compiled_release(version: str, parent: str | None = None) -> Iterator[Path]:
    """Provide the sources of *version* for a benchmark, with their bytecode."""
    with tempfile.TemporaryDirectory(dir=parent) as place:
        os.chmod(place, 0o755)
        unpack_released(Path(place), version)
        compileall.compile_dir(Path(place, "pcsx"), quiet=1)
        yield Path(place)
