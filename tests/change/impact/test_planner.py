"""What a planned operation does to running services, and which of that is refused."""

import pytest

from pcsx.change.impact.planner import ImpactPlanner, NodeFaults, PlannedOperation
from pcsx.change.impact.rehearsal import StartFault
from pcsx.cib.changes.change_reach import may_affect_services
from pcsx.cib.document import Cib
from pcsx.cib.edit import nodes, resources
from pcsx.pe.simulation.injections import InjectedEvents
from pcsx.pe.simulation.whatif import inject_events
from pcsx.readiness.start_checks import StartCheck
from pcsx.services.filesystem.readiness import check_file_system
from tests.change.impact.planner_support import (
    DATABASE,
    NODES,
    ON_N1,
    WALL,
    after,
    cluster,
    database_with_reader_on_primary,
    edited,
    primitive,
    standby,
    verdict,
)

TYPO = StartFault("typo")


CLONE = f'<clone id="all">{primitive("web")}</clone>'


def test_failed_start_on_one_standby_only_warns_unless_it_is_fatal():
    assert standby(cluster(), "n1", starts={("web", "n2"): TYPO}) == [
        "warning: web cannot start on n2 (typo), but the cluster will try that node"
    ]
    assert standby(cluster(), "n1", starts={("web", "n2"): TYPO._replace(is_fatal=True)}) == [
        "refused: web would stop, because web cannot start on n2 (typo)"
    ]


def test_on_fail_of_the_start_is_honoured():
    start = '<operations><op id="s" name="start" interval="0" on-fail="stop"/></operations>'
    [text] = standby(cluster(primitive("web", start)), "n1", starts={("web", "n2"): TYPO})
    assert text.startswith("refused")


def test_unconfirmed_fault_only_warns():
    starts = {("web", "n2"): TYPO, ("web", "n3"): TYPO._replace(is_certain=False)}
    [text] = standby(cluster(), "n1", starts=starts)
    assert text.startswith("warning: web might stop")


def test_earlier_failures_on_the_other_nodes_refuse():
    base = after(cluster(), operations=("web_start_0@n2=5", "web_start_0@n3=5"))
    assert standby(base, "n1") == ["refused: web would stop, because web has failed on n2 and n3"]


def test_standby_on_which_the_service_is_useless_refuses():
    unusable = dict.fromkeys([("web", "n2"), ("web", "n3")], "no carrier")
    assert standby(cluster(), "n1", unusable=unusable) == [
        "refused: web would stop, because no carrier"
    ]


def test_reader_address_follows_a_switchover_without_readable_replicas():
    assert standby(database_with_reader_on_primary(), "n1") == []


@pytest.mark.parametrize("score", ["-INFINITY", "5"])
def test_primary_needs_a_replica_that_can_be_promoted(score):
    scores = ("master-db=10@n1", f"master-db={score}@n2", "master-db=-INFINITY@n3")
    refusal = (
        "refused: db-clone would be left without a primary, because no instance of db can be "
        "promoted"
    )
    base = cluster(DATABASE, "", attributes=scores)
    assert standby(base, "n1") == ([] if score == "5" else [refusal])
    assert standby(base, "n2") == []


def test_dependent_service_names_the_resource_at_fault():
    order = '<rsc_order id="then" first="web" then="app"/>'
    away = '<rsc_location id="away" rsc="app" node="n2" score="1"/>'
    base = cluster(primitive("web") + primitive("app"), ON_N1 + order + away)
    assert standby(base, "n1", starts={("web", node): TYPO for node in NODES}) == [
        "refused: web and app would stop, because web cannot start on n2 and n3 (typo)"
    ]


def test_service_that_is_going_down_anyway_blocks_nothing():
    base = nodes.set_on_all(cluster(), ["n1"], {"standby": "on"})
    texts = standby(base, "n3", starts={("web", node): TYPO for node in NODES})
    assert not [text for text in texts if text.startswith("refused")]


def test_cloning_is_refused_if_a_new_instance_would_stop_the_running_one():
    base = cluster()
    new = edited(base, primitive("web").replace("></primitive>", "/>"), CLONE)
    assert ImpactPlanner(base, PlannedOperation(new), WALL).plan(NodeFaults()).depends_on_nodes
    starts = {("web", node): TYPO._replace(is_fatal=True) for node in NODES}
    [text] = verdict(base, PlannedOperation(new), starts)
    assert text.startswith("refused: web would stop")


def test_only_changes_that_reach_a_running_resource_are_planned():
    base = cluster(primitive("web") + primitive("spare"))
    base = after(resources.disable(base, ["spare"]))
    added = edited(base, "</resources>", primitive("new") + "</resources>")
    assert not may_affect_services(base, added)
    apart = '<rsc_colocation id="apart" rsc="web" with-rsc="new" score="-INFINITY"/>'
    assert may_affect_services(base, edited(added, "</constraints>", apart + "</constraints>"))
    assert may_affect_services(base, resources.disable(base, ["web"]))


@pytest.mark.parametrize(
    ("params", "is_fatal"),
    [
        ({"fstype": "ext4"}, True),
        ({"fstype": "gfs2"}, False),
        ({"fstype": "ext4", "force_clones": "true"}, False),
    ],
)
def test_clone_of_a_single_host_file_system_is_a_fatal_fault(params, is_fatal):
    check = StartCheck("fs", ("ocf", "heartbeat", "Filesystem"), is_clone=True)
    first = next(check_file_system(check, params, None))
    assert first.is_fatal is is_fatal


def test_clearing_an_old_failure_does_not_hide_the_new_one():
    monitor = '<operations><op id="m" name="monitor" interval="10s"/></operations>'
    base = after(cluster(primitive("web", monitor)), operations=("web_asyncmon_0@n1=1",))
    new = resources.update(base, "web", instance={"state": "/typo"}, meta={})
    [text] = verdict(base, PlannedOperation(new), {("web", node): TYPO for node in NODES})
    assert text.startswith("refused")


def test_service_stops_with_the_ping_clone_whose_attribute_it_needs():
    ping = '<clone id="pings"><primitive id="ping" class="ocf" provider="pacemaker" type="ping"/>'
    rule = (
        '<rsc_location id="connected" rsc="web"><rule id="r" score="-INFINITY">'
        '<expression id="e" attribute="pingd" operation="not_defined"/></rule></rsc_location>'
    )
    attributes = tuple(f"pingd=1@{node}" for node in NODES)
    base = cluster(f"{primitive('web')}{ping}</clone>", rule, attributes=attributes)
    disabled = resources.disable(base, ["pings"])
    assert any("web will stop" in text for text in verdict(base, PlannedOperation(disabled)))
    restart = verdict(base, PlannedOperation(base, temporary=disabled))
    assert restart and not any("will stop" in text for text in restart)
    assert standby(base, "n1") == []


def test_typo_is_refused_while_a_restart_is_pending_anyway():
    def with_state(cib: Cib, path: str) -> Cib:
        pair = f'<nvpair id="state" name="state" value="{path}"/>'
        parameters = f'<instance_attributes id="params">{pair}</instance_attributes>'
        return edited(cib, 'type="dummy"/>', f'type="dummy">{parameters}</primitive>')

    running = cluster()
    operation = PlannedOperation(with_state(running, "/typo"))
    faults = {("web", node): TYPO for node in NODES}
    [text] = verdict(with_state(running, "/other"), operation, faults)
    assert text.startswith("refused: web would stop")


def test_restart_warns_while_a_lost_node_is_not_fenced():
    power = '<primitive id="power" class="stonith" type="fence_pcsx_demo"/>'
    running = cluster(primitive("web") + power)
    fenced = edited(running, '"stonith-enabled" value="false"', '"stonith-enabled" value="true"')
    events = InjectedEvents(nodes_failed=("n3",))
    base = inject_events(fenced, events, WALL, start_is_fatal=True).cib
    restart = PlannedOperation(base, temporary=resources.disable(base, ["web"]))
    warning = "warning: web might stop, because nothing can start until n3 has been fenced"
    assert warning in verdict(base, restart)
