"""The Debian packages of earlier releases."""

from pathlib import Path
from tempfile import TemporaryDirectory

from tests.machines.cluster import package
from tests.machines.images import cached_directory
from tests.released.tree import COMMITS, RELEASED_VERSION, unpack_released


def released_package(version: str = RELEASED_VERSION) -> Path:
    """Return the Debian package of a release. It never changes, so it is built only once."""

    def build(place: Path) -> None:
        place.mkdir()
        with TemporaryDirectory() as sources:
            unpack_released(Path(sources), version)
            package(place, Path(sources))

    return next(cached_directory("package", (COMMITS[version],), build).glob("*.deb"))
