"""The cluster tries a standby that is rated "will fail" last, in drains and in failovers."""

import pytest

from tests.sim.planning import POWER, WEB, Planning

PREFERENCES = "".join(
    f'<rsc_location id="on-{node}" rsc="web" node="{node}" score="{score}"/>'
    for node, score in (("n1", 300), ("n3", 200))
)


class BrokenStandby(Planning):
    """web runs on n1 and would fail over to n3, where its start would ban it from all nodes."""

    broken = "n3"

    def __init__(self) -> None:
        super().__init__(1, 3, resources=WEB + POWER, constraints=PREFERENCES)
        self.tried: list[str] = []
        """The nodes on which web was started."""
        self.switch.report({})
        self.boot()
        self.reserve()
        self.test_fencing()

    def check_starts(self, machine, order):
        result = super().check_starts(machine, order)
        result.report["severities"] = dict.fromkeys(result.report["faults"], "fatal")
        return result

    def _continue_child(self, machine, child):
        call = machine.children.get(child)
        if call and call.argv[-1] == "start" and ("OCF_RESOURCE_INSTANCE", "web") in call.env:
            self.tried.append(machine.name)
        return super()._continue_child(machine, child)

    def state(self):
        return self.members()[0].node.member.cluster_state


def test_a_failover_skips_the_failing_standby_as_forecast():
    cluster = BrokenStandby()
    readiness = cluster.reserve()
    assert (readiness["state"], readiness["text"]) == ("whole", "failover to n3 will fail")
    assert [node["survives"] for node in readiness["nodes"]] == [True] * 3
    cluster.power_off(1)
    cluster.until(lambda: cluster.active("web") == ["n2"], 30_000)
    assert cluster.tried == ["n1", "n2"]


@pytest.mark.slow
def test_the_service_stays_away_until_the_node_is_repaired(typed):
    cluster = BrokenStandby()
    assert "(n1 -> n2)" in typed(cluster, 2, "node standby n1 --dry-run").out
    assert typed(cluster, 2, "node standby n1 --wait").status == 0
    for command in ("why web", "why --moved web"):
        assert "n3 is tried last" in typed(cluster, 2, command).out
    for command in ("meta web priority=1", "disable web", "enable web"):
        assert typed(cluster, 2, f"resource {command}").status == 0
        cluster.reserve()
    cluster.power_off(3)
    cluster.run(15_000)
    if not cluster.machines[3].is_up:
        cluster.boot(3)
    cluster.until(lambda: len(cluster.members()) == 3, 30_000)
    cluster.reserve()
    assert cluster.tried == ["n1", "n2", "n2"]
    cluster.broken = ""
    cluster.check_readiness()
    cluster.until(lambda: cluster.active("web") == ["n3"], 3000)


def test_a_report_with_the_same_faults_causes_no_transition(typed):
    cluster = BrokenStandby()
    dc = cluster.machine_of(cluster.state().dc).node.member
    assert typed(cluster, 2, "resource meta web priority=1").status == 0
    cluster.run(300)
    number = dc.controller.number
    situation = dc.cluster_state.situation()
    cluster.reserve()
    assert (dc.controller.number, dc.cluster_state.situation()) == (number, situation)


@pytest.mark.parametrize("lost", [pytest.param(1, marks=pytest.mark.slow), 3])
def test_a_lost_node_changes_nothing_that_a_precomputed_plan_relies_on(lost: int):
    cluster = BrokenStandby()
    state = cluster.machines[2].node.member.cluster_state
    before = {node.id: node.attributes for node in state.situation().states}
    cluster.power_off(lost)
    for is_due in (lambda: lost not in state.members, lambda: state.is_clean_down(lost)):
        cluster.until(is_due, 30_000, 1)
        expected = before | ({str(lost): ()} if state.is_clean_down(lost) else {})
        assert {node.id: node.attributes for node in state.situation().states} == expected
