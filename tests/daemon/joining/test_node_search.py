"""Setup takes the right machine for each name, on machines as their installers leave them."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pcsx.daemon.events import NodeDiscovered
from tests.daemon.joining.setup_network import Town

NAMES = ("n1", "n2", "n3")


def create_town(*patterns: str) -> Town:
    """Return three machines with addresses by *patterns*, where `#` is the machine's number."""
    town = Town(*NAMES)
    for name, house in town.houses.items():
        house.interfaces = tuple(each.replace("#", name[1]) for each in patterns)
    town.names = {"n1": "127.0.1.1"}
    town.announce(*NAMES)
    return town


def hosts(town: Town) -> str:
    """Finish the setup; return the nodes' addresses."""
    while not town.home.in_ring:
        assert town.error is None
        town.wait()
    town.stand()
    return " ".join(node.addresses[0].host for node in town.founded.config.nodes)


@pytest.mark.parametrize(
    ("patterns", "chosen"),
    [
        (["10.1.0.#/24"], "10.1.0.#"),
        (["2001:db8::#/64"], "2001:db8::#"),
        (["172.17.0.1/16", "10.1.0.#/24"], "10.1.0.#"),  # Docker's bridge
        (["10.0.2.15/24", "192.168.56.#/24"], "192.168.56.#"),  # each behind a NAT of its own
        (["10.244.#.1/24", "10.1.0.#/24", "10.2.0.#/24"], "10.1.0.#"),
        (["10.1.0.#/32"], "10.1.0.#"),
    ],
)
def test_nodes_are_found_in_the_network_that_they_share(patterns: list[str], chosen: str):
    town = create_town(*patterns)
    town.found(*NAMES)
    assert hosts(town) == " ".join(chosen.replace("#", number) for number in "123")
    assert f"n1 is {chosen.replace('#', '1')} (this machine)" in town.lines
    assert f"n3 is {chosen.replace('#', '3')} (by mDNS)" in town.lines


@pytest.mark.parametrize(
    ("words", "names"),
    [
        (("n1=10.2.0.1", "n2", "n3"), {}),
        (("n1", "n2=10.2.0.2", "n3"), {}),
        (NAMES, {"n3": "10.2.0.3"}),
        (NAMES, {"n1": "fe80::1%eth0 10.2.0.1"}),
        (("n1=n1", "n2=n2", "n3=n3"), {"n2": "10.2.0.2", "n3": "10.2.0.3"}),
        (NAMES, {"n1": "203.0.113.1", "n2": "10.2.0.2", "n3": "10.2.0.3"}),
    ],
)
def test_a_known_address_chooses_the_network(words: tuple[str, ...], names: dict[str, str]):
    town = create_town("10.1.0.#/24", "10.2.0.#/24")
    town.names |= names
    town.found(*words)
    assert hosts(town) == "10.2.0.1 10.2.0.2 10.2.0.3"


def test_nodes_behind_routers_are_taken_by_their_host_names():
    town = create_town("10.#.0.1/24")
    town.names |= {"n2": "10.2.0.1", "n3": "10.3.0.1"}
    town.found(*NAMES)
    assert hosts(town) == "10.1.0.1 10.2.0.1 10.3.0.1"
    assert town.now_ms == 1000 and "n2 is 10.2.0.1 (resolved from its host name)" in town.lines


def test_loopback_lines_of_a_copied_hosts_file_do_not_count():
    town = create_town("10.1.0.#/24")
    town.names = dict.fromkeys(NAMES, "127.0.1.1")
    town.found(*NAMES)
    assert hosts(town) == "10.1.0.1 10.1.0.2 10.1.0.3"


def test_a_single_node_gets_an_address_that_later_nodes_can_reach():
    town = create_town("10.1.0.#/24")
    town.found("n1")
    assert hosts(town) == "10.1.0.1"


def test_a_network_with_a_closed_port_gives_way_to_the_next():
    town = create_town("10.1.0.#/24", "10.2.0.#/24")
    town.closed["10.1.0.3"] = "ETIMEDOUT"
    town.found(*NAMES)
    assert hosts(town) == "10.2.0.1 10.2.0.2 10.2.0.3"


def test_addresses_that_come_late_are_waited_for():
    town = create_town("172.17.0.1/16", "10.1.0.#/24")
    whole = town.announced
    interfaces = town.home.interfaces
    town.announced = [replace(whole[1], addresses=("172.17.0.1",))]
    town.home.interfaces = interfaces[:1]
    town.found(*NAMES, patient=True)
    while town.now_ms < 40_000:
        town.wait()
    assert town.lines[-1] == "waiting for a network address on this machine"
    town.announced = whole
    town.home.interfaces = interfaces
    assert hosts(town) == "10.1.0.1 10.1.0.2 10.1.0.3"


@pytest.mark.parametrize("key", ["other", "key-n2"])
def test_two_machines_of_one_name_are_refused_even_if_one_is_a_copy(key: str):
    town = create_town("172.17.0.1/16", "10.1.0.#/24")
    town.announced.append(NodeDiscovered("n2", ("172.17.0.1", "10.1.0.5"), 5450, key))
    town.found(*NAMES)
    town.wait_out()
    assert "10.1.0.2 (key key-n2) and " in str(town.error) and "10.1.0.5" in str(town.error)
    assert town.as_it_was()
    town.found("n1", "n2=10.1.0.2", "n3")
    assert hosts(town) == "10.1.0.1 10.1.0.2 10.1.0.3"


def test_nodes_without_a_common_network_are_refused():
    town = create_town("10.#.0.1/24", "10.1#.0.1/24")
    town.found(*NAMES)
    town.wait_out()
    assert "no network in common: n1 has 10.1.0.1 10.11.0.1; n2 has" in str(town.error)


def test_a_misspelt_name_shows_the_nodes_that_wait():
    town = create_town("10.1.0.#/24")
    town.found("n1", "n2", "m3")
    town.wait()
    assert (
        town.lines[-1] == "still looking for m3; other nodes that are waiting to join a cluster: n3"
    )
    town.wait_out()
    assert str(town.error).startswith("m3 was not found") and town.now_ms < 25_000
