"""No plan breaks a mandatory location, colocation or order."""

import pytest

from tests.pe import small
from tests.pe.mandatory.checker import violations
from tests.pe.mandatory.rounds import first_violations
from tests.pe.mandatory.scenarios import ANY, Scenario, Service
from tests.pe.small import Decision, clone, group, history, operation, primitive

FORMER_FAULTS = {
    75: "an interleaved clone starts beside a clone that it must avoid",
    82: "an instance is promoted on a node without the clone that it needs",
    1026: "an instance stays promoted although what its promotion needs has stopped",
    2137: "a dependent starts before a restarted instance is promoted again",
}


@pytest.mark.parametrize("seed", FORMER_FAULTS)
def test_former_fault_is_fixed(seed):
    assert first_violations(seed) == []


@pytest.mark.parametrize(
    "seeds", [range(60), pytest.param(range(100, 3000), marks=pytest.mark.slow)], ids=str
)
def test_random_plans_keep_mandatory_constraints(seeds):
    assert {seed: broken for seed in seeds if (broken := first_violations(seed))} == {}


def test_checker_reports_broken_constraints():
    services = [Service(name, [name], False, False, False, "") for name in "abc"]
    scenario = Scenario(["n1"], services, running={("a", "n1"): False, ("b", "n1"): False})
    scenario.bans.append(("a", "n1", ANY))
    scenario.colocations.append(("b", ANY, "a", ANY, False))
    scenario.orders.append(("c", "start", "b", "start"))
    assert len(list(violations(scenario, Decision(small.cluster("")).transition))) == 3


def test_group_avoids_two_resources_although_its_member_has_a_colocation():
    hosts = {"backup": "a", "reports": "b", "cache": "b"}
    constraints = "".join(
        f'<rsc_location id="{name}-at" rsc="{name}" node="{node}" score="INFINITY"/>'
        for name, node in hosts.items()
    ) + "".join(
        f'<rsc_colocation id="with-{other}" rsc="{name}" with-rsc="{other}" score="{score}"/>'
        for name, other, score in (
            ("app", "backup", "-INFINITY"),
            ("app", "reports", "-INFINITY"),
            ("ip", "cache", 100),
        )
    )
    resources = "".join(map(primitive, hosts)) + group("app", primitive("ip"), primitive("web"))
    actions = small.decided(small.cluster(resources, nodes="a b c", constraints=constraints))
    assert {"start ip c", "start web c"} <= set(actions)


def test_restart_of_a_prerequisite_demotes_first_and_promotes_again():
    failure = operation("disk", "monitor", 3, rc=1, interval=10_000)
    histories = history("disk", operation("disk", "start", 2), failure)
    histories += history("db", operation("db", "promote", 2))
    decision = Decision(
        small.cluster(
            primitive("disk", ops="monitor=10s") + clone("dbs", primitive("db"), "promotable=true"),
            nodes="a",
            constraints=small.order("disk", "dbs:promote"),
            histories={"a": histories},
            attributes={"a": "master-db=5"},
        )
    )
    assert decision.before("stop disk a") == ["demote db:0 a"]
    assert "start disk a" in decision.before("promote db:0 a")


def test_primary_that_restarts_for_an_order_is_promoted_again():
    failure = operation("disk", "monitor", 3, rc=1, interval=10_000)
    histories = history("disk", operation("disk", "start", 2), failure)
    histories += history("db", operation("db", "promote", 2))
    database = primitive("db", ops="monitor=5s").replace(
        'interval="5s"', 'interval="5s" role="Promoted"'
    )
    decision = Decision(
        small.cluster(
            primitive("disk", ops="monitor=10s") + clone("dbs", database, "promotable=true"),
            nodes="a",
            constraints=small.order("disk", "dbs"),
            histories={"a": histories},
            attributes={"a": "master-db=5"},
        )
    )
    assert "start db:0 a" in decision.before("promote db:0 a")
    assert "promote db:0 a" in decision.before("monitor=5000 db:0 a")
