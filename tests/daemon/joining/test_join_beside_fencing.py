"""A removed machine that joins again while a fence agent is still at work on it."""

from pcsx.protocol import ClusterToken, NodeAdmit, NodeRemove
from pcsx.ring.transport.first_trust import Token, public_of
from tests.sim.cluster import Call, Cluster, identity_of
from tests.sim.faults import Faults
from tests.sim.membership.cluster_key_rotation_support import POWER


def asked(cluster: Cluster, id: int, request: object) -> Call:
    call = cluster.ask(id, request)
    cluster.until(lambda: call.done, 30_000)
    return call


def test_no_newcomer_is_admitted_before_the_fencing_of_a_removed_node_has_ended():
    cluster = Cluster(
        1, 4, profile="fast", faults=Faults(fence_late_ms=(8000, 8000)), resources=POWER
    )
    cluster.boot()
    cluster.until(cluster.at_rest, 60_000)
    cluster.power_off(4)
    cluster.until(lambda: any(machine.children for machine in cluster.members()), 10_000, step_ms=1)
    assert asked(cluster, 1, NodeRemove("n4", force=True)).ok == {"removed": "n4"}
    id = Token.from_text(asked(cluster, 1, ClusterToken()).ok["token"]).id.hex()
    admit = NodeAdmit(id, "n4", ("10.0.0.4 5450",), public_of(identity_of(4)).hex())
    assert "fencing is still in progress" in str(asked(cluster, 1, admit).replies[-1]["error"])
    cluster.run(9000)
    assert asked(cluster, 1, admit).ok == {"node": "n4"}
