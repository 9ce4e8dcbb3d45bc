"""The packages and binaries of earlier releases."""

import shutil
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.machines.images import cached_directory
from tests.machines.rig import sh
from tests.released.tree import COMMITS, RELEASED_VERSION, unpack_released


def released_package(version: str = RELEASED_VERSION) -> Path:
    """Return the Debian package of a release."""
    return _build_once(version, "deb", "pcsx_*.deb")


def released_binary(version: str = RELEASED_VERSION) -> Path:
    """Return the standalone binary of a release."""
    return _build_once(version, "onefile", "pcsx")


def released_rpm(version: str = RELEASED_VERSION) -> Path:
    """Return the rpm of a release for SLES 16, which has the Python of Debian 13."""
    return _build_once(version, "rpm", "pcsx-*.sles16.*.rpm")


def _build_once(version: str, target: str, pattern: str) -> Path:
    """Return the file that `make` builds in that release's sources, which never change."""

    def build(place: Path) -> None:
        with TemporaryDirectory() as sources:
            unpack_released(Path(sources), version)
            sh("make", "-C", sources, target, f"PYTHON={sys.executable}")
            shutil.copytree(Path(sources, "dist"), place)

    return next(cached_directory(target, (COMMITS[version],), build).glob(pattern))
