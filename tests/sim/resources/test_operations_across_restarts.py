"""Unknown is not stopped, and operations under way keep their orders across views and DCs."""

from __future__ import annotations

from typing import Any

import pytest
from lxml import etree

from pcsx.agents.types import Invocation
from pcsx.protocol import Cleanup
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import set_property
from tests.sim.machine import Machine
from tests.sim.roles import RoleCluster, delete_spare
from tests.sim.trouble import set_standby

SLOW_MS = 12_000
FAR = '<rsc_location id="{0}-far" rsc="{0}" node="{1}" score="-INFINITY"/>'


class Slow(RoleCluster):
    """A cluster in which the operations *slow*, as (machine or "", resource, task), take long."""

    def __init__(self, *, notify: bool = False, **more: Any) -> None:
        super().__init__(1, 3, resources=RESOURCES, notify=notify, **more)
        self.slow: set[tuple[str, str, str]] = set()
        self.boot()
        self.settle()

    def settle(self) -> None:
        self.run(500)
        self.until(lambda: self.at_rest() and self.is_placed(), 90_000, 200)

    def _spawn(self, machine: Machine, child: int, invocation: Invocation) -> None:
        what = (dict(invocation.env).get("OCF_RESOURCE_INSTANCE"), invocation.argv[-1])
        if self.slow & {(machine.name, *what), ("", *what)}:
            self._later(machine, SLOW_MS, lambda: self._child(machine, child))
        else:
            super()._spawn(machine, child, invocation)

    @property
    def dc(self) -> Machine:
        return self.machine_of(self.members()[0].node.member.cluster_state.dc)

    def calls_of(self, resource: str, task: str) -> list[str]:
        calls = self.judge.services.calls
        return [name for name, each in calls if (each.resource, each.task) == (resource, task)]

    def move_role(self, resource: str, task: str) -> Machine:
        """Put the promoted node into standby; return the machine that has begun the operation."""
        (old,) = self.promoted()
        self.judge.services.calls.clear()
        self.commit(self.dc.id, lambda tree: set_standby(tree, old.name, "on"))
        self.until(lambda: bool(self.calls_of(resource, task)), 20_000, 10)
        return next(m for m in self.members() if m.name == self.calls_of(resource, task)[0])

    def restart(self, *machines: Machine, meanwhile: Any = None) -> None:
        for machine in machines:
            self.kill(machine.id)
        if meanwhile is not None:
            self.commit(self.dc.id, meanwhile)
        self.run(1200)  # the others accept the new boot at once
        self.boot(*(machine.id for machine in machines))

    def host_of(self, resource: str) -> Machine:
        return next(each for each in self.members() if resource in each.services)


def test_no_promotion_comes_before_the_probe_of_a_restarted_node():
    made = Slow()
    made.slow = {("", "store", "demote")}
    old = made.move_role("store", "demote")
    made.slow = {(old.name, "store", "monitor")}
    made.restart(old)
    made.settle()
    assert made.promoted() != [old] and not made.judge.fencings


def test_no_promotion_comes_before_the_probe_that_follows_a_refresh():
    made = Slow(properties=(("transition-delay", "2s"),))
    (old,) = made.promoted()
    made.slow = {(old.name, "store", "monitor")}
    made.commit(made.dc.id, lambda tree: set_standby(tree, old.name, "on"))
    made.ask(made.dc.id, Cleanup(resource="store", node=old.name, refresh=True))
    made.until(lambda: made.promoted() not in ([], [old]), 60_000)


@pytest.mark.parametrize("was_promoted", (True, False))
def test_a_failed_stop_blocks_promotions_if_its_instance_may_be_promoted(was_promoted: bool):
    made = Slow(properties=(("stonith-enabled", "false"),))
    (old,) = made.promoted()
    stuck = old if was_promoted else next(each for each in made.members() if each is not old)
    stuck.barren_until_ms = made.now_ms + 60_000  # no agent can be started there

    def empty(tree: etree._Element) -> None:
        for machine in (old, stuck):
            set_standby(tree, machine.name, "on")

    made.restart(stuck, meanwhile=empty) if was_promoted else made.commit(made.dc.id, empty)
    made.run(10_000)
    (now,) = made.promoted()
    assert "store" in stuck.services and (now is old) is was_promoted


def test_a_resource_that_was_deleted_during_a_restart_is_stopped():
    made = Slow(constraints=FAR.format("spare", "n1"))
    home = made.host_of("spare")
    assert home is not made.dc
    made.restart(home, meanwhile=delete_spare)
    made.settle()
    assert not made.active("spare") and not made.judge.fencings
    assert "spare" not in home.node.member.local.history.resources


def test_a_resource_that_was_deleted_just_before_all_daemons_restart_is_stopped():
    made = Slow(properties=(("transition-delay", "2s"),))
    made.commit(made.dc.id, delete_spare)
    made.run(1000)
    assert made.active("spare")
    made.restart(*made.members())
    made.settle()
    assert not made.active("spare") and not made.judge.fencings


def test_a_resource_that_was_deleted_just_after_a_refresh_is_stopped():
    made = Slow(properties=(("transition-delay", "2s"),))
    made.ask(made.dc.id, Cleanup(refresh=True))
    made.run(100)
    made.commit(made.dc.id, delete_spare)
    made.settle()
    assert not made.active("spare")


def test_a_restart_leaves_alone_what_an_administrator_took_out_of_the_cluster():
    made = Slow()
    home = made.host_of("spare")
    for change in (lambda tree: set_property(tree, "maintenance-mode", "true"), delete_spare):
        made.commit(made.dc.id, change)
        made.run(500)
    made.ask(made.dc.id, Cleanup(refresh=True))
    made.run(1000)
    made.commit(made.dc.id, lambda tree: set_property(tree, "maintenance-mode", "false"))
    made.run(1000)
    made.restart(home)
    made.run(500)
    made.until(made.at_rest, 30_000)
    assert made.active("spare") == [home.name]


def test_what_a_node_left_running_is_probed_although_discovery_is_off():
    made = Slow()
    home = made.host_of("spare")
    made.judge.exclusive.add("spare")

    def never(tree: etree._Element) -> None:
        etree.SubElement(
            tree.find(".//constraints"),
            "rsc_location",
            {"id": "l", "rsc": "spare", "node": home.name, "score": "-5"},
        ).set("resource-discovery", "never")

    made.restart(home, meanwhile=never)
    made.settle()
    assert made.active("spare") != [home.name] and not made.judge.fencings


@pytest.mark.parametrize("loses_dc", (False, True))
@pytest.mark.parametrize("slow", (("store", "promote"), ("store", "demote"), ("app", "stop")))
def test_an_operation_under_way_keeps_its_orders_and_is_called_once(
    slow: tuple[str, str], loses_dc: bool
):
    lost = "n1" if loses_dc else "n3"
    made = Slow(constraints=FAR.format("stores", lost))
    assert made.dc.name == "n1"
    made.slow = {("", *slow)}
    busy = made.move_role(*slow)
    made.power_off(int(lost[1]))
    made.until(lambda: bool(made.judge.fencings), SLOW_MS - 2000)
    made.settle()
    assert made.calls_of(*slow) == [busy.name]


@pytest.mark.parametrize("ends", ["before the new DC begins", "afterwards"])
def test_a_new_dc_sends_the_notifications_that_the_old_one_owed_once(ends: str):
    made = Slow(notify=True, constraints=FAR.format("stores", "n1"))
    assert made.dc.name == "n1"
    made.slow = {("", "store", "promote")}
    new = made.move_role("store", "promote")
    made.run(0 if ends == "afterwards" else SLOW_MS - 1000)
    made.judge.services.calls.clear()
    made.power_off(1)
    made.until(lambda: bool(made.judge.fencings), 8000)
    made.settle()
    calls = [
        (name, each.task, dict(each.meta).get("notify_operation"))
        for name, each in made.judge.services.calls
        if each.task != "monitor" and each.resource in ("store", "app")
    ]
    assert calls[:2] == [(new.name, "notify", "promote"), (new.name, "start", None)]
    assert sum(task == "promote" for _, _, task in calls) == 1


def test_the_notifications_of_an_operation_follow_it_across_a_change_of_the_view():
    made = Slow(notify=True, constraints=FAR.format("stores", "n3"))
    made.slow = {("", "store", "promote")}
    new = made.move_role("store", "promote")
    made.judge.services.calls.clear()
    made.power_off(3)
    made.until(lambda: bool(made.judge.fencings), SLOW_MS - 2000)
    made.settle()
    calls = [(name, each) for name, each in made.judge.services.calls if each.task != "monitor"]
    (name, first), *_ = (each for each in calls if each[1].resource in ("store", "app"))
    meta = dict(first.meta)
    assert (name, meta["notify_type"], meta["notify_operation"]) == (new.name, "post", "promote")
