"""Unknown is not stopped, and operations under way keep their orders across views and DCs."""

from typing import Any

import pytest
from lxml import etree

from pcsx.agents.types import Invocation
from pcsx.protocol import Cleanup
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import set_property
from tests.sim.cluster_faults import set_standby
from tests.sim.machine import Machine
from tests.sim.roles import RoleCluster, delete_spare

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
            self._schedule_call(machine, SLOW_MS, lambda: self._continue_child(machine, child))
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
    cluster = Slow()
    cluster.slow = {("", "store", "demote")}
    old = cluster.move_role("store", "demote")
    cluster.slow = {(old.name, "store", "monitor")}
    cluster.restart(old)
    cluster.settle()
    assert cluster.promoted() != [old] and not cluster.judge.fencings


def test_no_promotion_comes_before_the_probe_that_follows_a_refresh():
    cluster = Slow(properties=(("transition-delay", "2s"),))
    (old,) = cluster.promoted()
    cluster.slow = {(old.name, "store", "monitor")}
    cluster.commit(cluster.dc.id, lambda tree: set_standby(tree, old.name, "on"))
    cluster.ask(cluster.dc.id, Cleanup(resource="store", node=old.name, refresh=True))
    cluster.until(lambda: cluster.promoted() not in ([], [old]), 60_000)


@pytest.mark.parametrize("was_promoted", (True, False))
def test_a_failed_stop_blocks_promotions_if_its_instance_may_be_promoted(was_promoted: bool):
    cluster = Slow(properties=(("stonith-enabled", "false"),))
    (old,) = cluster.promoted()
    stuck = old if was_promoted else next(each for each in cluster.members() if each is not old)
    stuck.spawn_fails_until_ms = cluster.now_ms + 60_000  # no agent can be started there

    def empty(tree: etree._Element) -> None:
        for machine in (old, stuck):
            set_standby(tree, machine.name, "on")

    cluster.restart(stuck, meanwhile=empty) if was_promoted else cluster.commit(
        cluster.dc.id, empty
    )
    cluster.run(10_000)
    (now,) = cluster.promoted()
    assert "store" in stuck.services and (now is old) is was_promoted


def test_a_resource_that_was_deleted_during_a_restart_is_stopped():
    cluster = Slow(constraints=FAR.format("spare", "n1"))
    home = cluster.host_of("spare")
    assert home is not cluster.dc
    cluster.restart(home, meanwhile=delete_spare)
    cluster.settle()
    assert not cluster.active("spare") and not cluster.judge.fencings
    assert "spare" not in home.node.member.local.history.resources


def test_a_resource_that_was_deleted_just_before_all_daemons_restart_is_stopped():
    cluster = Slow(properties=(("transition-delay", "2s"),))
    cluster.commit(cluster.dc.id, delete_spare)
    cluster.run(1000)
    assert cluster.active("spare")
    cluster.restart(*cluster.members())
    cluster.settle()
    assert not cluster.active("spare") and not cluster.judge.fencings


def test_a_resource_that_was_deleted_just_after_a_refresh_is_stopped():
    cluster = Slow(properties=(("transition-delay", "2s"),))
    cluster.ask(cluster.dc.id, Cleanup(refresh=True))
    cluster.run(100)
    cluster.commit(cluster.dc.id, delete_spare)
    cluster.settle()
    assert not cluster.active("spare")


def test_a_restart_leaves_alone_what_an_administrator_took_out_of_the_cluster():
    cluster = Slow()
    home = cluster.host_of("spare")
    for change in (lambda tree: set_property(tree, "maintenance-mode", "true"), delete_spare):
        cluster.commit(cluster.dc.id, change)
        cluster.run(500)
    cluster.ask(cluster.dc.id, Cleanup(refresh=True))
    cluster.run(1000)
    cluster.commit(cluster.dc.id, lambda tree: set_property(tree, "maintenance-mode", "false"))
    cluster.run(1000)
    cluster.restart(home)
    cluster.run(500)
    cluster.until(cluster.at_rest, 30_000)
    assert cluster.active("spare") == [home.name]


def test_resource_left_running_is_probed_although_discovery_is_off():
    cluster = Slow()
    home = cluster.host_of("spare")
    cluster.judge.exclusive.add("spare")

    def never(tree: etree._Element) -> None:
        etree.SubElement(
            tree.find(".//constraints"),
            "rsc_location",
            {"id": "l", "rsc": "spare", "node": home.name, "score": "-5"},
        ).set("resource-discovery", "never")

    cluster.restart(home, meanwhile=never)
    cluster.settle()
    assert cluster.active("spare") != [home.name] and not cluster.judge.fencings


@pytest.mark.parametrize("loses_dc", (False, True))
@pytest.mark.parametrize("slow", (("store", "promote"), ("store", "demote"), ("app", "stop")))
def test_an_operation_under_way_keeps_its_orders_and_is_called_once(
    slow: tuple[str, str], loses_dc: bool
):
    lost = "n1" if loses_dc else "n3"
    cluster = Slow(constraints=FAR.format("stores", lost))
    assert cluster.dc.name == "n1"
    cluster.slow = {("", *slow)}
    busy = cluster.move_role(*slow)
    cluster.power_off(int(lost[1]))
    cluster.until(lambda: bool(cluster.judge.fencings), SLOW_MS - 2000)
    cluster.settle()
    assert cluster.calls_of(*slow) == [busy.name]


@pytest.mark.parametrize("ends", ["before the new DC begins", "afterwards"])
def test_a_new_dc_sends_the_notifications_that_the_old_one_owed_once(ends: str):
    cluster = Slow(notify=True, constraints=FAR.format("stores", "n1"))
    assert cluster.dc.name == "n1"
    cluster.slow = {("", "store", "promote")}
    new = cluster.move_role("store", "promote")
    cluster.run(0 if ends == "afterwards" else SLOW_MS - 1000)
    cluster.judge.services.calls.clear()
    cluster.power_off(1)
    cluster.until(lambda: bool(cluster.judge.fencings), 8000)
    cluster.settle()
    calls = [
        (name, each.task, dict(each.meta).get("notify_operation"))
        for name, each in cluster.judge.services.calls
        if each.task != "monitor" and each.resource in ("store", "app")
    ]
    assert calls[:2] == [(new.name, "notify", "promote"), (new.name, "start", None)]
    assert sum(task == "promote" for _, _, task in calls) == 1


def test_the_notifications_of_an_operation_follow_it_across_a_change_of_the_view():
    cluster = Slow(notify=True, constraints=FAR.format("stores", "n3"))
    cluster.slow = {("", "store", "promote")}
    new = cluster.move_role("store", "promote")
    cluster.judge.services.calls.clear()
    cluster.power_off(3)
    cluster.until(lambda: bool(cluster.judge.fencings), SLOW_MS - 2000)
    cluster.settle()
    calls = [(name, each) for name, each in cluster.judge.services.calls if each.task != "monitor"]
    (name, first), *_ = (each for each in calls if each[1].resource in ("store", "app"))
    meta = dict(first.meta)
    assert (name, meta["notify_type"], meta["notify_operation"]) == (new.name, "post", "promote")
