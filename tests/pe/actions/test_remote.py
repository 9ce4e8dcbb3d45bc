from pcsx.cib.document import Cib
from tests.pe import small


def moving_remote() -> Cib:
    """Return a cluster whose remote node's connection must leave a, and x must leave the remote."""
    agent = "ocf pacemaker remote"
    connection = small.primitive("r", meta="allow-migrate=true").replace("Dummy", "remote")
    text = small.cluster(
        connection + small.primitive("x", meta="target-role=Stopped"),
        constraints='<rsc_location id="l" rsc="r" node="a" score="-INFINITY"/>',
        histories={
            "a": small.history("r", small.operation("r", "start", 2), agent=agent),
        },
    ).to_bytes()
    runs = f'<lrm id="r"><lrm_resources>{small.started("x")}</lrm_resources></lrm>'
    state = f'<node_state id="r" uname="r" remote_node="true">{runs}</node_state></status>'
    return Cib.from_bytes(text.replace(b"</status>", state.encode()))


def test_resource_leaving_a_remote_node_stops_before_the_connection_migrates():
    decision = small.Decision(moving_remote())
    assert "stop x r" in decision.before("migrate_to r a")


def test_failed_guest_is_recovered_although_a_remote_node_is_yet_to_be_probed():
    resources = small.primitive("vm", meta="remote-node=guest")
    resources += small.primitive("r").replace("Dummy", "remote")
    failed = small.history("vm", small.operation("vm", "monitor", 2, rc=1, expected=7))
    connected = small.history(
        "guest", small.operation("guest", "start", 3), agent="ocf pacemaker remote"
    )
    cib = small.cluster(resources, histories={"a": failed + connected}, fencing=True, probed=False)

    decision = small.Decision(cib)
    assert not decision.transition.blocked
    (start,) = (action for action in decision.real if action.startswith("start vm"))
    assert {"probe vm r", "stop vm a"} <= set(decision.before(start))
