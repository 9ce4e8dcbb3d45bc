"""A claim ends on direct evidence or on an administrator's word, and on nothing else."""

import pytest

from pcsx.agents.types import Exit
from pcsx.protocol import ClusterJoin, ClusterToken, GetState, NodeRemove
from tests.sim.agents import FAILED, AgentCall, AgentModel
from tests.sim.cluster import Cluster
from tests.sim.configurations import DB, POWER
from tests.sim.outages import answer_to, problems_on

slow = pytest.mark.slow
IGNORED_STOP = '<op id="db-stop" name="stop" interval="0" on-fail="ignore"/>'
CONFIRM = "resource confirm-stopped db n3"


class FailingCleanup(AgentModel):
    """On n3, the stop of `db` ends the service, and then fails."""

    def result(self, call: AgentCall) -> Exit | None:
        if call.key != (3, "db", "stop"):
            return None
        call.machine.services.pop("db", None)
        return FAILED


def serving(operations: str = "") -> Cluster:
    """Return a cluster in which n3 runs `db`."""
    db = DB.replace("</primitive>", f"<operations>{operations}</operations></primitive>")
    home = '<rsc_location id="home" rsc="db" node="n3" score="5"/>'
    cluster = Cluster(1, 3, resources=db + POWER, constraints=home)
    cluster.judge.exclusive = {"db"}
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    cluster.run(1200)
    return cluster


def advice(cluster: Cluster) -> list[str]:
    return [problem["next"] for problem in problems_on(cluster, 1) if problem["code"] == "held"]


@pytest.fixture
def must(typed):
    def run(cluster: Cluster, *lines: str) -> str:
        output = ""
        for line in lines:
            ran = typed(cluster, 1, line)
            assert ran.status == 0, ran
            output += ran.out + ran.err
            cluster.run(1500)
        return output

    return run


def test_probe_that_finds_nothing_ends_the_claim_after_an_ignored_stop(must):
    cluster = serving(IGNORED_STOP)
    cluster.agent_models.append(FailingCleanup())
    must(cluster, "node standby n3")
    assert cluster.active("db") == ["n1"]


@slow
def test_service_that_survives_an_ignored_stop_is_held_until_it_is_stopped(must):
    cluster = serving(IGNORED_STOP)
    cluster.scripted_agents.failing.add((3, "db", "stop"))
    must(cluster, "node standby n3")
    cluster.run(25_000)
    assert cluster.active("db") == ["n3"] and advice(cluster) == [f"pcsx {CONFIRM}"]

    del cluster.machines[3].services["db"]
    cluster.until(lambda: cluster.active("db") == ["n1"], 11_000)


@slow
@pytest.mark.parametrize(
    "before",
    [
        ["node maintenance n3"],
        ["resource unmanage db"],
        ["node maintenance n3", "cluster stop n3 --force"],
    ],
)
def test_forced_removal_keeps_the_claim_of_a_service_that_is_left_running(must, before):
    cluster = serving()
    must(cluster, *before)

    said = must(cluster, "cluster node remove n3 --force", "resource manage db")
    assert f"pcsx {CONFIRM}" in said and "will move" not in said
    cluster.run(5000)
    assert cluster.active("db") == ["n3"] and advice(cluster) == [f"pcsx {CONFIRM}"]


def test_claim_of_a_removed_node_outlasts_a_restart_and_ends_by_confirmation(must, typed):
    cluster = serving()
    must(cluster, "node maintenance n3", "cluster node remove n3 --force")
    for id in (1, 2):
        cluster.kill(id)
    cluster.boot(1, 2)
    cluster.run(8000)
    assert advice(cluster) == [f"pcsx {CONFIRM}"]

    assert "--force is required" in typed(cluster, 1, CONFIRM).err
    assert "db is stopped on n3" in must(cluster, f"{CONFIRM} --force --dry-run")
    assert cluster.active("db") == ["n3"]

    del cluster.machines[3].services["db"]
    must(cluster, f"{CONFIRM} --force")
    assert cluster.active("db") == ["n1"] and advice(cluster) == []
    assert CONFIRM in must(cluster, "history --all")


@slow
def test_claim_of_a_removed_node_is_reported_before_a_failover_needs_it(must):
    cluster = serving()
    must(cluster, "maintenance on", "cluster node remove n3 --force")
    assert advice(cluster) == [f"pcsx {CONFIRM}"]

    readiness = answer_to(cluster, 2, GetState())["ok"]["state"]["reserve"]
    assert readiness["text"] == "not ready for failover"


@slow
def test_forced_removal_of_a_lost_node_is_recorded_as_a_confirmation(must):
    cluster = serving()
    cluster.faults.fence_fails = 1
    cluster.power_off(3)
    cluster.run(8000)

    assert "will run twice" in must(cluster, "cluster node remove n3 --force")
    assert cluster.active("db") == ["n1"]
    assert "cluster node remove n3 --force" in must(cluster, "history --all")


@slow
def test_node_that_is_lost_during_its_removal_is_not_confirmed():
    cluster = serving()
    cluster.faults.fence_fails = 1
    cluster.kill(3)
    cluster.run(8000)

    assert "ok" in answer_to(cluster, 1, NodeRemove("n3", force=True, was_online=True))
    cluster.run(5000)
    assert cluster.active("db") == ["n3"] and advice(cluster) == [f"pcsx {CONFIRM}"]


@slow
@pytest.mark.parametrize(
    ("words", "reason"),
    [
        ("db n3", "n3 reports that db is running"),
        ("db n2", "not waiting for db to stop on n2"),
        ("db nowhere", "not waiting"),
        ("nothing n3", "not waiting"),
    ],
)
def test_confirmation_that_is_wrong_or_needless_is_refused(typed, words, reason):
    ran = typed(serving(), 1, f"resource confirm-stopped {words} --force")
    assert ran.status == 1 and reason in ran.err


def test_monitor_failure_that_has_healed_restarts_nothing_when_a_node_joins():
    cluster = serving('<op id="db-monitor" name="monitor" interval="1s"/>')
    cluster.terminate(2)
    cluster.until(lambda: len(cluster.members()) == 2 and cluster.at_rest(), 20_000)

    # The failure comes and goes while the scheduler is busy.
    cluster.hung_workers.update(("n1", "n3"))
    cluster.scripted_agents.failing.add((3, "db", "monitor"))
    cluster.until(lambda: "db monitor failed" in cluster.tail(5), 2000, 10)
    cluster.scripted_agents.failing.clear()
    cluster.run(1500)
    cluster.hung_workers.clear()
    cluster.until(cluster.at_rest, 120_000)

    cluster.boot(2)
    cluster.until(lambda: len(cluster.members()) == 3 and cluster.at_rest(), 20_000)
    cluster.run(2000)
    assert not [line for line in cluster.trace if "db stop" in line]
    assert problems_on(cluster, 2, "has recovered there without a restart")


@slow
@pytest.mark.parametrize(
    ("on_fail", "outcome"),
    [("restart", "was restarted there"), ("ignore", "was not restarted, because")],
)
def test_status_says_whether_a_crashed_service_was_restarted(on_fail, outcome):
    cluster = serving(f'<op id="db-monitor" name="monitor" interval="1s" on-fail="{on_fail}"/>')
    del cluster.machines[3].services["db"]
    cluster.run(3000)
    assert problems_on(cluster, 1, outcome)


@slow
def test_claim_of_a_removed_node_ends_when_the_node_rejoins_with_its_service(must):
    cluster = serving()
    must(cluster, "node maintenance n3", "cluster node remove n3 --force")

    token = answer_to(cluster, 1, ClusterToken())["ok"]["token"]
    assert "ok" in answer_to(cluster, 3, ClusterJoin(token, (), 30_000))
    cluster.run(5000)
    assert cluster.active("db") == ["n3"] and advice(cluster) == []
