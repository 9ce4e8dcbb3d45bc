"""A site gives up its tickets and stops its services without quorum, also on remote nodes."""

from datetime import timedelta

import pytest

from pcsx.protocol import Tool
from tests.sim.chaos import RESOURCES
from tests.sim.faults import Faults
from tests.sim.remotes.world import RemoteCluster, append_to

PROMOTABLE = """<clone id="store"><meta_attributes id="store-meta">
<nvpair id="store-p" name="promotable" value="true"/></meta_attributes>
<primitive id="copy" class="ocf" provider="pcsx" type="dummy"/></clone>"""


def constrain(cluster: RemoteCluster, text: str) -> None:
    cluster.edit(lambda tree: append_to(tree, "configuration/constraints", text))
    cluster.run(1000)


def booth(cluster: RemoteCluster, option: str, lease_s: int, on: int = 1) -> int:
    """Call `crm_ticket` as boothd does, and return its exit status."""
    expires = cluster.machines[on].clock.now(cluster.now_ms).wall_s + lease_s
    words = f"-t sales {option} --force -S owner -v 1 -S expires -v {expires} -S term -v 1"
    call = cluster.ask(on, Tool("crm_ticket", tuple(words.split())))
    cluster.until(lambda: call.done, 30_000)
    assert call.ok is not None
    return call.ok["status"]


def site(count: int, *, remote: bool = False, loss: str = "stop", **options: str) -> RemoteCluster:
    """Return a site whose `db` needs the ticket. It runs on n1, or on a remote node of n1."""
    properties = tuple((name.replace("_", "-"), value) for name, value in options.items())
    cluster = RemoteCluster(1, count, resources=RESOURCES + PROMOTABLE, properties=properties)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    home = cluster.add_remote().name if remote else "n1"
    if remote:
        cluster.prefer(home, "n1")
    cluster.prefer("db", home)
    assert booth(cluster, "-g", 600) == 0
    constrain(cluster, f'<rsc_ticket id="t" rsc="db" ticket="sales" loss-policy="{loss}"/>')
    cluster.until(lambda: cluster.active("db") == [home] and cluster.at_rest(), 20_000)
    return cluster


def lose(cluster: RemoteCluster, *ids: int) -> None:
    """Cut the machines *ids* off from each other and the rest, and let all fencing fail."""
    cluster.faults = Faults(fence_fails=1)
    cluster.partition(tuple(cluster.machines.keys() - set(ids)), *((id,) for id in ids))
    cluster.run(8000)


def heal(cluster: RemoteCluster) -> None:
    cluster.partition()
    cluster.run(5000)
    cluster.faults = Faults()
    cluster.until(cluster.at_rest, 120_000)
    cluster.run(3000)


def committed(cluster: RemoteCluster) -> dict[str, str]:
    return cluster.machines[2].node.member.ledger.tickets["sales"]


def test_expired_ticket_stops_its_service_and_is_reported_until_the_next_grant(typed):
    cluster = site(3)
    booth(cluster, "-g", 10)
    cluster.run(9000)
    assert cluster.active("db")
    cluster.run(3000)
    assert not cluster.active("db") and committed(cluster)["granted"] == "false"
    assert "Ticket sales was not renewed" in typed(cluster, 2, "status").out
    booth(cluster, "-g", 600)
    cluster.run(8000)
    assert cluster.active("db") and "was not renewed" not in typed(cluster, 2, "status").out


def test_jump_of_the_wall_clock_does_not_end_a_lease():
    cluster = site(2)
    for machine in cluster.machines.values():
        machine.clock._start += timedelta(hours=1)
    cluster.run(8000)
    assert cluster.active("db")


def test_manual_booth_ticket_never_expires():
    cluster = site(2)
    booth(cluster, "-r", 0)
    booth(cluster, "-g", -5000)
    cluster.run(25_000)
    assert cluster.active("db")


@pytest.mark.parametrize("loss", ["stop", "fence"])
def test_lone_node_stops_when_its_lease_ends(loss: str):
    cluster = site(2, loss=loss)
    booth(cluster, "-g", 12)
    lose(cluster, 2)
    assert cluster.active("db")
    cluster.until(lambda: not cluster.active("db"), 12_000)
    assert "n1" in cluster.active("sentry")


@pytest.mark.slow
def test_lone_node_stops_although_a_dependent_is_on_the_lost_node():
    cluster = site(2)
    cluster.prefer("service", "n2")
    constrain(cluster, '<rsc_order id="o" first="db" then="service"/>')
    booth(cluster, "-g", 12)
    lose(cluster, 2)
    cluster.until(lambda: not cluster.active("db") and not cluster.active("web"), 12_000)


def test_revocation_without_quorum_outlives_the_daemon_and_is_committed_later():
    cluster = site(2)
    lose(cluster, 2)
    assert booth(cluster, "-r", 0) == 0
    cluster.until(lambda: not cluster.active("db"), 2000)
    cluster.kill(1)
    cluster.boot(1)
    cluster.run(5000)
    heal(cluster)
    assert not cluster.active("db") and committed(cluster)["granted"] == "false"
    booth(cluster, "-g", 600)
    cluster.until(lambda: bool(cluster.active("db")), 5000)


def test_renewal_without_quorum_keeps_the_service_and_outdates_the_partners_expiry():
    cluster = site(2)
    booth(cluster, "-g", 15)
    lose(cluster, 2)
    assert booth(cluster, "-g", 600) == 0
    cluster.run(15_000)
    assert cluster.active("db") == ["n1"]
    heal(cluster)
    assert cluster.active("db") and committed(cluster)["granted"] == "true"


def test_grant_without_quorum_is_refused():
    cluster = site(2)
    booth(cluster, "-r", 0)
    lose(cluster, 2)
    assert booth(cluster, "-g", 600) != 0


@pytest.mark.parametrize("line", ["revoke sales --force", "standby sales"])
def test_command_without_quorum_stops_the_service_but_does_not_succeed(typed, line: str):
    cluster = site(2)
    lose(cluster, 2)
    ran = typed(cluster, 1, f"ticket {line}")
    assert ran.status == 7 and "other nodes are off" in ran.err
    cluster.until(lambda: not cluster.active("db"), 2000)


def test_giving_up_a_ticket_fails_while_maintenance_keeps_its_service_running(typed):
    cluster = site(2)
    typed(cluster, 1, "node maintenance n1")
    for line in ("standby sales --wait=20", "revoke sales"):
        ran = typed(cluster, 1, f"ticket {line}")
        assert ran.status and "db keeps running on n1, because it is in maintenance" in ran.err
    assert typed(cluster, 1, "ticket revoke sales --force").status == 0
    cluster.run(8000)
    assert cluster.active("db") and "is still running db" in typed(cluster, 1, "status").out
    typed(cluster, 1, "node unmaintenance n1")
    assert typed(cluster, 1, "ticket standby sales --wait=20").status == 0
    assert not cluster.active("db")


@pytest.mark.parametrize("survivor", [1, 2])
def test_remote_node_stops_without_quorum_and_is_never_shown_as_stopped(typed, survivor: int):
    cluster = site(3, remote=True)
    others = [cluster.machines[id] for id in {1, 2, 3} - {survivor}]
    for machine in others:
        cluster.switch_off(machine)
    cluster.run(8000)
    assert "running on n4" in typed(cluster, survivor, "why db").out
    cluster.until(lambda: not cluster.machines[4].services, 22_000)
    cluster.run(500)
    assert "might" in typed(cluster, survivor, "why db").out.splitlines()[0]
    (line,) = (row for row in typed(cluster, survivor, "status").out.splitlines() if "* db" in row)
    assert line.endswith("Unknown" if survivor == 1 else "Started n4")
    for machine in others:
        cluster.switch_on(machine)
    cluster.until(lambda: cluster.active("db") == ["n4"], 60_000)


@pytest.mark.parametrize(
    ("policy", "left"), [("freeze", ("started", "promoted")), ("demote", (None, "started"))]
)
@pytest.mark.slow
def test_remote_node_follows_the_other_policies(policy: str, left: tuple[str | None, str]):
    cluster = site(3, remote=True, no_quorum_policy=policy)
    constrain(cluster, '<rsc_location id="p" rsc="store" role="Promoted" node="n4" score="100"/>')
    services = cluster.machines[4].services
    assert services["copy"] == "promoted"
    lose(cluster, 2, 3)
    cluster.run(22_000)
    assert (services.get("db"), services.get("copy")) == left


def test_minority_does_not_stop_a_remote_node_that_the_majority_manages():
    cluster = site(3, remote=True)
    cluster.faults = Faults(fence_fails=1)
    cluster.partition((1, 2), (3,))
    cluster.run(35_000)
    assert not any("without the DC" in line for line in cluster.trace) and cluster.active("db")


def test_isolated_remote_node_ends_the_lease_itself_in_the_order_of_the_constraints():
    cluster = site(3, remote=True)
    cluster.prefer("service", "n4")
    constrain(cluster, '<rsc_order id="o" first="db" then="service"/>')
    booth(cluster, "-g", 15)
    cluster.run(1500)
    lose(cluster, 4)
    assert cluster.active("db") == ["n4"]
    cluster.until(lambda: not cluster.active("db"), 13_000)
    stops = [line.split()[4] for line in cluster.trace if "without the DC" in line]
    assert stops == ["web", "vip", "db"] and "n4" in cluster.active("sentry")


@pytest.mark.slow
def test_lone_node_passes_a_revocation_to_its_lost_partners_remote_node():
    cluster = site(2, remote=True)
    lose(cluster, 1)
    cluster.run(15_000)
    assert cluster.active("db")
    assert booth(cluster, "-r", 0, on=2) == 0
    cluster.until(lambda: not cluster.active("db"), 12_000)
