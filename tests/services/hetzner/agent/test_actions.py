"""The address agent moves floating IPs and alias IPs, and disturbs no other address."""

import time
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from pcsx.common.health import Condition
from pcsx.services.hetzner.agent import actions, cache
from pcsx.services.hetzner.agent.actions import HetznerMover
from pcsx.services.hetzner.agent.cluster import CloudSettings, parse_settings
from pcsx.services.virtual_ip.agent.route.mover import MoverRefused, MoverUnavailable
from pcsx.services.virtual_ip.agent.route.steering import RouteState, steer
from tests.rigs.hetzner.cloud import READ_ONLY_TOKEN, TOKEN

FLOATING = "203.0.113.100"
ALIAS = "10.79.0.100"


def mover(cloud, address, token=TOKEN, addresses=(), **server_ids):
    server_ids = cloud.server_ids | server_ids
    settings = CloudSettings("hetzner", cloud.url, token, server_ids, [*addresses] or [address])
    return HetznerMover(address, "n1", settings)


@pytest.mark.parametrize("needs_unassign", [False, True])
@pytest.mark.parametrize(
    ("address", "ip"), [(FLOATING, FLOATING), ("2001:db8:5::7", "2001:db8:5::/64")]
)
def test_floating_ip_is_moved_here(cloud, address, ip, needs_unassign):
    cloud.faults.page_size = 1
    cloud.faults.needs_unassign = needs_unassign
    other = cloud.add_floating_ip("203.0.113.99", cloud["other"])
    floating = cloud.add_floating_ip(ip, cloud["n2"])
    assert mover(cloud, address).locate() == (False, "n2")

    mover(cloud, address).move()

    assert mover(cloud, address).locate().is_here
    assert (floating.server, other.server) == (cloud["n1"].id, cloud["other"].id)


def test_floating_ip_that_was_created_again_is_found(cloud):
    old = cloud.add_floating_ip(FLOATING, cloud["n1"])
    assert mover(cloud, FLOATING).locate().is_here

    del cloud.floating_ips[old.id]
    with pytest.raises(MoverRefused, match="no such floating IP"):
        mover(cloud, FLOATING).locate()

    cloud.add_floating_ip(FLOATING)
    assert mover(cloud, FLOATING).locate() == (False, "no server")


def test_blocked_floating_ip_is_a_fault(cloud):
    cloud.add_floating_ip(FLOATING, cloud["n1"]).is_blocked = True
    with pytest.raises(MoverRefused, match="blocked"):
        mover(cloud, FLOATING).locate()


@pytest.mark.parametrize(
    ("address", "server", "message"),
    [
        ("2001:db8:5::7", {"public_ipv6": None}, "primary IPv6 address"),
        (FLOATING, {"zone": "us-east"}, "network zone, eu-central"),
        (ALIAS, {"aliases": [f"10.79.0.5{number}" for number in range(5)]}, "5 alias IPs"),
    ],
)
def test_address_that_this_server_cannot_take_stays_with_its_holder(
    cloud, address, server, message
):
    cloud.faults.needs_unassign = True
    floating = [cloud.add_floating_ip(ip, cloud["n2"]) for ip in (FLOATING, "2001:db8:5::/64")]
    cloud["n2"].aliases = [ALIAS]
    vars(cloud["n1"]).update(server)

    for attempt in (HetznerMover.prove, HetznerMover.move):
        with pytest.raises(MoverRefused, match=message):
            attempt(mover(cloud, address))
    assert {ip.server for ip in floating} == {cloud["n2"].id} and cloud["n2"].aliases == [ALIAS]


def test_alias_is_moved_and_all_others_are_kept(cloud):
    cloud.faults.page_size = 1
    cloud["n1"].aliases = ["10.79.0.51"]
    cloud["n2"].aliases = ["10.79.0.52", ALIAS, "10.79.0.53"]
    elsewhere = cloud.add_server("staging", private_ip="10.79.0.2", network=71, aliases=[ALIAS])
    assert not mover(cloud, ALIAS).locate().is_here

    mover(cloud, ALIAS).move()

    assert mover(cloud, ALIAS).locate().is_here
    assert cloud["n1"].aliases == ["10.79.0.51", ALIAS]
    assert cloud["n2"].aliases == ["10.79.0.52", "10.79.0.53"]
    assert elsewhere.aliases == [ALIAS]


def test_change_of_the_aliases_that_is_under_way_is_not_undone(cloud, monkeypatch):
    """Somebody's change ends just after the agent has read the list, if it reads it too early."""
    own = cloud["n1"]
    monkeypatch.setattr(cloud.faults, "action_s", 0.3)
    cloud._change_aliases(own, {"network": own.network, "alias_ips": ["10.79.0.51"]})
    cloud.faults.action_s = 0
    answer = cloud.answer

    def answer_changes_late(method, *request):
        while method == "POST" and not own.aliases:
            time.sleep(0.01)
        return answer(method, *request)

    monkeypatch.setattr(cloud, "answer", answer_changes_late)
    mover(cloud, ALIAS).move()

    assert own.aliases == ["10.79.0.51", ALIAS]


@pytest.mark.parametrize(("other", "locks"), [("10.79.0.101", 1), (FLOATING, 0)])
def test_only_several_aliases_need_the_lock(cloud, monkeypatch, other, locks):
    taken = []
    monkeypatch.setattr(actions, "alias_lock", lambda: nullcontext(taken.append(1)))
    mover(cloud, ALIAS, addresses=[ALIAS, other]).move()
    assert len(taken) == locks


def test_move_without_the_lock_is_reported(cloud, monkeypatch):
    monkeypatch.setattr(actions, "alias_lock", lambda: nullcontext("no quorum"))
    aliases = mover(cloud, ALIAS, addresses=[ALIAS, "10.79.0.101"])

    state = steer(aliases, RouteState(), lambda: "", lambda _state: None)

    assert cloud["n1"].aliases == [ALIAS]
    assert state.severity == "warning" and "without the cluster's lock (no quorum)" in state.text


def test_new_token_ends_the_back_off(cloud):
    rejected = mover(cloud, ALIAS, token="revoked")
    assert Condition.MOVING_ADDRESS in RouteState().health.conditions
    state = steer(rejected, RouteState(), lambda: "", lambda _state: None)
    assert Condition.MOVING_ADDRESS not in state.health.conditions

    assert not state.is_due(300, state.attempted_s, rejected.settings_digest)
    assert state.is_due(300, state.attempted_s, mover(cloud, ALIAS).settings_digest)


def test_proof_notices_within_seconds_that_the_api_is_down(cloud, monkeypatch):
    monkeypatch.setattr(cache, "time", SimpleNamespace(monotonic=lambda: 0))
    mover(cloud, ALIAS).prove()

    cloud.faults.away = "reset"
    monkeypatch.setattr(cache, "time", SimpleNamespace(monotonic=lambda: 10))
    with pytest.raises(MoverUnavailable):
        mover(cloud, ALIAS).prove()


@pytest.mark.parametrize("method", ["prove", "move"])
@pytest.mark.parametrize(
    ("address", "reason"),
    [
        (FLOATING, "no such floating IP"),
        (ALIAS, "alias IP of the server other"),
        ("10.79.0.2", "main address of the server n2"),
        ("10.79.0.254", "gateway"),
        ("10.80.0.1", "in no subnet"),
    ],
)
def test_address_that_is_not_ours_is_refused(cloud, method, address, reason):
    cloud["other"].aliases = [ALIAS]
    with pytest.raises(MoverRefused, match=reason):
        getattr(mover(cloud, address), method)()
    assert not cloud.actions


@pytest.mark.parametrize("method", ["prove", "move"])
@pytest.mark.parametrize("address", [FLOATING, ALIAS])
def test_address_is_not_moved_to_a_server_that_is_not_this_machine(cloud, method, address):
    cloud.add_floating_ip(FLOATING)
    with pytest.raises(MoverRefused, match="this node is not the server"):
        getattr(mover(cloud, address, n1=cloud["other"].id), method)()


@pytest.mark.parametrize(("token", "reason"), [(READ_ONLY_TOKEN, "read-only"), ("x", "rejects")])
def test_proof_of_one_token_does_not_count_for_another(cloud, token, reason):
    mover(cloud, ALIAS).prove()
    assert not cloud.actions
    with pytest.raises(MoverRefused, match=reason):
        mover(cloud, ALIAS, token).prove()


@pytest.mark.parametrize("address", [FLOATING, ALIAS])
@pytest.mark.parametrize(
    ("fault", "value"),
    [("away", "reset"), ("is_throttled", True), ("is_locked", True), ("failing", ".*")],
)
def test_faulty_api_fails_the_move_for_now(cloud, monkeypatch, address, fault, value):
    monkeypatch.setattr(actions, "BUSY_LIMIT_S", 0)
    cloud.add_floating_ip(FLOATING, cloud["n2"])
    cloud["n2"].aliases = [ALIAS]
    setattr(cloud.faults, fault, value)
    with pytest.raises(MoverUnavailable):
        mover(cloud, address).move()


@pytest.mark.parametrize("count", [2, 8])
def test_idle_requests_do_not_grow_with_the_addresses(cloud, monkeypatch, count):
    """An hour of the node that holds all addresses, on a simulated clock."""
    addresses = [f"{net}.{100 + n}" for n in range(count // 2) for net in ("203.0.113", "10.79.0")]
    for address in addresses[::2]:
        cloud.add_floating_ip(address)
    interval_s = mover(cloud, ALIAS, addresses=addresses).look_interval_s
    assert count * 3600 / interval_s == 120

    for now_s in range(0, 3600, 600):
        monkeypatch.setattr(cache, "time", SimpleNamespace(monotonic=lambda now_s=now_s: now_s))
        for address in addresses:
            mover(cloud, address).prove()
    assert len(cloud.requests) == 6 + 3

    for address in addresses:
        mover(cloud, address).locate()
    assert len(cloud.requests) == 6 + 3 + count


def test_settings_come_from_the_fence_device():
    def primitive(attributes, **params):
        pairs = "".join(
            f'<nvpair name="{name}" value="{value}"/>' for name, value in params.items()
        )
        content = f"<instance_attributes>{pairs}</instance_attributes>"
        return f"<primitive {attributes}>{content}</primitive>"

    address = primitive('provider="pcsx" type="hetzner-ip"', ip=ALIAS)
    device = primitive(
        'id="cloud" class="stonith" type="fence_pcsx_hetzner"',
        api_url="u",
        api_token="t",
        pcmk_host_map="n1:1; n2=2;n3:name;n4:4,5",
    )

    assert parse_settings(f"<resources>{address}</resources>") is None
    settings = parse_settings(f"<resources>{device}<group>{address}</group></resources>")
    assert settings == ("cloud", "u", "t", {"n1": 1, "n2": 2}, [ALIAS])
