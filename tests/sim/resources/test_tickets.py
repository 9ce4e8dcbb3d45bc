"""Tickets in a running cluster: what needs one follows it, and its state outlives every daemon."""

import pytest

from pcsx.protocol import GetCib, TicketSet, Tool
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Call, Cluster

GRANT = (("granted", "true"),)
REVOKE = (("granted", "false"),)


def start_cluster() -> Cluster:
    cluster = Cluster(3, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)

    def bind(tree) -> None:
        part = tree.find("configuration/constraints")
        attributes = {"id": "t", "rsc": "db", "ticket": "sales", "loss-policy": "stop"}
        part.append(part.makeelement("rsc_ticket", attributes))

    call = cluster.commit(1, bind)
    cluster.until(lambda: call.done, 5000)
    cluster.until(lambda: cluster.active("db") == [], 20_000)
    return cluster


def _asked(cluster: Cluster, at: int, request) -> Call:
    call = cluster.ask(at, request)
    cluster.until(lambda: call.done, 10_000)
    return call


def test_resource_runs_while_its_ticket_is_granted_and_all_nodes_agree():
    cluster = start_cluster()
    answer = _asked(cluster, 2, TicketSet("sales", GRANT)).ok
    assert answer is not None and answer["changed"] and answer["state"]["granted"] == "true"
    cluster.until(lambda: len(cluster.active("db")) == 1, 20_000)
    again = _asked(cluster, 3, TicketSet("sales", GRANT)).ok
    assert again is not None and not again["changed"]
    for at in (1, 2, 3):
        reply = _asked(cluster, at, GetCib()).ok
        assert reply is not None and '<ticket_state id="sales" granted="true"' in reply["cib"]
    _asked(cluster, 1, TicketSet("sales", (("standby", "true"),)))
    cluster.until(lambda: cluster.active("db") == [], 20_000)
    _asked(cluster, 1, TicketSet("sales", (("standby", "false"),)))
    cluster.until(lambda: len(cluster.active("db")) == 1, 20_000)
    _asked(cluster, 3, TicketSet("sales", REVOKE))
    cluster.until(lambda: cluster.active("db") == [], 20_000)
    assert _asked(cluster, 3, TicketSet("no name", GRANT)).ok is None


def test_a_ticket_outlives_the_loss_of_the_leader_and_a_restart_of_all_nodes():
    cluster = start_cluster()
    _asked(cluster, 1, TicketSet("sales", GRANT))
    cluster.until(lambda: len(cluster.active("db")) == 1, 20_000)
    node = cluster.machines[1].node
    assert node is not None and node.member is not None
    cluster.power_off(node.member.cluster_state.leader)
    cluster.until(lambda: len(cluster.active("db")) == 1, 60_000)
    for id in cluster.machines:
        cluster.power_off(id)
    cluster.run(1000)
    for id in cluster.machines:
        cluster.power_on(id)
    cluster.until(lambda: len(cluster.active("db")) == 1, 120_000)
    reply = _asked(cluster, 1, GetCib()).ok
    assert reply is not None and 'last-granted="' in reply["cib"]


def test_a_ticket_of_booth_outlives_a_node_but_not_the_whole_site():
    """booth may have given it to another site meanwhile."""
    cluster = start_cluster()
    _asked(cluster, 1, TicketSet("sales", (*GRANT, ("expires", "1"))))
    cluster.until(lambda: len(cluster.active("db")) == 1, 20_000)
    cluster.power_off(1)
    cluster.power_on(1)
    cluster.run(5000)
    cluster.until(lambda: cluster.at_rest() and len(cluster.active("db")) == 1, 120_000)
    for id in cluster.machines:
        cluster.power_off(id)
    cluster.run(1000)
    for id in cluster.machines:
        cluster.power_on(id)
    cluster.until(lambda: cluster.active("db") or cluster.at_rest(), 120_000)
    assert cluster.active("db") == []
    _asked(cluster, 1, TicketSet("sales", GRANT))
    cluster.until(lambda: len(cluster.active("db")) == 1, 20_000)


@pytest.mark.parametrize("granted", ["true", "false"])
def test_restarted_site_forgets_the_lease_of_booth(granted: str):
    """With an old lease, boothd would take a ticket that was revoked meanwhile."""
    cluster = start_cluster()
    lease = (("owner", "5"), ("expires", "1"), ("term", "2"))
    _asked(cluster, 1, TicketSet("sales", (("granted", granted), *lease)))
    for id in cluster.machines:
        cluster.power_off(id)
    cluster.run(1000)
    for id in cluster.machines:
        cluster.power_on(id)
    cluster.until(cluster.at_rest, 120_000)
    reply = _asked(cluster, 2, Tool("crm_ticket", ("-t", "sales", "-q"))).ok
    assert reply is not None and 'granted="false"' in reply["stdout"]
    assert [name for name, _ in lease if f"{name}=" in reply["stdout"]] == []


def test_a_ticket_manager_finds_crm_ticket_as_it_knows_it():
    cluster = start_cluster()

    def tool(line: str) -> tuple[int, str]:
        reply = _asked(cluster, 2, Tool("crm_ticket", tuple(line.split()))).ok
        assert reply is not None
        return reply["status"], reply["stdout"]

    assert tool("-t sales -g") == (4, "")
    assert tool("-t sales -g --force") == (0, "")
    assert tool("-t sales -S owner -v 5") == (0, "")
    assert tool("-t sales -G owner") == (0, "5\n")
    assert tool("-t sales -G granted --quiet") == (0, "true\n")
    assert tool("-w") == (0, "sales\n")
    assert tool("-t sales -r") == (4, "")
    assert tool("-t other -G owner")[0] == 105
    assert tool("-t sales -C --force") == (0, "")
    assert tool("-l") == (0, "sales\trevoked\n")  # a constraint names it
    assert tool("-t sales -q")[0] == 105
