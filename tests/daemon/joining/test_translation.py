"""Setup on networks with several cards, and with NAT."""

import pytest

from tests.daemon.joining.setup_network import SetupNetwork

PUBLIC = ("n1=203.0.113.1", "n2=203.0.113.2", "n3=203.0.113.3")
PRIVATE = ["192.0.2.1", "192.0.2.2", "192.0.2.3"]


def create_network() -> SetupNetwork:
    return SetupNetwork("n1", "n2", "n3")


def behind_nat(*names: str) -> SetupNetwork:
    network = create_network()
    for name in names:
        network.machines[name].public = f"203.0.113.{name[1]}"
    return network


def hosts_of(network: SetupNetwork) -> list[str]:
    network.stand()
    return [node.addresses[0].host for node in network.founded.config.nodes]


@pytest.mark.parametrize("resolved", ["", "203.0.113.1"])
def test_founder_takes_the_address_from_which_it_reaches_its_peers(resolved):
    network = create_network()
    network.home.interfaces = ("203.0.113.1/32", "192.0.2.1/32")
    network.names = {"n1": resolved}
    network.found("n1", "n2=192.0.2.2", "n3=192.0.2.3")
    assert hosts_of(network) == PRIVATE


@pytest.mark.parametrize("own", ["n1", PUBLIC[0]])
def test_translated_nodes_use_their_own_addresses_if_those_are_routed(own):
    network = behind_nat("n1", "n2", "n3")
    network.found(own, *PUBLIC[1:])
    assert hosts_of(network) == PRIVATE


def test_nodes_that_only_nat_connects_are_refused_at_once():
    network = behind_nat("n1", "n2", "n3")
    network.closed |= dict.fromkeys(PRIVATE, "ETIMEDOUT")
    network.found(*PUBLIC)
    assert [finding.subject for finding in network.error.findings] == ["n1", "n2", "n3"]
    assert "has the address 192.0.2.2, but other nodes see it as 203.0.113.2" in str(network.error)
    assert network.as_it_was()


def test_founder_that_names_its_public_address_is_refused_at_once():
    network = behind_nat("n1")
    network.found(PUBLIC[0], "n2=192.0.2.2", "n3=192.0.2.3")
    assert "n1 is behind NAT" in str(network.error)


def test_node_with_the_private_address_of_the_founder_is_refused():
    network = behind_nat("n1", "n2")
    network.machines["n2"].address = "192.0.2.1"
    network.found(*PUBLIC[:2])
    assert "n2 is behind NAT" in str(network.error)


def test_masqueraded_founder_gives_up_early_and_names_the_cause():
    network = behind_nat("n1")
    network.found("n1", "n2=192.0.2.2", "n3=192.0.2.3")
    while network.error is None:
        network.wait()
    assert "n1 is behind NAT" in str(network.error) and network.now_ms < 20_000
    assert network.as_it_was()
