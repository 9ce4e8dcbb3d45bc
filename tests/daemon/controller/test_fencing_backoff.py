"""The backoff before a failed fencing is retried."""

from datetime import UTC, datetime

import pytest

from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.daemon.controller.fencing_backoff import FIRST_MS, GIVEN_UP_MS, LONGEST_MS, FencingBackoff
from pcsx.values import Now
from tests.pe.small import cluster


def at(ms: int) -> Now:
    return Now(ms, datetime(2026, 1, 1, tzinfo=UTC))


def test_each_failure_makes_the_pause_longer_up_to_a_limit():
    pauses = FencingBackoff()
    lengths = []
    for _ in range(40):
        pauses.record_failure(2, "no answer", at(0), attempts_max=100)
        lengths.append(pauses.until_ms(2))
    assert lengths[0] == FIRST_MS
    assert lengths == sorted(lengths)
    assert lengths[-1] == LONGEST_MS
    assert pauses.is_delayed(2, at(LONGEST_MS - 1)) and not pauses.is_delayed(2, at(LONGEST_MS))


def test_after_too_many_failures_it_is_given_up_and_said_so():
    pauses = FencingBackoff()
    for _ in range(3):
        pauses.record_failure(2, "no answer", at(0), attempts_max=3)
    assert pauses.until_ms(2) == GIVEN_UP_MS
    text = pauses.wait_text(2, "n2")
    assert text.startswith(
        "waiting to retry fencing n2 (failed 3 times): no answer; retries are paused"
    )


def test_success_and_a_new_configuration_reset_the_backoff():
    pauses = FencingBackoff()
    pauses.record_failure(2, "x", at(0), attempts_max=9)
    pauses.record_failure(3, "x", at(0), attempts_max=9)
    pauses.reset(2)
    assert not pauses.is_delayed(2, at(0)) and pauses.is_delayed(3, at(0))
    pauses.clear()
    assert not pauses.is_delayed(3, at(0))
    assert pauses.wait_text(3, "n3") == ""


@pytest.mark.parametrize(
    ("value", "most"),
    [("3", 3), ("INFINITY", 1_000_000), ("0", 10), ("-4", 10), ("soon", 10), ("", 10)],
)
def test_how_often_fencing_may_fail_is_a_number_above_0_or_infinity(value: str, most: int):
    for name in ("stonith-max-attempts", "fencing-max-attempts"):
        cib = cluster("", options=f"{name}={value}" if value else "")
        assert cluster_options(cib).fencing_attempts_max == most
