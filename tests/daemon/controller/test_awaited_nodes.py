"""How long the DC delays scheduling, and the reason that it reports."""

from types import SimpleNamespace

from pcsx.daemon.controller.awaited_nodes import AwaitedNodes
from pcsx.ring.transport.frames import Reach
from tests.daemon.joining.key_recovery_support import THREE, now


def test_reason_is_that_of_the_longest_wait():
    state = SimpleNamespace(
        config=THREE,
        members=(1, 2, 3),
        quorum=SimpleNamespace(quorate=False),
        reach={
            2: SimpleNamespace(reach=Reach.DOWN, since_ms=0),
            3: SimpleNamespace(reach=Reach.DOWN, since_ms=60_000),
        },
        node_table=SimpleNamespace(nodes={}),
        is_ghost=lambda _node: False,
        is_unseen=lambda _node: False,
    )

    awaited = AwaitedNodes(state, None, lambda _node: None)
    until_ms, reason = awaited.scheduling_delay(now(60_000), is_first=False)

    assert until_ms == 60_000 + THREE.timers.down_ms
    assert "n3" in reason
