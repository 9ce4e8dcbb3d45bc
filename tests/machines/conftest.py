"""The cluster that the tests of this directory share."""

import fcntl
import os
import time
from collections.abc import Generator, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.figures import Figure
from tests.machines.bare import BareCluster
from tests.machines.cluster import Cluster
from tests.machines.images import image
from tests.machines.rig import Machines, missing
from tests.packaging.builds import build_binary, build_deb


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Leave these tests out, with the reason, where machines cannot be made."""
    here = [item for item in items if Path(__file__).parent in item.path.parents]
    if here and (reason := missing()):
        for item in here:
            if item.get_closest_marker("live"):
                item.add_marker(pytest.mark.skip(reason=reason))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: Any) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Keep the machines' journals if a test has failed."""
    report = yield
    arguments = getattr(item, "funcargs", {}).values()
    cluster = next((arg for arg in arguments if type(arg) in (Cluster, BareCluster)), None)
    if report.failed and cluster is not None:
        place = Path("/tmp/pcsx-machines") / item.name
        cluster.keep_journals(place)
        report.sections.append(("journals", str(place)))
    return report


@pytest.fixture(scope="session")
def binary(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The standalone binary that PCSX_ONEFILE names, or else one built from this checkout."""
    if built := os.environ.get("PCSX_ONEFILE"):
        return Path(built)
    return build_binary(tmp_path_factory.mktemp("onefile"))


@pytest.fixture(scope="session")
def deb(tmp_path_factory: pytest.TempPathFactory, figure: Figure) -> Path:
    """Our Debian package, built from this checkout, once for all of pytest's workers."""
    own = tmp_path_factory.getbasetemp()
    place = own.parent if "PYTEST_XDIST_WORKER" in os.environ else own
    with (place / "package.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if built := next(place.glob("pcsx_*.deb"), None):
            return built
        began = time.monotonic()
        file = build_deb(place)
    figure("set-up", "the package is built", time.monotonic() - began)
    return file


@pytest.fixture(scope="module")
def cluster(deb: Path, figure: Figure) -> Iterator[Cluster]:
    """Three machines with our package, a web service behind an address, and a redis pair."""
    began = time.monotonic()

    def step(what: str) -> None:
        nonlocal began
        figure("set-up", what, time.monotonic() - began)
        began = time.monotonic()

    image()
    step("the image is there")
    with Machines(3, "tests", light=True) as machines:
        rig = Cluster(machines)
        if machines.kept:
            yield rig
            return
        step("three machines are on")
        rig.prepare_services()
        first = began = time.monotonic()
        rig.install(deb)
        step("the package is installed")
        rig.start()
        step("the daemons are on")
        rig.found_by_the_manual()
        step("the commands of the manual's first cluster are done")
        figure("first hour", "from the installation to the web page", time.monotonic() - first)
        rig.calm()
        step("a database runs on two machines")
        yield rig
