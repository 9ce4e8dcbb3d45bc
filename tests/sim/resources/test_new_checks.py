"""The cluster remembers which health checks have never passed, and a removal clears failures."""

import pytest

from pcsx.cib.resources.health_checks import PASSED_PREFIX, configured
from pcsx.daemon.state.ledger import Ledger
from pcsx.protocol import FailResource, Tool
from tests.sim.planning import POWER, Planning, started

CHECK = "tcp://127.0.0.1:81"
CHECKED_WEB = (
    '<primitive id="web" class="ocf" provider="pcsx" type="dummy"><meta_attributes id="m">'
    f'<nvpair id="c" name="pcsx-check-1" value="{CHECK}"/></meta_attributes></primitive>'
)


def ledgers(cluster: Planning) -> list[Ledger]:
    cluster.until(cluster.at_rest, 30_000)
    cluster.run(1000)
    return [machine.node.member.ledger for machine in cluster.members()]


def is_unproven(cluster: Planning) -> bool:
    (keys,) = {frozenset(ledger.unproven_checks) for ledger in ledgers(cluster)}
    return bool(keys)


def report(cluster: Planning, *, result: str) -> None:
    """Publish the *result* of the check of web, as its node's checker would."""
    (entry,) = configured(ledgers(cluster)[0].replica.cib)
    (node,) = cluster.active("web")
    passed = {PASSED_PREFIX + entry.key: "true"} if result == "holds" else {}
    for name, value in {entry.attribute: result, **passed}.items():
        words = (f"--name={name}", f"--node={node}", f"--update={value}")
        cluster.ask(cluster.members()[0].id, Tool("attrd_updater", words))
    cluster.run(500)


def restart_all(cluster: Planning) -> None:
    for id in cluster.machines:
        cluster.power_off(id)
    for id in cluster.machines:
        cluster.power_on(id)
    cluster.run(10_000)


def test_new_check_is_unproven_until_it_passes_whatever_restarts(typed):
    cluster = started()
    cluster.reserve()
    assert not typed(cluster, 1, f"resource meta web pcsx-check-1={CHECK}").status
    report(cluster, result="unsure")
    assert "has not passed since it was added" in typed(cluster, 2, "status --check").out
    restart_all(cluster)
    assert is_unproven(cluster) and Ledger.restored(ledgers(cluster)[0].snapshot()).unproven_checks
    report(cluster, result="holds")
    assert not is_unproven(cluster)
    restart_all(cluster)
    assert not is_unproven(cluster)
    report(cluster, result="holds")
    typed(cluster, 1, f"resource meta web pcsx-check-1={CHECK}1")
    assert is_unproven(cluster)
    typed(cluster, 1, "resource check remove web --all")
    assert not is_unproven(cluster)


def test_check_from_before_an_upgrade_keeps_protecting(typed):
    cluster = started(resources=CHECKED_WEB + POWER)
    cluster.reserve()
    assert not typed(cluster, 1, "resource meta web priority=1").status
    assert not is_unproven(cluster)


@pytest.mark.parametrize(
    ("command", "is_cleared"),
    [
        ("resource check remove web 1", True),
        ("resource meta web pcsx-check-1=", True),
        (f"resource meta web pcsx-check-1={CHECK}1", True),
        ("undo", True),
        (f"resource meta web pcsx-check-2={CHECK}1", False),
    ],
)
def test_removing_a_check_removes_its_failures(typed, command, is_cleared):
    cluster = started()
    cluster.reserve()
    typed(cluster, 1, "resource meta web migration-threshold=1")
    typed(cluster, 1, f"resource meta web pcsx-check-1={CHECK}")
    cluster.reserve()
    cluster.ask(1, FailResource("web", *cluster.active("web")))
    cluster.run(500)
    cluster.reserve()
    home = cluster.active("web")
    assert "its check failed" in typed(cluster, 1, "status").out
    assert not typed(cluster, 2, command).status
    cluster.reserve()
    assert ("its check failed" not in typed(cluster, 1, "status").out) == is_cleared
    assert is_cleared or cluster.active("web") == home
