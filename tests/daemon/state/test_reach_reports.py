"""Members of release 0.6 and later ones understand each other's probe results."""

from __future__ import annotations

import pytest

from pcsx.daemon.state.reach_reports import (
    LEGACY_PREFIX,
    RESULT_PREFIX,
    encode_legacy_result,
    read_result,
)
from pcsx.readiness.model import Endpoint
from pcsx.readiness.reachability import ReachResult, Silence

ADDRESS = "192.0.2.9"
ENDPOINT = Endpoint(ADDRESS, (80, 443), ("vip",))


@pytest.mark.parametrize(
    ("result", "text"),
    [
        (ReachResult(1, ADDRESS, (80, 443), Silence.NONE, True, (80, 443)), "1 192.0.2.9,80,443"),
        (ReachResult(1, ADDRESS, (80,), Silence.LONG, False, (80, 443)), "1 192.0.2.9,80,443 443"),
    ],
)
def test_legacy_result_is_written_and_read(result, text):
    assert encode_legacy_result(result, ENDPOINT) == text
    assert read_result(2, {LEGACY_PREFIX + "vip": text}, "vip") == result


@pytest.mark.parametrize("known_ports", [(), (80,)])
def test_port_that_never_answered_is_not_reported_to_an_older_holder(known_ports):
    result = ReachResult(1, ADDRESS, known_ports, Silence.LONG, False, known_ports)
    assert encode_legacy_result(result, ENDPOINT) == ""


def test_legacy_result_of_the_holder_proves_no_port():
    result = read_result(1, {LEGACY_PREFIX + "vip": "1 192.0.2.9,80 80"}, "vip")
    assert result.known_ports == ()


@pytest.mark.parametrize("prefix", [RESULT_PREFIX, LEGACY_PREFIX])
@pytest.mark.parametrize("text", ["x", "[]", '[1,"a",[],7,true,[]]', "x 192.0.2.9,80", "1 a,b"])
def test_invalid_result_is_ignored(prefix, text):
    assert read_result(2, {prefix + "vip": text}, "vip") is None
