"""A service that migrates live to a remote node runs once, although that node is lost meanwhile."""

import pytest

from tests.sim.faults import Faults
from tests.sim.remotes.migration_support import migrating_to_remote, with_remote

pytestmark = pytest.mark.gate

PLANNING_MS = 25
"""About how long it takes from a change of the configuration to the first order."""


@pytest.mark.parametrize("takes_ms", [4000, 20_000])
@pytest.mark.parametrize("dc_restarts_after_ms", [2000, 25_000])
@pytest.mark.sample(3)
def test_a_service_runs_once_although_its_lost_target_cannot_be_fenced(
    takes_ms: int, dc_restarts_after_ms: int
) -> None:
    """The connection fails before or after the migration ends, and a new DC sees the return."""
    cluster = migrating_to_remote(takes_ms)
    cluster.faults = Faults(fence_fails=1)
    cluster.pause(4, 40_000)
    cluster.run(dc_restarts_after_ms)
    cluster.kill(1)
    cluster.run(300)
    cluster.boot(1)
    cluster.run(35_000 - dc_restarts_after_ms)
    assert cluster.active("db") == ["n4"]
    cluster.prefer("db", "n4", "0")
    cluster.run(20_000)
    cluster.faults = Faults()
    cluster.until(cluster.at_rest, 120_000)
    assert len(cluster.active("db")) == 1


def test_a_service_is_recovered_after_one_fencing_of_its_lost_target() -> None:
    """The migration ends only after the fencing, and must not count as a start on the target."""
    cluster = migrating_to_remote(20_000)
    cluster.faults = Faults()
    cluster.switch_off(cluster.machines[4])
    cluster.run(40_000)
    cluster.until(cluster.at_rest, 60_000)
    assert cluster.active("db") == ["n2"]
    assert [name for _, name, _ in cluster.judge.fencings] == ["n4"]


@pytest.mark.parametrize("earlier_ms", [-4, 0, 4, 8])
def test_a_service_runs_once_although_its_target_is_lost_as_the_migration_is_ordered(
    earlier_ms: int,
) -> None:
    rehearsal = with_remote()
    timed = with_remote()
    for cluster in (rehearsal, timed):
        cluster.faults = Faults(agent_ms=(3000, 3000), fence_fails=1)
        cluster.pause(4, 40_000)
    lost_ms = rehearsal.until(lambda: "n4 is lost" in rehearsal.tail(), 20_000, 1)
    timed.run(lost_ms - PLANNING_MS - earlier_ms)
    timed.prefer("db", "n4", "500")
    timed.run(25_000)
    assert len(timed.active("db")) == 1


@pytest.mark.parametrize("after_ms", [None, 1, 2, 3])
def test_a_service_runs_once_although_its_target_hangs_and_loses_its_connection(
    after_ms: int | None,
) -> None:
    """The DC dies during `migrate_to`, or *after_ms* after it, as it orders `migrate_from`."""
    cluster = migrating_to_remote(4000)
    cluster.faults = Faults()
    cluster.pause(4, 40_000)
    cluster.prefer("db", "n4", "0")
    if after_ms is not None:
        cluster.until(lambda: "db migrate_to ok" in cluster.tail(), 5000, 1)
        cluster.run(after_ms)
    cluster.kill(1)  # the DC, which holds the connection
    cluster.run(300)
    cluster.boot(1)
    cluster.run(50_000)
    cluster.until(cluster.at_rest, 60_000)
    assert cluster.active("db") == ["n2"]


def test_a_migration_that_was_interrupted_long_ago_causes_no_restart() -> None:
    cluster = migrating_to_remote(3000)
    cluster.faults = Faults()
    cluster.power_off(2)
    cluster.run(30_000)
    cluster.prefer("db", "n4", "0")
    cluster.until(lambda: cluster.active("db") == ["n2"] and cluster.at_rest(), 60_000)
    known = len(cluster.trace)
    cluster.switch_off(cluster.machines[4])
    cluster.power_off(1)  # the DC
    cluster.run(60_000)
    assert cluster.active("db") == ["n2"]
    assert not [line for line in cluster.trace[known:] if "executor db stop" in line]


@pytest.mark.parametrize("target_hangs", [False, True])
def test_a_service_runs_once_although_it_arrived_by_a_failed_migration(target_hangs: bool) -> None:
    cluster = with_remote()
    cluster.faults = Faults(
        agent_ms=(4000, 4000), migration_fails=1, migration_failures=("arrived",)
    )
    cluster.prefer("db", "n4", "500")
    cluster.until(lambda: "db" in cluster.migrating, 5000, 10)
    cluster.run(1000)
    cluster.faults = Faults(fence_fails=1)
    if target_hangs:
        cluster.pause(4, 35_000)
    cluster.prefer("db", "n4", "0")
    cluster.run(50_000)
    cluster.faults = Faults()
    cluster.until(cluster.at_rest, 120_000)
    assert cluster.active("db") == ["n2"]


def test_a_later_dc_does_not_probe_the_target_again() -> None:
    """Such a probe would also clear the fail count."""
    cluster = migrating_to_remote(3000)
    cluster.faults = Faults()
    for _ in range(2):
        known = len(cluster.trace)
        (dc,) = [each.id for each in cluster.members() if each.node.member.cluster_state.leading]
        cluster.kill(dc)
        cluster.run(300)
        cluster.boot(dc)
        cluster.run(20_000)
    assert cluster.active("db") == ["n4"]
    assert not [line for line in cluster.trace[known:] if "n4 executor db" in line]
