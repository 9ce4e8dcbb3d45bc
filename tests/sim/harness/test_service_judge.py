"""The service judge sees second copies and missing services on every kind of node."""

import pytest

from pcsx.agents.types import Invocation
from tests.sim.agents import AgentCall
from tests.sim.chaos import Chaos
from tests.sim.judge import Violation
from tests.sim.swarm.scenario import Scenario


@pytest.mark.parametrize("kind", ["guest", "remote"])
@pytest.mark.sample(2)
def test_second_copy_and_missing_service_are_seen_outside_the_ring(kind: str):
    cluster = Chaos(Scenario(1, ("1-node", "fence-device", kind))).run()
    member, outside = cluster.machines.values()
    judge = cluster.judge.services
    del outside.services["db"]
    assert judge.shortfall() == "db is running on []"
    member.services["db"] = "started"
    assert not judge.shortfall()
    start = Invocation(("dummy", "start"), (("OCF_RESOURCE_INSTANCE", "db"),), b"", 1000)
    with pytest.raises(Violation, match="S1 one active copy: db on n1 and n2"):
        judge.check_call(AgentCall(outside, 0, start))
    outside.services["db"] = "started"
    with pytest.raises(Violation, match="S1 one active copy: db on n1 and n2"):
        judge.check_copies()
