"""Shared fixtures, which keep tests independent of machine load and of how they were started."""

import gc
import os
import signal
from collections import Counter
from unittest import mock

import pytest
from hypothesis import settings

from pcsx.catalog.tables import AGENTS_BY_KEY
from pcsx.common.lean import guard_frozen

pytest_plugins = ["tests.figures"]

guard_frozen()
# Collection creates many objects and frees few, so garbage collections would only slow it down.
gc.set_threshold(1_000_000)

# A shell has what it starts in the background ignore these, and its children inherit that.
signal.signal(signal.SIGINT, signal.default_int_handler)
signal.signal(signal.SIGQUIT, signal.SIG_DFL)
# Under nohup, pytest must survive a hangup too. Its children do not inherit a handler.
if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN:
    signal.signal(signal.SIGHUP, lambda *_: None)

# No test may reach Hetzner Cloud. pcsx rejects this URL before it connects, and a stand-in's tests
# replace it.
os.environ["HCLOUD_ENDPOINT"] = "none"
os.environ.pop("HCLOUD_TOKEN", None)

# The same examples in every run: a failure follows from the change, never from chance.
settings.register_profile("patient", deadline=None, derandomize=True)
settings.load_profile("patient")


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Mark the tests of whole clusters, and all but every n-th case of a `sample(n)` as slow."""
    cases: Counter[str] = Counter()
    for item in items:
        if item.nodeid.startswith(("tests/loopback/", "tests/sim/")):
            item.add_marker(pytest.mark.cluster)
        if sample := item.get_closest_marker("sample"):
            test = item.nodeid.partition("[")[0]
            if cases[test] % sample.args[0]:
                item.add_marker(pytest.mark.slow)
            cases[test] += 1


def pytest_collection_finish() -> None:
    """Keep the collected tests out of garbage collections, which the simulator causes often."""
    gc.freeze()
    gc.set_threshold(20_000)


@pytest.fixture(autouse=True)
def restore_lease_scopes():
    """Undo the simulator's change to the catalog."""
    with mock.patch.dict(AGENTS_BY_KEY):
        yield
