"""The locations of a drill end as soon as a real failure needs them gone."""

import pytest

from pcsx.cib.changes.patch import diff
from pcsx.cib.edit import nodes, procedures
from pcsx.protocol import Commit, GetStatus
from tests.sim.reporting.event_history_support import Outside, answer, started, state


def commit_unconfirmed(cluster, at: int, edit, name: str) -> None:
    old = state(cluster, at).ledger.replica.cib
    base = (old.version.admin_epoch, old.version.epoch, old.version.num_updates)
    patch = diff(old, edit(old)).to_bytes().decode()
    assert answer(cluster, at, Commit(base, old.digest, patch, name, name, 1, confirm_ms=360_000))


@pytest.mark.parametrize("fault", ["power", "start"])
def test_service_leaves_the_failed_target_of_a_drill(monkeypatch, fault):
    outside = Outside(monkeypatch)
    cluster, home = started(action="off", on_dc=False)
    target = state(cluster, home).leader
    bans = {f"n{id}": "-INFINITY" for id in (1, 2, 3) if id != target}
    commit_unconfirmed(cluster, home, lambda cib: nodes.set_attributes(cib, "n1", {"a": "b"}), "a")
    if fault == "start":
        outside.failing.add((f"n{target}", "start"))
    commit_unconfirmed(
        cluster,
        home,
        lambda cib: procedures.with_drill_scores(cib, "web", "Started", bans),
        "drill",
    )
    if fault == "start":
        assert len(answer(cluster, home, GetStatus())["cluster"]["unconfirmed"]) == 1
    cluster.until(lambda: cluster.active("web") != [f"n{home}"], 10_000, 1)
    if fault == "power":
        cluster.power_off(target)
    cluster.until(lambda: cluster.active("web") == [f"n{home}"], 30_000)
    ledger = state(cluster, home).ledger
    assert not procedures.is_drilling(ledger.replica.cib) and len(ledger.trials) == 1
