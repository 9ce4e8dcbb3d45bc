"""What the test machines, which run Debian, need in order to install our rpm."""

import shutil
import tempfile
from pathlib import Path
from typing import Final

import pytest

from tests.machines.rig import sh

SYSTEM_PROVIDES: Final = (
    "libc.so.6(GLIBC_2.28)(64bit)",
    "libgcc_s.so.1()(64bit)",
    "coreutils",
    "gzip",
    "tar",
    # For the rpm of 0.8.
    "python313",
    "python313-cryptography = 43",
    "python313-lxml = 5.4",
    "/usr/bin/python3.13",
    "/bin/sh",
    "/usr/sbin/groupadd",
    "/usr/sbin/useradd",
    "findutils",
    "sed",
)
"""What Debian has installed, but rpm's database does not know."""

needs_rpmbuild: Final = pytest.mark.skipif(
    shutil.which("rpmbuild") is None, reason="needs rpm: make test-machines installs it"
)


def build_stub(
    place: Path, name: str, version: int, *, provides: tuple[str, ...] = (), program: str = ""
) -> Path:
    """Build a package into *place* that *provides* names, or a *program* that prints *version*."""
    lines = [f"Name: {name}", f"Version: {version}", "Release: 1", "Summary: Stub", "License: MIT"]
    lines += ["BuildArch: noarch", "AutoReqProv: no", *(f"Provides: {it}" for it in provides)]
    lines += ["%description", "Stub"]
    if program:
        script = f"printf '#!/bin/sh\\necho {version}\\n'"
        lines += ["%install", f"{script} | install -D /dev/stdin %{{buildroot}}{program}"]
    with tempfile.TemporaryDirectory() as directory:
        spec = Path(directory, "stub.spec")
        spec.write_text("\n".join([*lines, "%files", program, ""]))
        sh("rpmbuild", "-bb", f"--define=_topdir {directory}", spec)
        return Path(shutil.copy(next(Path(directory).glob("RPMS/noarch/*.rpm")), place))
