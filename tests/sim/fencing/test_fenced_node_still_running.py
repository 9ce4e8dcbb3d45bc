"""A node that was fenced, runs on and cannot stop its resources resets its machine."""

from pcsx.agents.types import Exit
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster


def test_a_fenced_node_that_cannot_stop_a_resource_resets_its_machine():
    cluster = Cluster(7, 3, profile="fast", resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 30_000)
    holder = next(m for m in cluster.machines.values() if "db" in m.services)
    others = tuple(id for id in cluster.machines if id != holder.id)
    # It was only cut off from something, or the switch lies: it runs on.
    cluster.switch.lies.add(holder.id)
    cluster.judge.exclusive = set()
    obeys = holder.run_agent

    def refuses(invocation):
        stops_db = (
            invocation.argv[-1] == "stop" and ("OCF_RESOURCE_INSTANCE", "db") in invocation.env
        )
        return Exit(code=1, stderr=b"busy") if stops_db else obeys(invocation)

    holder.run_agent = refuses
    cluster.partition((holder.id,), others)
    cluster.until(lambda: len(cluster.active("db")) == 2, 60_000)
    cluster.partition()
    cluster.until(lambda: not holder.powered, 60_000)
    assert len(cluster.active("db")) == 1
    assert any("could not stop db" in line for line in cluster.trace)
