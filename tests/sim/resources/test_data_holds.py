"""An application with local data runs only on the node that has it, until the user chooses."""

import pytest

from pcsx.daemon.state.ledger import Ledger
from pcsx.readiness.reports import empty_report
from pcsx.readiness.round_model import RoundResult
from tests.sim.cluster import Cluster
from tests.sim.outages import problems_on
from tests.sim.resources.left_running_support import set_meta
from tests.sim.resources.reprobes_support import Site, leave_alone


class SearchingCluster(Cluster):
    """Its nodes find data of `db` wherever that is running."""

    makes_forecasts = True

    def check_starts(self, machine, order):
        report = empty_report()
        if "db" in order.activity.running & order.activity.watched:
            report |= {"watched_data": ["db"], "local_data": {"db": ["/var/lib/db"]}}
        return RoundResult(report, order.cache)


def declare(site: Site, value: str) -> None:
    site.edit(lambda tree: set_meta(tree, "primitive", "db", "pcsx-data", value))
    site.cluster.run(3000)


@pytest.fixture
def site(monkeypatch) -> Site:
    site = Site(monkeypatch, SearchingCluster)
    declare(site, "required")
    return site


def test_held_application_waits_for_its_node_and_says_why(site):
    holder = site.host("db")
    other = next(node for node in site.cluster.members() if node is not holder)
    problems = {problem["kind"]: problem["text"] for problem in problems_on(site.cluster, other.id)}
    assert f"/var/lib/db is only on {holder.name}" in problems["held-by-data"]

    site.cluster.power_off(holder.id)
    site.cluster.run(4000)
    site.cluster.power_off(holder.id)  # the fencing may have started it again
    site.cluster.run(30_000)
    assert {node for task, id, node in site.changes if id == "db"} <= {holder.name}

    site.cluster.power_on(holder.id)
    site.cluster.until(lambda: site.cluster.active("db") == [holder.name], 120_000)


def test_application_leaves_a_standby_only_once_its_data_is_dispensable(site):
    holder = site.host("db")
    site.edit(lambda tree: set_meta(tree, "node", str(holder.id), "standby", "on"))
    assert not site.cluster.active("db")
    texts = " ".join(problem["text"] for problem in problems_on(site.cluster, holder.id))
    assert f"its local data is on {holder.name}" in texts

    declare(site, "none")
    assert site.host("db") is not holder
    assert holder.member.cluster_state.ledger.data_holds == {}


def test_hold_follows_a_move_by_hand_and_is_in_the_snapshot(site):
    site.edit(leave_alone("cluster", 0, on=True))
    target = site.move_by_hand("db")
    site.edit(leave_alone("cluster", 0, on=False))
    site.cluster.run(5000)

    host = site.host("db")
    assert host.name == target and site.changes == []
    restored = Ledger.restored(host.member.cluster_state.ledger.snapshot())
    assert restored.data_holds["db"].node == host.id
