"""Clusters with a promotable clone and orders, and faults that occur during an operation."""

from collections.abc import Callable
from random import Random
from typing import Any, Final

from lxml import etree

from pcsx.agents.types import Invocation
from tests.sim.cluster import Cluster
from tests.sim.cluster_faults import Scene, set_standby
from tests.sim.machine import Machine

RESOURCES: Final = """
<clone id="stores"><meta_attributes id="stores-meta">
  <nvpair id="stores-p" name="promotable" value="true"/>
  <nvpair id="stores-n" name="notify" value="{notify}"/></meta_attributes>
  <primitive id="store" class="ocf" provider="pcsx" type="dummy"><operations>
    <op id="store-m" name="monitor" interval="7s" role="Promoted"/></operations></primitive>
</clone>
<primitive id="app" class="ocf" provider="pcsx" type="dummy"/>
<primitive id="spare" class="ocf" provider="pcsx" type="dummy"/>
"""
CONSTRAINTS: Final = """
<rsc_location id="any-store" rsc="stores"><rule id="any-store-r" role="Promoted" score="10">
  <expression id="any-store-e" attribute="#uname" operation="defined"/></rule></rsc_location>
<rsc_colocation id="app-store" rsc="app" with-rsc="stores" with-rsc-role="Promoted"
  score="INFINITY"/>
<rsc_order id="store-app" first="stores" first-action="promote" then="app" then-action="start"/>
<rsc_order id="all-spare" first="all" then="spare"/>
"""
RUNS_AFTER: Final = {
    ("app", "start"): (("store", "promote"),),
    ("spare", "start"): (("sentry", "start"),),
    ("web", "start"): (("vip", "start"),),
    ("store", "promote"): (("store", "start"), ("store", "demote"), ("store", "stop")),
}
NEEDED_BY: Final = {
    ("store", "demote"): ("promoted", "app"),
    ("vip", "stop"): ("started", "web"),
}


def judge_roles(cluster: Cluster) -> None:
    """Have the service judge check the role and the orders of `RESOURCES`."""
    judge = cluster.judge.services
    judge.promotable.add("store")
    judge.runs_after = dict(RUNS_AFTER)
    judge.needed_by = dict(NEEDED_BY)


class RoleCluster(Cluster):
    """A cluster in which `app` starts after the promotion of `store`, on its node.

    `spare` starts after the clone `all`.
    """

    keeps_start_records = True

    def __init__(
        self, seed: int, count: int = 3, *, resources: str, notify: bool | None = None, **more: Any
    ) -> None:
        if notify is None:
            notify = Random(f"notify {seed}").random() < 0.5
        resources += RESOURCES.format(notify=str(notify).lower())
        constraints = CONSTRAINTS + more.pop("constraints", "")
        super().__init__(seed, count, resources=resources, constraints=constraints, **more)
        judge_roles(self)

    def is_placed(self) -> bool:
        """Return whether `store` and `app` run, and `spare` does if it is configured."""
        cib = self.members()[0].node.member.ledger.replica.cib
        spares = len(cib.tree.findall(".//primitive[@id='spare']"))
        counts = (len(self.promoted()), len(self.active("app")), len(self.active("spare")))
        return counts == (1, 1, spares)


def _name_of(machine: Machine, invocation: Invocation) -> tuple[int, str, str]:
    return machine.id, dict(invocation.env).get("OCF_RESOURCE_INSTANCE", ""), invocation.argv[-1]


def delete_spare(tree: etree._Element) -> None:
    """Delete the resource `spare` with its constraints."""
    for each in tree.xpath("//primitive[@id='spare'] | //constraints/*[@*='spare']"):
        each.getparent().remove(each)


def _restart(run: Scene, machine: Machine) -> None:
    """Kill a daemon, which is mostly back before it is fenced. Its probe of `store` may be slow."""
    if machine.is_up and not run.over:
        run.cluster.delays_ms[machine.id, "store", "monitor"] = run.chance.choice((0, 5000))
        run.cluster.kill(machine.id)
        run.boot_later(machine.id, 50, 2000)


def _in_operation(run: Scene, tasks: tuple[str, ...], strike: Callable[[Machine], None]) -> None:
    """Have the promoted role move, and *strike* the machine of one of the operations."""
    cluster = run.cluster
    task = run.chance.choice(tasks)
    after_ms = run.chance.choice((0, 3, 300))

    def on_spawn(machine: Machine, invocation: Invocation) -> bool:
        name = _name_of(machine, invocation)
        if name[1] not in ("store", "app") or name[2] != task:
            return False
        cluster.delays_ms[name] = 8000
        cluster.at(after_ms, lambda: None if run.over else strike(machine))
        return True

    def change(tree: etree._Element) -> None:
        for machine in cluster.machines.values():
            set_standby(tree, machine.name, "on" if machine in cluster.promoted() else "off")

    for _ in range(20):  # slow agents may not have promoted a node yet
        if not cluster.active("app"):
            cluster.run(1000)
    cluster.spawn_hooks.append(on_spawn)
    run.note(f"operator: standby of the promoted node; a fault waits for a {task}")
    run.edit(change)
    cluster.run(run.chance.choice((3000, 12_000, 20_000)))


def restart_in_operation(run: Scene) -> None:
    """Kill a daemon while one of its operations runs."""
    _in_operation(
        run,
        ("demote", "demote", "promote", "stop", "start"),
        lambda machine: _restart(run, machine),
    )


def new_view_in_operation(run: Scene) -> None:
    """Cut the power of a machine, which may be the DC's, while an operation runs on another."""
    ids = run.chance.sample(run.ids, len(run.ids))

    def strike(machine: Machine) -> None:
        other = next((id for id in ids if id != machine.id and id in run.ids), 0)
        if other and run.cluster.machines[other].powered:
            run.cluster.power_off(other)
            run.boot_later(other, 500, 8000)

    _in_operation(run, ("promote", "promote", "demote", "stop", "notify"), strike)


def stop_deleted_spare_by_hand(cluster: Cluster) -> None:
    """Stop `spare` where it is deleted and its stop has failed, as the manual asks of an operator.

    A cleanup makes the cluster forget such a resource.
    """
    for machine in cluster.members():
        member = machine.node.member
        if member is None or "spare" not in machine.services:
            continue
        newest = member.local.history.newest("spare")
        is_deleted = member.ledger.replica.cib.tree.find(".//primitive[@id='spare']") is None
        if is_deleted and newest is not None and newest.task == "stop" and newest.rc > 0:
            machine.services.pop("spare", None)


def delete_in_restart(run: Scene) -> None:
    """Delete a resource while the daemon of its node restarts."""
    for machine in run.cluster.members():
        if "spare" in machine.services:
            _restart(run, machine)
    run.note("operator: spare is deleted")
    run.edit(delete_spare)
