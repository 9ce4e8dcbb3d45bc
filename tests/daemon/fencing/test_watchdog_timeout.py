"""The timeout that a cluster asks of its watchdogs."""

from dataclasses import replace

import pytest

from pcsx.daemon.fencing.watchdog_timeout import cluster_timeout_s
from tests.ring.world import config_of


def timeout_s(profile: str = "standard", fencing_wait_ms: int = -1, **options: str) -> int:
    config = replace(config_of(3), profile=profile, options=tuple(sorted(options.items())))
    return cluster_timeout_s(config, fencing_wait_ms)


def test_cluster_without_the_option_leaves_the_timeout_to_its_nodes():
    assert timeout_s() == timeout_s("vm") == timeout_s(failure_timeout="30s") == 0


@pytest.mark.parametrize(
    ("profile", "expected_s"), [("fast", 5), ("standard", 5), ("vm", 10), ("wan", 12)]
)
def test_automatic_timeout_follows_the_profile(profile: str, expected_s: int):
    assert timeout_s(profile, watchdog_timeout="auto") == expected_s


def test_automatic_timeout_follows_the_failure_timeout():
    assert timeout_s(watchdog_timeout="auto", failure_timeout="29500ms") == 32


@pytest.mark.parametrize(("wait_ms", "expected_s"), [(90_000, 32), (20_000, 10), (6000, 5)])
def test_automatic_timeout_fits_into_a_configured_wait(wait_ms: int, expected_s: int):
    options = {"watchdog_timeout": "auto", "failure_timeout": "30s"}
    assert timeout_s(fencing_wait_ms=wait_ms, **options) == expected_s


def test_configured_timeout_is_rounded_up_to_seconds():
    assert timeout_s(watchdog_timeout="2500ms", failure_timeout="30s") == 3
