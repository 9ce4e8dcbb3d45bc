"""Status, readiness, the guard and promotion follow what an adapter observes of a stock agent."""

from contextlib import nullcontext

import pytest

from pcsx.agents.types import Exit
from pcsx.catalog.tables import ADAPTERS
from pcsx.common.health import AgentHealth, ReplicaState
from pcsx.shell.procedures import machine as local_machine
from tests.sim.planning import POWER, Planning

RESOURCES = """
<clone id="dbs"><meta_attributes id="m"><nvpair id="m-p" name="promotable" value="true"/>
  <nvpair id="m-n" name="promoted-max" value="{primaries}"/></meta_attributes>
  <primitive id="db" class="ocf" provider="pcsx" type="stateful"><operations>
    <op id="db-p" name="monitor" interval="2s" role="Promoted"/>
    <op id="db-u" name="monitor" interval="3s" role="Unpromoted"/></operations></primitive>
</clone>
<primitive id="vip" class="ocf" provider="pcsx" type="dummy"><meta_attributes id="v">
  <nvpair id="v-s" name="resource-stickiness" value="1000"/></meta_attributes></primitive>
"""
CONSTRAINTS = (
    '<rsc_colocation id="c" rsc="vip" with-rsc="dbs" with-rsc-role="Promoted" score="INFINITY"/>'
    + "".join(
        f'<rsc_location id="on-{node}" rsc="dbs" role="Promoted" node="{node}" score="{score}"/>'
        for node, score in (("n1", 30), ("n2", 20), ("n3", 10))
    )
)
HEALTHY = ReplicaState(serves=True, is_current=True, position=[1, 100])
STALE = ReplicaState(is_current=False)


@pytest.fixture(autouse=True)
def _adapter(monkeypatch):
    monkeypatch.setitem(ADAPTERS, ("ocf", "pcsx", "stateful"), "stateful")


class Replicated(Planning):
    """db is promoted on n1, and the constraints prefer n2 to n3 as its successor."""

    def __init__(self, primaries: int = 1) -> None:
        resources = RESOURCES.format(primaries=primaries) + POWER
        ban = '<rsc_location id="ban" rsc="dbs" role="Promoted" node="n3" score="-INFINITY"/>'
        constraints = CONSTRAINTS + (ban if primaries == 2 else "")
        super().__init__(1, 3, resources=resources, constraints=constraints)
        self.states: dict[str, ReplicaState | None] = {}
        """How each node's report differs from `HEALTHY`; None if its adapter times out."""
        self.monitor_codes: dict[str, int] = {}
        self.peers: dict[str, str] = {}
        self.stopped: list[str] = []
        self.slow_stops = False
        self.switch.report({})
        self.boot()
        self.until(lambda: len(self.primaries()) == primaries, 15_000)
        self.test_fencing()
        self.reserve()

    def _continue_child(self, machine, child):
        call = machine.children.get(child)
        name = machine.name
        if call and call.argv[-3:-2] == ("stateful",):
            self.peers[name] = call.argv[-1]
            return self._child_exited(machine, child, self._observe(machine))
        if call and ("OCF_RESOURCE_INSTANCE", "db") in call.env:
            if call.argv[-1] == "stop" and self.slow_stops:
                return None
            if call.argv[-1] == "stop":
                self.stopped.append(name)
                self.monitor_codes.pop(name, None)
            if call.argv[-1] == "monitor" and name in self.monitor_codes:
                exit = Exit(code=self.monitor_codes[name], stderr=b"ocf-exit-reason:access denied")
                return self._child_exited(machine, child, exit)
        return super()._continue_child(machine, child)

    def _observe(self, machine) -> Exit:
        if (changes := self.states.get(machine.name, {})) is None:
            return Exit(timed_out=True)
        is_running = "db" in machine.services
        state = HEALTHY | changes if is_running else ReplicaState(serves=False)
        return Exit(
            code=0, stdout="\n".join(AgentHealth("up", replica=state).attribute_values()).encode()
        )

    def primaries(self) -> list[str]:
        machines = self.machines.values()
        return [m.name for m in machines if m.is_up and m.services.get("db") == "promoted"]

    def report(self, **states: ReplicaState | None) -> str:
        """Change the reports, and return the headline of failover readiness."""
        self.states = states
        self.run(3100)
        return self.reserve()["text"]


def test_stale_copy_is_reported_refused_and_passed_over(typed):
    cluster = Replicated()
    assert cluster.report(n2=STALE) == "failover to n2 will fail"
    assert "db is not up to date on n2" in typed(cluster, 2, "status").out
    move = typed(cluster, 2, "resource move dbs n2 --promoted")
    assert move.status and "db on n2 is not known to be up to date" in move.err
    assert "the data on n2 is not up to date" in typed(cluster, 2, "resource move vip n2").err
    assert cluster.report(n2=STALE, n3=STALE) == "n1 must not fail"
    assert "only one up-to-date copy of its data, on n1" in typed(cluster, 2, "status").out
    standby = typed(cluster, 2, "node standby n1")
    assert standby.status and "could lose writes" in standby.err
    cluster.report(n2=STALE)
    cluster.power_off(1)
    cluster.until(cluster.primaries, 30_000)
    assert cluster.primaries() == ["n3"]


@pytest.mark.slow
def test_furthest_copy_is_promoted_and_moving_positions_cause_no_transition():
    cluster = Replicated()
    dc = next(m.node.member for m in cluster.members() if m.node.member.cluster_state.in_charge)
    number = dc.controller.number
    cluster.report(n2={"position": [1, 900]}, n3={"position": [2, 5]})
    assert (cluster.primaries(), dc.controller.number) == (["n1"], number)
    cluster.power_off(1)
    cluster.until(cluster.primaries, 30_000)
    assert cluster.primaries() == ["n3"]


@pytest.mark.slow
@pytest.mark.parametrize("state", [STALE, None])
def test_mandatory_constraint_waits_until_the_copy_is_known_to_be_current(typed, state):
    cluster = Replicated()
    cluster.report(n2=state)
    assert not typed(cluster, 2, "resource move-with-constraint dbs n2 --promoted --force").status
    cluster.reserve()
    assert cluster.primaries() == ["n1"]
    assert "until its copy there is up to date" in typed(cluster, 2, "why db").out
    cluster.report()
    assert cluster.primaries() == ["n2"]


def test_promotion_that_is_waiting_anyway_does_not_prevent_another_move(typed):
    cluster = Replicated()
    cluster.report(n2=STALE)
    for line in (
        "resource create web ocf:pcsx:dummy meta resource-stickiness=100 --wait",
        "resource move web n3",
        "resource move-with-constraint dbs n2 --promoted --force",
        "resource move web n2",
    ):
        assert not (ran := typed(cluster, 2, line)).status, ran.err


@pytest.mark.parametrize(
    ("command", "primary", "replicas"),
    [
        ("node standby n1", HEALTHY, STALE),
        pytest.param("resource ban dbs n1 --promoted", None, None, marks=pytest.mark.slow),
    ],
)
def test_primary_that_is_forced_off_its_node_is_replaced(typed, command, primary, replicas):
    cluster = Replicated()
    cluster.report(n1=primary, n2=replicas, n3=replicas)
    assert "could lose writes" in typed(cluster, 2, f"{command} --force").err
    cluster.until(lambda: cluster.primaries() == ["n2"], 3000)


@pytest.mark.slow
def test_readiness_follows_unknown_excluded_and_vital_instances(typed):
    cluster = Replicated()
    assert cluster.report().startswith("tolerates")
    assert cluster.report(n2=None) == cluster.report(n1=None) == "failover unverified"
    assert "db on n1: its state is unknown (no response)" in typed(cluster, 2, "status").out
    assert cluster.report(n2=STALE | {"is_excluded": True}).startswith("tolerates")
    assert typed(cluster, 2, "status --check").status == 0
    assert cluster.report(n3={"is_vital": True}) == "n3 must not fail"
    cluster.report(n1={"serves": False})
    check = typed(cluster, 2, "status --check")
    assert check.status == 2 and "db is not serving on n1" in check.out


@pytest.mark.slow
@pytest.mark.parametrize("state", [STALE, {"is_asynchronous": True}])
def test_loss_or_drain_below_the_needed_copies_is_an_outage(typed, state):
    cluster = Replicated()
    assert cluster.report(n1={"needs": 2}, n2=state) == "n1 and n3 must not fail"
    drain = typed(cluster, 2, "node drain n3")
    assert drain.status and "because db needs 2 up-to-date copies" in drain.err
    assert typed(cluster, 2, "node drain n2").status == 0


def test_failing_monitors_stop_no_instance_that_serves(typed):
    cluster = Replicated()
    cluster.monitor_codes = {"n1": 0, "n2": 1, "n3": 7}
    cluster.run(8000)
    assert (cluster.stopped, cluster.primaries()) == ([], ["n1"])
    assert "db on n2: up; its monitor is failing" in typed(cluster, 2, "status").out
    # An instance that no longer serves is recovered, and so is one that may be a second primary.
    cluster.states = {"n2": {"serves": False}}
    cluster.monitor_codes = {"n2": 1, "n3": 8}
    cluster.until(lambda: "n2" in cluster.stopped, 5000)
    cluster.until(lambda: "n3" in cluster.stopped, 5000)
    cluster.report()
    assert "its monitor is failing" not in typed(cluster, 2, "status").out


@pytest.mark.slow
def test_failing_monitor_counts_once_the_observation_is_old():
    cluster = Replicated()
    cluster.states = {"n2": None}
    cluster.monitor_codes = {"n2": 1}
    cluster.run(10_000)
    assert cluster.stopped == []
    cluster.until(lambda: cluster.stopped == ["n2"], 15_000)


@pytest.mark.slow
def test_virtual_ip_leaves_a_primary_that_does_not_serve_but_never_stops():
    cluster = Replicated(primaries=3)
    (first,) = cluster.active("vip")
    cluster.report(**{first: {"serves": False}})
    (second,) = cluster.active("vip")
    assert second != first
    # The nodes report at different moments, so the one with the address stops serving last.
    (third,) = {"n1", "n2", "n3"} - {first, second}
    for nodes in ((first, third), (first, second, third)):
        cluster.report(**{node: {"serves": False} for node in nodes})
    assert cluster.active("vip") == [second]


@pytest.mark.parametrize("primaries", [2, pytest.param(3, marks=pytest.mark.slow)])
def test_peer_is_gone_only_once_it_is_fenced_and_was_the_only_one(primaries: int):
    cluster = Replicated(primaries)
    cluster.states = {"n1": None}
    cluster.run(3100)
    state = cluster.machines[1].node.member.cluster_state
    cluster.power_off(2)
    cluster.until(lambda: cluster.peers["n1"] != "watched" or state.is_clean_down(2), 30_000, 1)
    assert state.is_clean_down(2)
    cluster.run(200)
    assert cluster.peers["n1"] == ("gone" if primaries == 2 else "watched")


@pytest.mark.slow
def test_primaries_that_do_not_count_each_other_are_split(typed):
    cluster = Replicated(3)
    cluster.report(n1={"members": 2}, n2={"members": 3}, n3={"members": 2})
    assert typed(cluster, 2, "status --check").status == 0
    cluster.report(n1={"members": 2}, n2={"members": 1}, n3={"members": 2})
    check = typed(cluster, 2, "status --check")
    assert check.status == 2 and "db is split" in check.out


@pytest.mark.slow
def test_drained_peer_does_not_count_while_it_is_being_stopped(typed):
    cluster = Replicated(3)
    cluster.slow_stops = True
    assert not typed(cluster, 1, "node standby n3").status
    cluster.run(7000)
    assert cluster.machines[3].services["db"] == "started"
    cluster.power_off(2)
    cluster.until(lambda: cluster.peers["n1"] == "gone", 10_000)


def test_report_is_left_alone_once_the_agent_has_no_adapter(monkeypatch):
    cluster = Replicated()
    before = cluster.report()
    monkeypatch.delitem(ADAPTERS, ("ocf", "pcsx", "stateful"))
    assert cluster.report() == before


WITH_SLOT = ReplicaState(lost_slots=["cdc"])


@pytest.mark.sample(4)
@pytest.mark.parametrize(
    "line",
    [
        "resource move dbs n2 --promoted",
        "resource move dbs --promoted",
        "resource ban dbs n1",
        "node standby n1",
        "drill dbs --yes",
        "node drain n1",
        "cluster stop n1",
        "constraint location dbs avoids n1",
        "node rolling --wait=3 -- true",
    ],
)
def test_planned_operation_does_not_drop_a_logical_slot(typed, monkeypatch, line):
    monkeypatch.setattr(local_machine, "update_lock", lambda waits: nullcontext())
    monkeypatch.setattr(local_machine, "resume_at_boot", lambda wanted: None)
    cluster = Replicated()
    cluster.report(n1=WITH_SLOT)
    refused = typed(cluster, 1, line)
    assert refused.status and "on n2 drops the logical slot cdc" in refused.err
    assert cluster.primaries() == ["n1"]


def test_slot_matters_only_if_the_new_primary_lacks_it_and_can_be_given_up(typed):
    cluster = Replicated()
    cluster.report(n2=WITH_SLOT)
    for harmless in ("node standby n2", "resource restart dbs", "resource move dbs n3 --promoted"):
        ran = typed(cluster, 1, f"{harmless} --dry-run")
        assert not ran.status and "slot" not in ran.err

    assert typed(cluster, 1, "node standby n1").status
    forced = typed(cluster, 1, "node standby n1 --force --wait")
    assert not forced.status and "drops the logical slot cdc" in forced.err
    assert cluster.primaries() == ["n2"]
