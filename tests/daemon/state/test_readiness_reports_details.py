"""A forecast has the details of its stop reasons only if every node can redact them."""

import json

from pcsx.daemon.state.readiness_reports import FORECAST
from tests.sim.planning import Planning

HIDDEN = '<primitive id="hidden" class="ocf" provider="pcsx" type="dummy"/>'
NOWHERE = (("stonith-enabled", "false"), ("symmetric-cluster", "false"))


def test_details_are_published_with_the_forecast():
    simulated = Planning(1, 2, profile="fast", resources=HIDDEN, properties=NOWHERE)
    simulated.boot()
    simulated.until(simulated.at_rest, 30_000)
    simulated.run(3000)
    state = simulated.machines[1].node.member.cluster_state
    forecast = json.loads(state.node_table.nodes[state.dc].attributes[FORECAST])
    assert "hidden" in forecast["idle"]
    assert "hidden" in forecast["idle_details"]
