"""A member's probe result reaches the other members in an attribute."""

import pytest

from pcsx.daemon.state.reach_reports import RESULT_PREFIX, encode_result, read_result
from pcsx.readiness.reachability import ReachResult, Silence


def test_result_is_read_as_it_was_written():
    result = ReachResult(1, "192.0.2.9", (80,), Silence.LONG, False, (80, 443))
    assert read_result({RESULT_PREFIX + "vip": encode_result(result)}, "vip") == result


@pytest.mark.parametrize("text", ["", "x", "[]", '[1,"a",[],7,true,[]]'])
def test_invalid_result_is_ignored(text):
    assert read_result({RESULT_PREFIX + "vip": text}, "vip") is None
