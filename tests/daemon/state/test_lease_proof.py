"""What keeps the end of a node's lease from proving that nothing is active there."""

from pcsx.agents.types import Outcome
from pcsx.cib.document import Cib
from pcsx.daemon.executor.unprobed import probe
from pcsx.daemon.state.lease_proof import list_uncovered
from pcsx.daemon.state.make_record import record_of
from pcsx.daemon.state.node_states import NodeHistory

UNIT = ("systemd", "", "shop")
MOUNT = ("systemd", "", "srv.mount")
UNKNOWN = ("ocf", "site", "thing")
RUNNING = 0
STOPPED = 7


def primitive(id: str, agent, **meta: str) -> str:
    standard, provider, type_ = agent
    provider = f'provider="{provider}"' if provider else ""
    pairs = "".join(f'<nvpair id="{id}-{n}" name="{n}" value="{v}"/>' for n, v in meta.items())
    return (
        f'<primitive id="{id}" class="{standard}" {provider} type="{type_}">'
        f'<meta_attributes id="{id}-meta">{pairs}</meta_attributes></primitive>'
    )


def cib_with(*resources: str) -> Cib:
    text = f"<resources>{''.join(resources)}</resources><constraints/>"
    return Cib.from_bytes(f"<cib><configuration>{text}</configuration></cib>".encode())


def history_with(*probes) -> NodeHistory:
    return NodeHistory(
        record_of(
            probe(id, agent, ()), Outcome(rc, 0), None, call=1, changed_s=0, exec_ms=0, queue_ms=0
        )
        for id, agent, rc in probes
    )


def test_running_unit_is_covered():
    history = history_with(("shop", UNIT, RUNNING))

    assert list_uncovered(cib_with(primitive("shop", UNIT)), history, gaps=()) == []


def test_gap_counts_only_while_its_resource_may_be_running():
    cib = cib_with(primitive("shop", UNIT))

    assert list_uncovered(cib, history_with(("shop", UNIT, RUNNING)), ["shop"]) == ["shop"]
    assert list_uncovered(cib, history_with(("shop", UNIT, STOPPED)), ["shop"]) == []


def test_unknown_agent_counts_until_a_probe_has_found_it_stopped():
    cib = cib_with(primitive("thing", UNKNOWN))

    assert list_uncovered(cib, NodeHistory(), ()) == ["thing"]
    assert list_uncovered(cib, history_with(("thing", UNKNOWN, STOPPED)), ()) == []


def test_claim_counts_although_the_history_shows_a_stop():
    history = history_with(("thing", UNKNOWN, STOPPED))

    assert list_uncovered(cib_with(primitive("thing", UNKNOWN)), history, (), ["thing"]) == [
        "thing"
    ]


def test_agent_that_has_started_a_resource_counts_after_a_change_or_deletion():
    history = history_with(("shop:0", UNKNOWN, RUNNING))

    assert list_uncovered(cib_with(primitive("shop", UNIT)), history, ()) == ["shop"]
    assert list_uncovered(cib_with(), history, ()) == ["shop"]


def test_mount_unit_and_guest_are_not_covered():
    cib = cib_with(primitive("srv", MOUNT), primitive("vm", UNIT, **{"remote-node": "guest"}))
    history = history_with(("srv", MOUNT, RUNNING), ("vm", UNIT, RUNNING))

    assert list_uncovered(cib, history, ()) == ["srv", "vm"]


def test_resource_that_may_run_twice_needs_no_cover():
    cib = cib_with(primitive("thing", UNKNOWN, requires="nothing"))

    assert list_uncovered(cib, history_with(("thing", UNKNOWN, RUNNING)), ()) == []
