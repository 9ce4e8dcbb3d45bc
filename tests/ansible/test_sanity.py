"""`ansible-test sanity` accepts the collection: its documentation, options, imports and style."""

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.ansible.collection import ROOT

PROGRAM = shutil.which("ansible-test")
DEBIAN = Path("/usr/lib/python3/dist-packages")
CHECKERS = ("pycodestyle.py", "pylint", "voluptuous", "yamllint")
pytestmark = pytest.mark.skipif(
    PROGRAM is None
    or not any(DEBIAN.glob("ansible_core-2.14.*"))
    or not all((DEBIAN / name).exists() for name in CHECKERS),
    reason="ansible-test and its checkers are not installed from Debian 12",
)

PIP = f"""\
import pathlib
import sysconfig

place = pathlib.Path(sysconfig.get_path("purelib"))
(place / "debian.pth").write_text("{DEBIAN}\\n")
(place / "pip").mkdir()
(place / "pip/__init__.py").touch()
(place / "pip/__main__.py").touch()
"""
"""Takes the place of the script that ansible-test downloads to install pip.

It gives a virtual environment Debian's packages, and a pip that installs nothing.
"""


@pytest.fixture
def place() -> Iterator[Path]:
    """Return a new directory with a short path: ansible-test writes it into first lines."""
    with tempfile.TemporaryDirectory(prefix="sanity-") as made:
        yield Path(made)


@pytest.mark.slow
def test_ansible_accepts_the_collection(place: Path):
    cache = place / ".ansible/test/cache"
    cache.mkdir(parents=True)
    (cache / "get_pip_21_3_1.py").write_text(PIP)
    collection = place / "ansible_collections/pcsx/cluster"
    shutil.copytree(ROOT, collection)
    ran = subprocess.run(
        [PROGRAM or "", "sanity", "--python", "3.11", "--color", "no"],
        cwd=collection,
        env={**os.environ, "HOME": str(place), "LC_ALL": "C.UTF-8"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    assert ran.returncode == 0, ran.stdout + ran.stderr
    assert 'Running sanity test "validate-modules"' in ran.stdout + ran.stderr
