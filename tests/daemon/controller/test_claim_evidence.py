"""Which reports of nodes, guests and their hosts add and release the DC's claims."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from pcsx.cib.changes.replica import Replica
from pcsx.cib.document import Cib
from pcsx.daemon.controller.claim_evidence import ClaimEvidence
from pcsx.daemon.controller.interlock import COMMIT_WAIT_MS, RETRY_MS, Clearance, Interlock
from pcsx.daemon.executor.unprobed import probe
from pcsx.daemon.ports.controller import ClaimsCommitted, CommitFact, OperationReported
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import Ledger
from pcsx.daemon.state.node_states import PENDING, NodeStatusTable
from pcsx.daemon.state.ownership import Claim, OwnershipRecord
from pcsx.daemon.state.remote_registry import REMOTES_FROM, RemoteAdded
from pcsx.pe.transition import ActionKind, GraphAction
from pcsx.ring.transport.frames import Boot
from pcsx.values import Now
from tests.daemon.state.ownership_support import STOP
from tests.sim.cluster import configuration

GUEST = REMOTES_FROM + 1
NOW = Now(1, datetime(2027, 1, 1, tzinfo=UTC))
DB = '<primitive id="db"/>'
VM = """<primitive id="vm"><meta_attributes><nvpair name="remote-node" value="guest"/>
</meta_attributes></primitive>"""
EXEMPT = VM.replace("<nvpair", '<nvpair name="requires" value="quorum"/><nvpair')
ON_1 = Claim("db", False, 1, 0, 0)
TO_2 = Claim("db", False, 2, 0, 0, is_incoming=True)
IN_GUEST = (Claim("vm", False, 1, 0, 0), Claim("db", False, GUEST, 0, 0))


class ThreeMembers(ClusterState):
    members = (1, 2, 3)


def state_with(*claims: Claim, resources: str = DB + VM) -> ClusterState:
    text = f"<cib><configuration><resources>{resources}</resources></configuration></cib>"
    ledger = Ledger(Replica(Cib.from_bytes(text.encode())))
    ledger.apply(1, RemoteAdded("guest", b"key", "root"))
    ledger.claims = OwnershipRecord(claims)
    ledger.remotes.machines = {"guest": "vm"}
    state = ThreeMembers(3, configuration(3), ledger, term=STOP.term)
    for id in (1, 2, 3, GUEST):
        state.node_table.nodes[id] = NodeStatusTable(Boot(1, 1), present=id != GUEST)
    return state


def report(state: ClusterState, node: int, resource: str, task: str, **fields) -> None:
    state.node_table.nodes[node].history.take(replace(STOP, resource=resource, task=task, **fields))


def evidence_of(state: ClusterState) -> ClaimEvidence:
    return ClaimEvidence(state, lambda _order: False)


def db_holders(evidence: ClaimEvidence) -> list[int]:
    evidence.adopt_all()
    evidence.review_all()
    return sorted(claim.node for claim in evidence.record.claims_to(("db", False)))


@pytest.mark.parametrize(
    "resources", [DB + VM, DB + EXEMPT, DB], ids=["plain", "exempt", "deleted"]
)
@pytest.mark.parametrize("end", ["stopped", "host fenced"])
def test_claim_in_a_guest_ends_with_its_machine_and_not_with_its_history(resources, end):
    state = state_with(*IN_GUEST, resources=resources)
    report(state, GUEST, "db", "start")
    evidence = evidence_of(state)
    assert db_holders(evidence) == [GUEST]
    if end == "stopped":
        report(state, 1, "vm", "stop")
    else:
        state.ledger.boots.end(1, 1)
    evidence.review_resource("vm")
    report(state, 2, "vm", "start")
    assert db_holders(evidence) == []


def test_stop_is_no_evidence_while_a_start_of_a_former_dc_is_open():
    state = state_with(ON_1)
    report(state, 1, "db", "stop")
    order = replace(probe("db", STOP.agent, ()), task="start")
    state.open_orders.add(1, [order], NOW)
    evidence = evidence_of(state)
    assert db_holders(evidence) == [1]
    state.open_orders.answered(1, order.id, NOW)
    assert db_holders(evidence) == []


@pytest.mark.parametrize("source", ["sending", "lost", "ended under a former DC"])
def test_only_a_probe_after_the_migration_releases_its_target(source):
    state = state_with(TO_2) if "ended" in source else state_with(ON_1, TO_2)
    state.last_transition = STOP.transition if "ended" in source else 0
    evidence = evidence_of(state)
    state.last_transition = STOP.transition
    if source == "sending":
        report(state, 1, "db", "migrate_to", status=PENDING)
    else:
        state.node_table.nodes[1].present = False
    report(state, 2, "db", "monitor", rc=7)
    assert 2 in db_holders(evidence)
    state.ledger.boots.end(1, 1)
    assert db_holders(evidence) == [2]
    evidence.record_probe(TO_2)  # it was ordered during the migration
    assert db_holders(evidence) == [2]
    evidence.record_probe(evidence.record.find(TO_2))
    assert db_holders(evidence) == []


def start_on(node: str) -> GraphAction:
    return GraphAction(1, ActionKind.RSC, "start", "db_start_0", node, resource="db")


def proposals(interlock: Interlock, after_ms: int = 0) -> list:
    effects = interlock.advance(Now(NOW.ms + after_ms, NOW.wall), is_idle=True)
    return [effect.fact for effect in effects if isinstance(effect, CommitFact)]


def test_start_does_not_rely_on_a_claim_whose_release_is_being_committed():
    state = state_with(ON_1)
    interlock = Interlock(state, lambda _order: True, NOW)
    report(state, 1, "db", "stop")
    interlock.observe(OperationReported(1, STOP), NOW)
    for _ in ("release", "claim"):
        (entry,) = proposals(interlock)
        assert interlock.check(start_on("n1"), 11, NOW) is Clearance.AWAITS_COMMIT
        state.ledger.claims.apply(entry)
        interlock.observe(ClaimsCommitted(), NOW)
    assert interlock.check(start_on("n1"), 11, NOW) is Clearance.GRANTED
    assert interlock.check(start_on("n2"), 12, NOW) is Clearance.HELD


def test_claim_that_is_not_committed_in_time_still_counts_and_is_proposed_again():
    interlock = Interlock(state_with(), lambda _order: True, NOW)
    interlock.begin(11, [start_on("n1")])
    (entry,) = proposals(interlock)
    late = Now(NOW.ms + COMMIT_WAIT_MS, NOW.wall)
    assert interlock.check(start_on("n1"), 11, late) is Clearance.GRANTED
    assert interlock.check(start_on("n2"), 12, late) is Clearance.HELD
    assert (proposals(interlock, RETRY_MS - 1), proposals(interlock, RETRY_MS)) == ([], [entry])


def test_new_dc_takes_the_evidence_from_a_history_before_it_deletes_that():
    state = state_with(*IN_GUEST, resources=DB)
    report(state, 1, "vm", "monitor", rc=7)
    interlock = Interlock(state, lambda _order: False, NOW)
    delete = GraphAction(1, ActionKind.RSC, "delete", "vm_delete_0", "n1", resource="vm")
    assert interlock.check(delete, 11, NOW) is Clearance.GRANTED
    state.node_table.nodes[1] = NodeStatusTable(Boot(1, 1), present=True)
    assert interlock.resources_on(GUEST) == []
