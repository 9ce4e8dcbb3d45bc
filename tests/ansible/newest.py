"""Install the newest ansible-core, which needs a newer Python than Debian 12 has."""

import shutil
import subprocess
from pathlib import Path

import pytest

PYTHON = "3.13"


def newest_ansible(place: Path) -> Path:
    """Install it below *place*, and return the folder of its programs; skip the test otherwise."""
    root = place / "python"
    python = shutil.which(f"python{PYTHON}")
    if python and subprocess.run([python, "-V"], capture_output=True, check=False).returncode == 0:
        _run(python, "-m", "venv", root)
    elif mamba := shutil.which("micromamba"):
        _run(mamba, "create", "-qy", "-p", root, "-c", "conda-forge", f"python={PYTHON}", "pip")
    else:
        pytest.skip(f"the newest ansible-core needs Python {PYTHON}, or micromamba to install it")
    _run(root / "bin/python", "-m", "pip", "install", "--quiet", "ansible-core>=2.22")
    return root / "bin"


def _run(*words: str | Path) -> None:
    ran = subprocess.run(words, capture_output=True, text=True, check=False)
    if ran.returncode:
        pytest.skip(f"the newest ansible-core could not be installed: {ran.stderr[-300:]}")
