"""A node is removed only after its services have turned out to be healthy on other nodes."""

import pytest

from pcsx.daemon.effects import DiscardClusterState
from pcsx.errors import Failed
from pcsx.shell.commands.cluster import node_removal
from tests.sim.commands.node_removal_support import add_check_that_fails_elsewhere
from tests.sim.commands.rollback_support import ERROR, Site

slow = pytest.mark.slow
REMOVE = "cluster node remove {home}"


@pytest.fixture
def site(typed, monkeypatch) -> Site:
    return Site(typed, monkeypatch)


def node_names(site: Site) -> list[str]:
    return sorted(node["name"] for node in site.run("status --json").json["data"]["nodes"])


def test_node_stays_if_its_service_is_unhealthy_elsewhere(site, monkeypatch):
    add_check_that_fails_elsewhere(site, monkeypatch)
    assert "health check" in site.require_rollback(REMOVE)["error"]["message"]
    assert site.cluster.active("web") == [site.home] and len(node_names(site)) == 3


@slow
@pytest.mark.parametrize("option", ["", "--confirmed=5m", "--rollback"])
def test_healthy_service_moves_and_is_announced_once(site, option):
    ran = site.run(f"{REMOVE} {option}")
    assert ran.status == 0 and ran.err.count("web will move") == 1, ran.err
    assert site.cluster.active("web")[0] in site.others and not site.ledger.trials
    assert "standby" not in site.configuration


@slow
@pytest.mark.parametrize("program", ["pcsx", "pcs"])
def test_forced_removal_and_calls_through_pcs_are_not_verified(site, monkeypatch, program):
    monkeypatch.setattr("sys.argv", [program])
    site.fail("start", ERROR, *site.others)
    ran = site.run(REMOVE + " --force" * (program == "pcsx"))
    assert ran.status == 0 and node_names(site) == site.others


@pytest.mark.parametrize("is_lost_during_the_drain", [False, pytest.param(True, marks=slow)])
def test_node_stays_if_a_lack_of_fencing_keeps_its_service_from_stopping(
    site, monkeypatch, is_lost_during_the_drain
):
    def delete_device(*_, **__):
        site.cluster.edit(lambda tree: tree.find(".//resources").remove(tree.find(".//primitive")))
        site.cluster.run(1000)

    if is_lost_during_the_drain:
        monkeypatch.setattr(node_removal, "guard_departure", delete_device)
    else:
        delete_device()

    ran = site.run(REMOVE)
    assert ran.status == 1 and "cannot stop web, because no fence device exists" in ran.err, ran.err
    assert "3 of 3 nodes online" in site.run("status").out


@slow
def test_pinned_service_only_warns(site, monkeypatch):
    add_check_that_fails_elsewhere(site, monkeypatch)
    site.must("constraint location web avoids " + " ".join(site.others))
    ran = site.run(REMOVE)
    assert ran.status == 0 and ran.err.count("web will stop") == 1, ran.err


@slow
def test_pinned_service_does_not_excuse_the_others(site):
    site.must("resource create local ocf:pcsx:dummy --disabled")
    site.must("constraint location local avoids " + " ".join(site.others))
    site.must("resource enable local --wait")
    site.fail("start", ERROR, *site.others)
    site.require_rollback(REMOVE)
    assert site.cluster.active("web") == site.cluster.active("local") == [site.home]


@slow
@pytest.mark.parametrize("was_in_standby", [False, True])
def test_removal_that_fails_later_leaves_standby_as_it_was(site, monkeypatch, was_in_standby):
    def fail(*_, **__):
        raise Failed("a later step has failed")

    monkeypatch.setattr(node_removal, "Destroy", fail)
    if was_in_standby:
        site.must("node standby {home}")
    ran = site.run(REMOVE)
    assert ran.status == 1 and "a later step" in ran.err
    assert ("standby" in site.configuration) == was_in_standby
    assert ("standby" in site.run("cluster cib").out) == was_in_standby


@slow
def test_active_node_of_two_is_removed_without_a_warning_about_standby(site):
    site.must("cluster node remove {other}")
    site.cluster.run(10_000)
    ran = site.run(REMOVE)
    assert ran.status == 0 and "standby" not in ran.err + site.configuration, ran.err
    assert site.cluster.active("web") == node_names(site) == site.others[1:]


@pytest.mark.parametrize(
    ("line", "is_removed"), [("cluster node remove n3", True), ("cluster destroy sim", False)]
)
def test_only_a_removed_node_loses_its_bootstrap_key(site, typed, monkeypatch, line, is_removed):
    discards = []
    perform = site.cluster._perform_one

    def record(machine, effect) -> None:
        if isinstance(effect, DiscardClusterState):
            discards.append((machine.name, effect.is_removed))
        perform(machine, effect)

    monkeypatch.setattr(site.cluster, "_perform_one", record)
    typed(site.cluster, 1 if is_removed else 3, f"{line} --force")
    site.cluster.run(5000)
    assert discards == [("n3", is_removed)]
