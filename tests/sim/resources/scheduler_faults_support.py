"""Helpers that `test_scheduler_faults.py` shares with other tests."""

from lxml import etree

from pcsx.daemon import events
from pcsx.daemon.effects import PlanTransition, TryPlan
from tests.sim.cluster import Cluster

TWO = """
<primitive id="a" class="ocf" provider="pcsx" type="dummy"/>
<primitive id="b" class="ocf" provider="pcsx" type="dummy"/>
<primitive id="power" class="stonith" type="fence_pcsx_demo"/>
"""


class Poisoned(Cluster):
    """Its scheduler fails, or hangs for ever, while a resource is called `poison`."""

    tries = True
    hangs = False

    def _perform_one(self, machine, effect):
        if isinstance(effect, TryPlan) and self.tries and b"poison" in effect.cib.packed():
            self._schedule_event(
                machine, 2, self._step_node, events.PlanTried(effect.job, "ValueError: x")
            )
        elif (
            isinstance(effect, PlanTransition) and b"poison" in effect.situation.document().packed()
        ):
            if not self.hangs:
                self._schedule_event(
                    machine, 2, self._step_node, events.Planned(effect.job, None, "ValueError: x")
                )
        else:
            super()._perform_one(machine, effect)


def running(count=3, **more):
    cluster = Poisoned(1, count, resources=TWO, profile="fast", **more)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    return cluster


def answered(cluster, call):
    cluster.until(lambda: call.done, 10_000)
    return call


def add_poison(tree):
    agent = {"class": "ocf", "provider": "pcsx", "type": "dummy"}
    etree.SubElement(tree.find("configuration/resources"), "primitive", agent, id="poison")


def delete(id):
    def change(tree):
        (element,) = tree.xpath("//*[@id=$id]", id=id)
        element.getparent().remove(element)

    return change
