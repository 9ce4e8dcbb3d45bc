"""The cluster remembers which health checks have never passed, and a removal clears failures."""

from __future__ import annotations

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


def ledgers(made: Planning) -> list[Ledger]:
    made.until(made.at_rest, 30_000)
    made.run(1000)
    return [machine.node.member.ledger for machine in made.members()]


def is_unproven(made: Planning) -> bool:
    (keys,) = {frozenset(ledger.unproven_checks) for ledger in ledgers(made)}
    return bool(keys)


def report(made: Planning, *, result: str) -> None:
    """Publish the *result* of the check of web, as its node's checker would."""
    (entry,) = configured(ledgers(made)[0].replica.cib)
    (node,) = made.active("web")
    passed = {PASSED_PREFIX + entry.key: "true"} if result == "holds" else {}
    for name, value in {entry.attribute: result, **passed}.items():
        words = (f"--name={name}", f"--node={node}", f"--update={value}")
        made.ask(made.members()[0].id, Tool("attrd_updater", words))
    made.run(500)


def restart_all(made: Planning) -> None:
    for id in made.machines:
        made.power_off(id)
    for id in made.machines:
        made.power_on(id)
    made.run(10_000)


def test_new_check_is_unproven_until_it_passes_whatever_restarts(typed):
    made = started()
    made.reserve()
    assert not typed(made, 1, f"resource meta web pcsx-check-1={CHECK}").status
    report(made, result="unsure")
    assert "has not passed since it was added" in typed(made, 2, "status --check").out
    restart_all(made)
    assert is_unproven(made) and Ledger.restored(ledgers(made)[0].snapshot()).unproven_checks
    report(made, result="holds")
    assert not is_unproven(made)
    restart_all(made)
    assert not is_unproven(made)
    report(made, result="holds")
    typed(made, 1, f"resource meta web pcsx-check-1={CHECK}1")
    assert is_unproven(made)
    typed(made, 1, "resource check remove web --all")
    assert not is_unproven(made)


def test_check_from_before_an_upgrade_keeps_protecting(typed):
    made = started(resources=CHECKED_WEB + POWER)
    made.reserve()
    assert not typed(made, 1, "resource meta web priority=1").status
    assert not is_unproven(made)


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
    made = started()
    made.reserve()
    typed(made, 1, "resource meta web migration-threshold=1")
    typed(made, 1, f"resource meta web pcsx-check-1={CHECK}")
    made.reserve()
    made.ask(1, FailResource("web", *made.active("web")))
    made.run(500)
    made.reserve()
    home = made.active("web")
    assert "its check failed" in typed(made, 1, "status").out
    assert not typed(made, 2, command).status
    made.reserve()
    assert ("its check failed" not in typed(made, 1, "status").out) == is_cleared
    assert is_cleared or made.active("web") == home
