"""A rolling update goes on only when each service has run on one updated node."""

from datetime import timedelta

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.edit.procedures import DRAINING, RUNNING, Turn, with_turn
from pcsx.daemon.readiness.service_runs import ServiceRuns
from pcsx.readiness.round_model import ServiceRun
from pcsx.shell.procedures.canary import (
    next_canary,
    resident_canaries,
    with_update_begun,
    with_update_proven,
)
from tests.shell.procedures.plans_support import NOON, location, pairs, primitive, running


def checked(id: str, check: str = "tcp://127.0.0.1:80") -> str:
    return primitive(id, pairs(f"{id}-meta", "meta_attributes", "pcsx-check-1", check))


def updated(cib: Cib, node: str, command: str = "upgrade") -> Cib:
    return with_update_proven(with_update_begun(cib, node, [command], NOON), node, NOON)


def canary(cib: Cib, node: str, command: str = "upgrade", wall=NOON) -> str:
    return next_canary(with_update_begun(cib, node, [command], wall), node, wall)


def test_only_the_first_updated_node_of_a_round_runs_the_service():
    cib = running(checked("web"))
    assert (canary(cib, "n1"), canary(cib, "n2")) == ("", "web")
    assert canary(with_update_begun(cib, "n2", ["upgrade"], NOON), "n3") == "web"
    cib = updated(cib, "n2")
    assert canary(cib, "n3") == ""
    assert canary(cib, "n3", "other") == canary(cib, "n3", wall=NOON + timedelta(days=1)) == "web"
    assert canary(updated(cib, "n3"), "n2") == "web"


def test_node_that_cannot_run_a_service_proves_nothing_about_it():
    cib = running(checked("web"), location("web", "n2", "-INFINITY"))
    assert canary(cib, "n2") == ""
    assert canary(updated(cib, "n2"), "n3") == "web"


def test_one_service_for_each_monitored_agent_is_a_canary():
    monitor = '<operations><op id="{}-op" name="monitor" interval="10s"/></operations>'
    cib = running("".join(primitive(id, monitor.format(id)) for id in ("db", "other")))
    cib = with_update_begun(cib, "n3", ["upgrade"], NOON)

    assert next_canary(cib, "n3", NOON) == "db"
    assert next_canary(cib, "n3", NOON, tried=["db"]) == ""
    assert canary(updated(cib, "n3"), "n2") == ""


def test_service_without_a_deciding_check_or_a_monitor_is_not_moved():
    cib = running(primitive("plain") + checked("soft", "tcp://127.0.0.1:80 on-fail=warn"))
    assert canary(cib, "n3") == ""


def test_clone_is_watched_in_place_on_the_first_updated_node():
    cib = running(f'<clone id="all">{checked("web")}</clone>')
    assert canary(cib, "n2") == ""
    assert resident_canaries(with_update_begun(cib, "n2", ["upgrade"], NOON), "n2", NOON) == ["web"]
    cib = with_update_begun(updated(cib, "n2"), "n3", ["upgrade"], NOON)
    assert resident_canaries(cib, "n3", NOON) == []


def test_replica_is_promoted_on_the_first_updated_node():
    promotable = pairs("m", "meta_attributes", "promotable", "true")
    cib = running(f'<clone id="all">{promotable}{checked("db")}</clone>', scores=("9", "5", "5"))
    assert (canary(cib, "n1"), canary(cib, "n2")) == ("", "all")
    assert canary(updated(cib, "n2"), "n3") == ""


@pytest.mark.parametrize(
    ("node", "phase", "is_kept"),
    [("n1", RUNNING, False), ("n1", DRAINING, True), ("n2", RUNNING, True)],
)
def test_update_command_invalidates_the_tests_on_its_node(node, phase, is_kept):
    runs = ServiceRuns(None)
    runs._runs["web"] = ServiceRun(1, (), 1)
    runs.forget_if_updating(with_turn(running(""), Turn(node, phase, "now", False)), "n1")
    assert bool(runs._runs) == is_kept
