"""`cluster setup` chooses the cipher suite fips when a node is in FIPS mode."""

from dataclasses import replace

import pytest

from pcsx.daemon.ports.suite_report import decode_keys
from pcsx.ring.cipher_suites import CipherSuite
from pcsx.ring.transport.first_trust import public_of
from tests.daemon.joining.setup_network import SetupNetwork

DEFAULT, FIPS = CipherSuite


def network_with(**changes_by_name):
    network = SetupNetwork("n1", "n2", "n3")
    for name, changes in changes_by_name.items():
        own = network.machines[name].own
        own.me = replace(own.me, **changes)
    return network


@pytest.mark.parametrize("suites", [(FIPS,), (FIPS, DEFAULT)], ids=["library", "kernel"])
@pytest.mark.parametrize("name", ["n1", "n3"])
def test_one_node_in_fips_mode_decides_the_suite(name, suites):
    network = network_with(**{name: {"suites": suites}})
    network.found()
    config = network.machines["n2"].acceptor.adoption.config
    assert config.suites == (FIPS,)
    keys = [public_of(machine.own.me.identity, FIPS) for machine in network.machines.values()]
    assert [node.key for node in config.nodes] == keys


@pytest.mark.parametrize(("option", "suite"), [("", DEFAULT), ("fips", FIPS)])
def test_other_nodes_get_the_requested_suite(option, suite):
    network = network_with()
    network.found(cipher=option)
    assert network.machines["n2"].acceptor.adoption.config.suite is suite


@pytest.mark.parametrize(
    ("changes", "option", "message"),
    [
        ({"n1": {"suites": (FIPS,)}}, "default", "n1 is in FIPS mode"),
        ({"n2": {"suites": (FIPS,)}}, "default", "accepts only the cipher suite fips"),
        ({"n2": {"suites": (FIPS,)}, "n3": {"suites": (DEFAULT,)}}, "", "n3 cannot use"),
        ({}, "aes", "cipher suite"),
    ],
)
def test_setup_without_a_common_suite_stores_nothing(changes, option, message):
    network = network_with(**changes)
    network.found(cipher=option)
    assert message in str(network.error.to_json())
    assert not any(machine.stored for machine in network.machines.values())


def test_reported_key_that_is_not_on_the_curve_is_rejected():
    with pytest.raises(ValueError, match="invalid"):
        decode_keys({"fips": (1).to_bytes(32, "big").hex()})
