"""All nodes skip a log entry that none of them can apply, and the cluster keeps running."""

import pytest

from pcsx.cib.changes.replica import Replica
from pcsx.cib.properties.attributes import property_of
from pcsx.daemon.member.state_repair import ABSENT_WAIT_MS
from pcsx.daemon.state.node_states import LOG
from tests.sim.cluster import Cluster, set_property
from tests.sim.membership.cluster_key_rotation_support import members_of

BAD = b"a-change-that-ends-daemons"


def written(cluster: Cluster, name: str) -> None:
    call = cluster.commit(1, lambda tree: set_property(tree, name, "1"))
    cluster.until(lambda: call.done, 10_000)
    assert call.ok is not None


@pytest.mark.sample(4)
@pytest.mark.parametrize(("count", "away"), [(1, 0), (2, 0), (3, 0), (3, 1)])
def test_a_cluster_starts_and_changes_with_an_entry_that_nobody_can_apply(
    monkeypatch: pytest.MonkeyPatch, count: int, away: int
):
    cluster = Cluster(3, count, properties=(("stonith-enabled", "false"),))
    cluster.boot()
    cluster.until(cluster.at_rest, 60_000)
    written(cluster, "before")
    written(cluster, BAD.decode())
    cluster.run(1000)
    for id in list(cluster.machines):
        cluster.power_off(id)
    cluster.judge.tampered.update(cluster.machines)

    apply = Replica.apply

    def fails(replica: Replica, change: object) -> object:
        if BAD in change.patch and not property_of(replica.cib, BAD.decode()):
            raise RecursionError("too deep")
        return apply(replica, change)  # type: ignore[arg-type]

    monkeypatch.setattr(Replica, "apply", fails)
    here = list(cluster.machines)[: count - away]
    cluster.boot(*here)
    cluster.run(15_000)
    if away:  # it may have a state that the others could take
        assert all(member.cluster_state.diverged for member in members_of(cluster))
        cluster.run(ABSENT_WAIT_MS)
    assert len(members_of(cluster)) == len(here)
    written(cluster, "after")
    cluster.run(1000)
    for member in members_of(cluster):
        cib = member.ledger.replica.cib
        assert property_of(cib, "before") == property_of(cib, "after") == "1"
        assert property_of(cib, BAD.decode()) is None
    # Who was late took the state of one that had left the entry out already.
    reported = [member.local.attributes.get(LOG, "") for member in members_of(cluster)]
    assert any("skipped entry" in text and "RecursionError" in text for text in reported)
