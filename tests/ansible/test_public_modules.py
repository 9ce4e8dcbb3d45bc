"""The public Ansible modules for pcs work on pcsx as on Pacemaker."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.ansible.public_modules import run_wheel

pytestmark = [
    pytest.mark.live,  # for the time that it takes; it needs no root
    pytest.mark.skipif(
        not Path("/usr/lib/python3/dist-packages/ansible").exists(),
        reason="Debian's package ansible-core is not installed",
    ),
]
ANSIBLE = "12.3.0"


@pytest.fixture
def wheel(tmp_path: Path) -> str:
    """Return the package `ansible`, which has the modules, from the index that pip uses."""
    words = ["download", "--quiet", "--no-deps", "--dest", str(tmp_path), f"ansible=={ANSIBLE}"]
    ran = subprocess.run(
        [sys.executable, "-m", "pip", *words], capture_output=True, text=True, check=False
    )
    if ran.returncode:
        pytest.skip(f"the package index does not have ansible {ANSIBLE}: {ran.stderr[-300:]}")
    return str(next(tmp_path.glob("ansible-*.whl")))


def test_each_module_reports_what_it_does(wheel: str):
    wrong = run_wheel(wheel)
    assert not wrong, "\n".join(wrong)
