"""Without fencing, nothing starts before every member has the order.

A member that missed it would not know where the resource runs, and so not wait for that node.
"""

import pytest

from pcsx.protocol import Cleanup
from tests.sim.cluster import Cluster

RESOURCES = (
    '<primitive id="power" class="stonith" type="fence_pcsx_demo"/>'
    '<primitive id="web" class="ocf" provider="x" type="x"/>'
)


@pytest.mark.parametrize("fencing", [True, False])
def test_a_start_waits_for_a_silent_member_only_without_fencing(fencing: bool):
    properties = (("stonith-enabled", str(fencing).lower()),)
    cluster = Cluster(1, 3, resources=RESOURCES, properties=properties)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    (holder,) = (m for m in cluster.members() if "web" in m.services)
    state = holder.node.member.cluster_state
    silent = max({1, 2, 3} - {holder.id, state.leader, state.view.id.coordinator})
    cluster.pause(silent, 700)
    del holder.services["web"]
    cluster.ask(holder.id, Cleanup("web", holder.name, refresh=True))
    cluster.run(600)
    assert bool(cluster.active("web")) == fencing
    cluster.until(lambda: bool(cluster.active("web")), 2000)
