"""A leaving node that stops its resources without the DC leaves the unmanaged ones running."""

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.resources.left_alone import instances_of, left_alone
from pcsx.daemon import events
from tests.sim.resources.left_running_support import maintain, prefer, shown, start_cluster


@pytest.mark.parametrize("scope", ["resource", "node"])
def test_they_run_on_and_are_remembered_if_the_dc_waits_for_a_fencing(scope):
    cluster = start_cluster(5)
    cluster.commit(1, lambda tree: prefer(tree, "db", "n5"))
    cluster.until(lambda: cluster.active("db") == ["n5"] and cluster.at_rest(), 10_000)
    maintain(cluster, scope, 5, on=True)
    cluster.faults.fence_hangs = 1.0
    cluster.power_off(4)
    cluster.run(6000)
    cluster.deliver(cluster.machines[5], events.Terminate())

    def has_left() -> bool:
        # Otherwise the DC would release a node in maintenance, which has nothing to move.
        cluster.hung_workers = {machine.name for machine in cluster.members() if scope == "node"}
        return cluster.machines[5].quits == [0]

    cluster.until(has_left, 60_000, 1)
    cluster.hung_workers.clear()
    assert any("n5 executor stopping all" in line for line in cluster.trace)
    assert ("n5" in cluster.active("sentry")) is (scope == "node")
    cluster.run(1000)
    assert cluster.active("db") == shown(cluster, "db") == ["n5"]
    cluster.faults.fence_hangs = 0.0
    maintain(cluster, scope, 5, on=False)
    cluster.until(lambda: cluster.active("db") not in ([], ["n5"]), 240_000, 500)
    assert "n5" in {name for _, name, _ in cluster.judge.fencings}


def meta(name: str, value: str, rule: str = "") -> str:
    return f'<meta_attributes>{rule}<nvpair name="{name}" value="{value}"/></meta_attributes>'


OFF = meta("is-managed", "no")
ON = meta("is-managed", "true")


@pytest.mark.parametrize(
    ("resources", "defaults", "spared"),
    [
        ('<primitive id="a"/>', "", set()),
        (f'<primitive id="a"/><primitive id="b">{ON}</primitive>', OFF, {"a", "a:1"}),
        (
            f'<clone>{meta("maintenance", "1")}<primitive id="a">{ON}</primitive></clone>',
            "",
            {"a", "a:1"},
        ),
        (f'<template id="t">{OFF}</template><primitive id="b" template="t"/>', "", {"b"}),
        (f'<primitive id="b">{meta("is-managed", "1", "<rule/>")}</primitive>', OFF, {"b"}),
        (f'<bundle id="a">{OFF}</bundle>', "", {"a-podman-0", "a-ip-192.0.2.1", "a-0"}),
    ],
)
def test_unmanaged_state_follows_templates_parents_and_defaults(resources, defaults, spared):
    parts = f"<resources>{resources}</resources><rsc_defaults>{defaults}</rsc_defaults>"
    cib = Cib.from_bytes(f"<cib><configuration>{parts}</configuration></cib>".encode())
    names = ("a", "a:1", "b", "a-podman-0", "a-ip-192.0.2.1", "a-0")
    assert instances_of(left_alone(cib), names) == spared
