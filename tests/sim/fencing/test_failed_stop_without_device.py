"""A watchdog cannot fence a responsive node, so a failed stop blocks only its own resource."""

from __future__ import annotations

from pcsx.agents import Exit
from tests.sim.cluster_faults import set_standby
from tests.sim.fencing.watchdog_support import place_of, watched
from tests.sim.machine import Machine
from tests.sim.outages import problems_on


def test_other_services_move_and_the_blocked_one_waits_for_its_node(monkeypatch):
    cluster = watched(stonith_watchdog_timeout="-1")
    home = cluster.machines[place_of(cluster, "db")]
    run_agent = Machine.run_agent

    def fail_db(machine, invocation):
        is_broken = machine is home and ("OCF_RESOURCE_INSTANCE", "db") in invocation.env
        return Exit(code=1) if is_broken else run_agent(machine, invocation)

    monkeypatch.setattr(Machine, "run_agent", fail_db)
    cluster.commit(home.id, lambda tree: set_standby(tree, home.name, "on"))
    cluster.run(2000)
    drained = cluster.machines[place_of(cluster, "web")]
    cluster.commit(drained.id, lambda tree: set_standby(tree, drained.name, "on"))
    cluster.until(lambda: cluster.active("web") not in ([], [drained.name]), 20_000)
    assert cluster.active("db") == [home.name] and not home.member.ledger.fencings
    texts = " ".join(problem["text"] for problem in problems_on(cluster, home.id))
    assert "watchdog" in texts and "quorum" not in texts
    cluster.power_off(home.id)
    cluster.until(lambda: bool(cluster.active("db")), 60_000)
