"""Setup takes the right machine for each name, on machines as their installers leave them."""

from dataclasses import replace

import pytest

from pcsx.daemon.events import NodeDiscovered
from tests.daemon.joining.setup_network import SetupNetwork

NAMES = ("n1", "n2", "n3")


def create_network(*patterns: str) -> SetupNetwork:
    """Return three machines with addresses by *patterns*, where `#` is the machine's number."""
    network = SetupNetwork(*NAMES)
    for name, machine in network.machines.items():
        machine.interfaces = tuple(each.replace("#", name[1]) for each in patterns)
    network.names = {"n1": "127.0.1.1"}
    network.announce(*NAMES)
    return network


def hosts(network: SetupNetwork) -> str:
    """Finish the setup; return the nodes' addresses."""
    while not network.home.in_ring:
        assert network.error is None
        network.wait()
    network.stand()
    return " ".join(node.addresses[0].host for node in network.founded.config.nodes)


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
    network = create_network(*patterns)
    network.found(*NAMES)
    assert hosts(network) == " ".join(chosen.replace("#", number) for number in "123")
    assert f"n1 is {chosen.replace('#', '1')} (this machine)" in network.lines
    assert f"n3 is {chosen.replace('#', '3')} (by mDNS)" in network.lines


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
    network = create_network("10.1.0.#/24", "10.2.0.#/24")
    network.names |= names
    network.found(*words)
    assert hosts(network) == "10.2.0.1 10.2.0.2 10.2.0.3"


def test_nodes_behind_routers_are_taken_by_their_host_names():
    network = create_network("10.#.0.1/24")
    network.names |= {"n2": "10.2.0.1", "n3": "10.3.0.1"}
    network.found(*NAMES)
    assert hosts(network) == "10.1.0.1 10.2.0.1 10.3.0.1"
    assert (
        network.now_ms == 1000 and "n2 is 10.2.0.1 (resolved from its host name)" in network.lines
    )


def test_loopback_lines_of_a_copied_hosts_file_do_not_count():
    network = create_network("10.1.0.#/24")
    network.names = dict.fromkeys(NAMES, "127.0.1.1")
    network.found(*NAMES)
    assert hosts(network) == "10.1.0.1 10.1.0.2 10.1.0.3"


def test_a_single_node_gets_an_address_that_later_nodes_can_reach():
    network = create_network("10.1.0.#/24")
    network.found("n1")
    assert hosts(network) == "10.1.0.1"


def test_a_network_with_a_closed_port_gives_way_to_the_next():
    network = create_network("10.1.0.#/24", "10.2.0.#/24")
    network.closed["10.1.0.3"] = "ETIMEDOUT"
    network.found(*NAMES)
    assert hosts(network) == "10.2.0.1 10.2.0.2 10.2.0.3"


def test_addresses_that_come_late_are_waited_for():
    network = create_network("172.17.0.1/16", "10.1.0.#/24")
    whole = network.announced
    interfaces = network.home.interfaces
    network.announced = [replace(whole[1], addresses=("172.17.0.1",))]
    network.home.interfaces = interfaces[:1]
    network.found(*NAMES, patient=True)
    while network.now_ms < 40_000:
        network.wait()
    assert network.lines[-1] == "waiting for a network address on this machine"
    network.announced = whole
    network.home.interfaces = interfaces
    assert hosts(network) == "10.1.0.1 10.1.0.2 10.1.0.3"


@pytest.mark.parametrize("key", ["other", "key-n2"])
def test_two_machines_of_one_name_are_refused_even_if_one_is_a_copy(key: str):
    network = create_network("172.17.0.1/16", "10.1.0.#/24")
    network.announced.append(NodeDiscovered("n2", ("172.17.0.1", "10.1.0.5"), 5450, key))
    network.found(*NAMES)
    network.wait_out()
    assert "10.1.0.2 (key key-n2) and " in str(network.error) and "10.1.0.5" in str(network.error)
    assert network.as_it_was()
    network.found("n1", "n2=10.1.0.2", "n3")
    assert hosts(network) == "10.1.0.1 10.1.0.2 10.1.0.3"


def test_nodes_without_a_common_network_are_refused():
    network = create_network("10.#.0.1/24", "10.1#.0.1/24")
    network.found(*NAMES)
    network.wait_out()
    assert "no network in common: n1 has 10.1.0.1 10.11.0.1; n2 has" in str(network.error)


def test_a_misspelt_name_shows_the_nodes_that_wait():
    network = create_network("10.1.0.#/24")
    network.found("n1", "n2", "m3")
    network.wait()
    assert (
        network.lines[-1]
        == "still looking for m3; other nodes that are waiting to join a cluster: n3"
    )
    network.wait_out()
    assert str(network.error).startswith("m3 was not found") and network.now_ms < 25_000
