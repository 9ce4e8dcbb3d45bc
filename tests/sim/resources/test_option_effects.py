"""Options that the daemon reads have the effect that their description promises."""

import pytest
from lxml import etree

from pcsx.daemon.effects import PlanTransition
from pcsx.daemon.events import Terminate
from tests.sim.cluster import set_property
from tests.sim.resources.scheduler_faults_support import answered, delete, running


def test_a_node_that_boots_slowly_has_dc_deadtime_before_it_is_fenced():
    cluster = running(properties=(("dc-deadtime", "3s"),))
    for id in (1, 2, 3):
        cluster.power_off(id)
    cluster.power_on(1)
    cluster.power_on(2)
    cluster.until(
        lambda: any("this partition has quorum" in each for each in cluster.trace[-5:]), 20_000, 5
    )
    cluster.run(2500)
    assert not cluster.active("a")
    cluster.until(lambda: bool(cluster.active("a")), 5000)


def test_a_plan_waits_for_transition_delay_until_that_is_removed():
    cluster = running(properties=(("transition-delay", "3s"),))
    answered(cluster, cluster.commit(1, delete("a")))
    cluster.run(2500)
    assert cluster.active("a")
    cluster.until(lambda: not cluster.active("a"), 2000)
    for delay in ("1h", "0"):
        answered(
            cluster,
            cluster.commit(1, lambda tree, d=delay: set_property(tree, "transition-delay", d)),
        )
        cluster.run(100)
    cluster.until(cluster.at_rest, 2000)


@pytest.mark.parametrize(("interval", "plans"), [("4s", 2), ("0", 0)])
def test_an_idle_cluster_is_planned_at_the_recheck_interval(interval, plans):
    cluster = running(1, properties=(("cluster-recheck-interval", interval),))
    cluster.run(2000)
    perform = cluster._perform_one
    seen = []
    cluster._perform_one = lambda machine, effect: (seen.append(effect), perform(machine, effect))
    cluster.run(8000)
    assert sum(isinstance(effect, PlanTransition) for effect in seen) == plans


@pytest.mark.parametrize(("unsafe", "takes_over"), [("true", True), ("false", False)])
def test_one_of_an_unsafe_pair_takes_over_without_fencing(unsafe, takes_over):
    options = {"stonith-enabled": "false", "no-quorum-policy": "Ignore", "unsafe-two-node": unsafe}
    cluster = running(2, properties=tuple(options.items()))
    (where,) = cluster.active("a")
    cluster.power_off(int(where[1:]))
    cluster.run(15_000)
    assert bool(cluster.active("a")) is takes_over


def test_a_daemon_that_ends_outside_of_a_window_of_maintenance_hands_its_resources_over():
    def add_window(tree):
        window = """<cluster_property_set id="w"><rule id="r" score="0">
          <date_expression id="d" operation="lt" end="2001-01-01"/></rule>
          <nvpair id="m" name="maintenance-mode" value="true"/></cluster_property_set>"""
        parser = etree.XMLParser(remove_blank_text=True)
        tree.find("configuration/crm_config").append(etree.fromstring(window, parser))

    cluster = running()
    assert answered(cluster, cluster.commit(1, add_window)).ok
    cluster.until(cluster.at_rest, 5000)
    (where,) = cluster.active("a")
    cluster.deliver(cluster.machines[int(where[1:])], Terminate())
    cluster.until(lambda: cluster.active("a") not in ([], [where]), 10_000)
