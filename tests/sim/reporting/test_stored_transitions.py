"""Any node can show the stored scheduler decisions, and a restart loses none."""

from typing import Any

from pcsx.protocol import Transitions
from tests.sim.cluster_support import create_cluster


def test_any_node_tells_the_decisions_of_the_one_in_charge_also_after_a_restart() -> None:
    cluster = create_cluster()
    cluster.until(cluster.at_rest, 10_000)
    node = cluster.machines[1].node
    assert node is not None and node.member is not None
    leader = node.member.cluster_state.leader
    other = next(id for id in cluster.machines if id != leader)

    def shown_by(id: int) -> list[dict[str, Any]]:
        call = cluster.ask(id, Transitions())
        cluster.run(2_000)
        assert call.ok is not None
        rows: list[dict[str, Any]] = call.ok["transitions"]
        return rows

    rows = shown_by(other)
    assert rows and {row["node"] for row in rows} == {f"n{leader}"}
    whole = cluster.ask(other, Transitions(rows[0]["number"]))
    cluster.run(2_000)
    assert whole.ok is not None and whole.ok["cib"].startswith("<cib ")
    cluster.kill(leader)
    cluster.at(500, lambda: cluster.boot(leader))
    cluster.until(cluster.at_rest, 20_000)
    assert [row for row in shown_by(leader) if row["node"] == f"n{leader}"][-len(rows) :] == rows
