"""`make onefile`: build dist/pcsx, one executable file with all that pcsx needs but Python itself.

python3 build.py CHECKOUT TARGET
"""

from __future__ import annotations

import compileall
import hashlib
import os
import subprocess
import sys
import tempfile
import venv
import zipfile
from pathlib import Path
from py_compile import PycInvalidationMode

TOOLS = ("pip", "setuptools", "pkg_resources", "_distutils_hack", "distutils-precedence", "wheel")
"""What a new virtual environment has and pcsx does not need."""


def packed(environment: Path, payload: Path) -> None:
    """Write what is in *environment*, but for its programs, to the archive *payload*."""
    with zipfile.ZipFile(payload, "w", zipfile.ZIP_DEFLATED) as archive:
        for path in sorted(environment.rglob("*")):
            inside = path.relative_to(environment)
            if inside.parts[0] in ("lib", "share") and path.is_file():
                site = inside.parts[3] if len(inside.parts) > 3 else ""
                if inside.parts[0] == "share" or not site.startswith(TOOLS):
                    archive.write(path, inside)


def build(checkout: Path, target: Path) -> None:
    """Install *checkout* in a new environment and write the one file to *target*."""
    with tempfile.TemporaryDirectory() as directory:
        environment, payload = Path(directory, "environment"), Path(directory, "payload.zip")
        venv.create(environment, with_pip=True)
        pip = [str(environment / "bin/python"), "-m", "pip", "install", "--quiet", "--no-compile"]
        subprocess.run([*pip, "--disable-pip-version-check", f"{checkout}[web]"], check=True)
        compileall.compile_dir(
            environment / "lib", quiet=2, invalidation_mode=PycInvalidationMode.UNCHECKED_HASH
        )
        packed(environment, payload)
        facts = {
            "@BUILD@": hashlib.sha256(payload.read_bytes()).hexdigest()[:16],
            "@PYTHON@": "{}.{}".format(*sys.version_info[:2]),
            "@MACHINE@": os.uname().machine,
        }
        start = Path(__file__).with_name("start.py").read_text()
        for word, value in facts.items():
            start = start.replace(word, value)
        target.parent.mkdir(exist_ok=True)
        with target.open("wb") as file:
            file.write(b"#!/usr/bin/env python3\n")
            with zipfile.ZipFile(file, "w") as archive:
                archive.writestr("__main__.py", start)
                archive.write(payload, "payload.zip")
        target.chmod(0o755)


if __name__ == "__main__":
    build(Path(sys.argv[1]), Path(sys.argv[2]))
    print(sys.argv[2])
