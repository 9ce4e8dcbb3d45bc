"""Helpers that `test_fence_agents.py` shares with other tests."""

from pcsx.agents.invoke import Host, fence_invocation
from pcsx.agents.types import Exit, Invocation
from tests.agents.bundled.warm import Warm

HOST = Host(node="n1")


def call(agent: str, action: str, target: str = "", **params: str) -> Invocation:
    invocation = fence_invocation(agent, action, params, HOST, timeout_ms=60_000, target=target)
    assert isinstance(invocation, Invocation)
    return invocation


class Asked:
    """An agent that is loaded once; what its calls have in common."""

    def __init__(self, agent: str, warm: Warm, **common: str) -> None:
        self.agent = agent
        self.warm = warm
        self.common = common

    def __call__(self, action: str, target: str = "", **params: str) -> Exit:
        return self.warm.run(call(self.agent, action, target, **{**self.common, **params}))
