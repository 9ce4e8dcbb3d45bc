"""`cluster setup` chooses the cipher suite fips when a node is in FIPS mode."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pcsx.daemon.ports.suite_report import decode_keys
from pcsx.ring.cipher_suites import CipherSuite
from pcsx.ring.transport.first_trust import public_of
from tests.daemon.joining.setup_network import Town

DEFAULT, FIPS = CipherSuite


def town_with(**changes_by_name):
    town = Town("n1", "n2", "n3")
    for name, changes in changes_by_name.items():
        own = town.houses[name].own
        own.me = replace(own.me, **changes)
    return town


@pytest.mark.parametrize("suites", [(FIPS,), (FIPS, DEFAULT)], ids=["library", "kernel"])
@pytest.mark.parametrize("name", ["n1", "n3"])
def test_one_node_in_fips_mode_decides_the_suite(name, suites):
    town = town_with(**{name: {"suites": suites}})
    town.found()
    config = town.houses["n2"].acceptor.adoption.config
    assert config.suites == (FIPS,)
    keys = [public_of(house.own.me.identity, FIPS) for house in town.houses.values()]
    assert [node.key for node in config.nodes] == keys


@pytest.mark.parametrize(("option", "suite"), [("", DEFAULT), ("fips", FIPS)])
def test_other_nodes_get_the_requested_suite(option, suite):
    town = town_with()
    town.found(cipher=option)
    assert town.houses["n2"].acceptor.adoption.config.suite is suite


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
    town = town_with(**changes)
    town.found(cipher=option)
    assert message in str(town.error.to_json())
    assert not any(house.stored for house in town.houses.values())


def test_reported_key_that_is_not_on_the_curve_is_rejected():
    with pytest.raises(ValueError, match="invalid"):
        decode_keys({"fips": (1).to_bytes(32, "big").hex()})
