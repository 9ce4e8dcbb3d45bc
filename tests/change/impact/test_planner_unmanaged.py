"""The guard knows when an operation takes away what an unmanaged resource needs."""

import pytest

from pcsx.change.impact.planner import PlannedOperation
from pcsx.cib.edit import clones, nodes, resources
from tests.change.impact.planner_support import (
    DATABASE,
    after,
    cluster,
    edited,
    primitive,
    standby,
    verdict,
)

MIGRATES = (
    '<meta_attributes id="a"><nvpair id="b" name="allow-migrate" value="1"/></meta_attributes>'
)
SCORES = ("master-db=10@n1", "master-db=5@n2", "master-db=5@n3")


def unmanaged_app(needed: str, order: str, node: str = "n1", **events):
    """Return a cluster with `app` unmanaged on *node*. What it needs prefers n1."""
    first = needed.split('"')[1]
    constraints = (
        f'<rsc_order id="order" first="{first}" then="app" then-action="start" {order}/>'
        f'<rsc_location id="home" rsc="{first}" node="n1" score="1"/>'
        f'<rsc_location id="app-home" rsc="app" node="{node}" score="1"/>'
    )
    base = cluster(needed + primitive("app"), constraints, **events)
    return resources.unmanage(base, ["app"])


def loses(needed: str, node: str = "n1") -> str:
    return (
        f"app is unmanaged, and would keep running on {node} while the cluster stops {needed}, "
        "which it needs"
    )


def test_stop_on_the_same_node_is_refused():
    base = unmanaged_app(primitive("fs"), "")
    assert standby(base, "n1") == [f"refused: {loses('fs')}"]
    disabled = PlannedOperation(resources.disable(base, ["fs"]))
    assert verdict(base, disabled)[0] == f"refused: {loses('fs')}"


def test_stop_on_another_node_only_warns_also_for_a_node_in_maintenance():
    base = resources.manage(unmanaged_app(primitive("fs"), "", "n2"), ["app"])
    assert standby(base, "n1") == ["warning: app will be restarted on n2"]
    base = nodes.set_on_all(base, ["n2"], {"maintenance": "on"})
    assert standby(base, "n1") == [f"warning: {loses('fs', 'n2')}"]


@pytest.mark.parametrize("order", ['kind="Optional"', 'symmetrical="false"'])
def test_order_that_does_not_bind_the_stop_is_ignored(order):
    assert standby(unmanaged_app(primitive("fs"), order), "n1") == []


def test_live_migration_interrupts_nothing():
    assert standby(unmanaged_app(primitive("vm", MIGRATES), ""), "n1") == []


def test_dependent_that_was_stopped_by_hand_needs_nothing():
    base = after(unmanaged_app(primitive("fs"), ""), operations=("app_monitor_10000@n1=7",))
    assert standby(base, "n1") == []


def test_clone_may_lose_an_instance_on_another_node():
    base = unmanaged_app(f'<clone id="all">{primitive("fs")}</clone>', "")
    assert standby(base, "n2") == []
    assert standby(base, "n1") == [f"refused: {loses('fs')}"]


@pytest.mark.parametrize(
    ("action", "expected"), [("promote", [f"refused: {loses('the primary of db')}"]), ("start", [])]
)
def test_demotion_counts_only_if_the_primary_is_needed(action, expected):
    base = unmanaged_app(DATABASE, f'first-action="{action}"', attributes=SCORES)
    ban = '<rsc_location id="ban" rsc="db-clone" role="Promoted" node="n1" score="-INFINITY"/>'
    new = edited(base, "</constraints>", f"{ban}</constraints>")
    assert verdict(base, PlannedOperation(new)) == expected


def test_order_that_the_change_deletes_still_counts():
    base = unmanaged_app(DATABASE, 'first-action="promote"', attributes=SCORES)
    new = clones.unclone(base, "db-clone")
    assert b"rsc_order" not in new.to_bytes()
    assert f"refused: {loses('the primary of db')}" in verdict(base, PlannedOperation(new))


def test_order_before_a_promotion_concerns_only_the_primary():
    order = '<rsc_order id="o1" first="all" then="db-clone" then-action="promote"/>'
    base = cluster(f'{DATABASE}<clone id="all">{primitive("fs")}</clone>', order, attributes=SCORES)
    base = resources.unmanage(base, ["db-clone"])
    assert standby(base, "n2") == []
    assert standby(base, "n1") == [f"refused: {loses('fs').replace('app', 'db')}"]


def test_bundle_runs_on_the_host_of_its_container():
    bundle = (
        '<bundle id="app"><podman image="app"/><network control-port="3121"/>'
        f"{primitive('server')}</bundle>"
    )
    constraints = (
        '<rsc_order id="order" first="fs" then="app"/>'
        '<rsc_location id="home" rsc="fs" node="n1" score="1"/>'
        '<rsc_location id="app-home" rsc="app" node="n1" score="1"/>'
    )
    base = resources.unmanage(cluster(primitive("fs") + bundle, constraints), ["app"])
    assert standby(base, "n1") == [f"refused: {loses('fs')}"]
