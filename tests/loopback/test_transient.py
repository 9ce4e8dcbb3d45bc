"""Commands that change what a node has until it restarts."""

import pytest

from pcsx import cli
from pcsx.protocol import Tool
from pcsx.shell.nodes.transient import transient_value
from pcsx.shell.sources.live import LiveSource
from tests.loopback.two_shells_support import world
from tests.waiting import until

__all__ = ["world"]

pytestmark = pytest.mark.slow


def has(name, value):
    until(lambda: transient_value(LiveSource(60).cib(), "n1", name) == value, 60, name)


def test_unstandby_ends_a_standby_until_reboot(world):
    words = ("-N", "n1", "-n", "standby", "-v", "on", "-l", "reboot")
    LiveSource(60).call(Tool("crm_attribute", words))
    has("standby", "on")
    assert cli.run(["node", "unstandby", "n1", "--dry-run"]) == 0
    has("standby", "on")
    assert cli.run(["node", "unstandby", "n1"]) == 0
    has("standby", None)


def test_a_fail_count_is_set_for_the_operation_that_has_one(world):
    assert cli.run(["resource", "create", "a", "ocf:pcsx:dummy", "--wait"]) == 0
    for words, count in (("2 monitor 10", "2"), ("5", "5")):
        assert cli.run(f"resource failcount a set n1 {words}".split()) == 0
        has("fail-count-a#monitor_10000", count)
    assert cli.run(["resource", "failcount", "a", "set", "n1", "0"]) == 0
    has("fail-count-a#monitor_10000", None)
