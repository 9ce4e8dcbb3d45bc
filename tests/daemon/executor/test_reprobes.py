"""What a repeated probe says about a resource that the history has as stopped."""

from dataclasses import replace

from pcsx.daemon.executor.reprobes import extra_role, is_confirmed
from pcsx.daemon.state.node_states import NodeHistory
from tests.daemon.executor.running_support import records


def test_failed_probe_is_a_copy_only_if_it_found_parts_of_a_units_service():
    stop, probe = records("stop 0", "monitor 1")
    history = NodeHistory([stop])
    assert extra_role(history, probe) is None

    remains = replace(probe, agent=("systemd", "", "shop"))
    assert extra_role(history, remains) == "Started"


def test_remains_that_were_found_before_are_stopped_again():
    first, stop, second = records("monitor 1", "stop 0", "monitor 1")
    history = NodeHistory()
    history.take(replace(first, target_rc=7))
    history.take(stop)
    assert is_confirmed(history, second)
    assert not is_confirmed(history, replace(second, agent=("systemd", "", "shop")))
