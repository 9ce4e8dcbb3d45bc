"""Live tests need root and network namespaces."""

import os
import shutil
from collections.abc import Generator
from typing import Final

import pytest

from tests.live.lab import Lab

NEEDED: Final = ("ip", "nft", "nsenter", "unshare", "crm_verify", "nginx")


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Leave live tests out, with the reason, where they cannot run."""
    if os.geteuid() != 0:
        reason = "needs root: sudo make test-live"
    else:
        missing = [name for name in NEEDED if shutil.which(name, path=_path()) is None]
        if not missing:
            return
        reason = f"needs {', '.join(missing)}: .ci/install-live"
    for item in items:
        if item.get_closest_marker("live"):
            item.add_marker(pytest.mark.skip(reason=reason))


def _path() -> str:
    return f"{os.environ.get('PATH', '')}:/usr/sbin:/sbin"


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Keep the machines' logs once a test has failed."""
    report = yield
    Lab.keep = Lab.keep or report.failed
    return report
