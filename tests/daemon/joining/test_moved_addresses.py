"""A node with a new address is found there. A node can announce only its own address."""

import socket
import subprocess
import sys
from dataclasses import replace
from typing import Any

import pytest

from pcsx.agents.types import Exit
from pcsx.daemon.joining.moved_addresses import (
    addresses_as_json,
    addresses_from_json,
    has_socket_errors,
    moved,
    parse_probe_output,
    probe_command,
)
from pcsx.ring.config import Address
from tests.daemon.joining.key_recovery_support import THREE

N3 = THREE.nodes[2]


@pytest.mark.parametrize(
    ("message", "host", "new"),
    [
        ({"lost": [0], "link": 0, "address": ""}, "192.0.2.33", "192.0.2.33"),
        ({"lost": [0], "link": 0, "address": "192.0.2.44"}, "192.0.2.33", "192.0.2.44"),
        ({"lost": [0], "link": 0, "address": "192.0.2.3"}, "192.0.2.33", "192.0.2.33"),
        ({"lost": [0], "link": 0, "address": "0.0.0.0"}, "192.0.2.33", "192.0.2.33"),
        ({"lost": [0], "link": 0}, "192.0.2.3", ""),
        ({"lost": [0], "link": 0}, "fe80::3", ""),
        ({}, "192.0.2.33", ""),
        ({"lost": [1], "link": 0}, "192.0.2.33", ""),
        ({"lost": [7], "link": 7}, "192.0.2.33", ""),
        ({"lost": [0], "link": 0}, "192.0.2.1", ""),
        ({"lost": "0", "link": "0"}, "192.0.2.33", ""),
    ],
)
def test_a_new_address_is_that_of_the_settings_or_of_the_connection(
    message: dict[str, Any], host: str, new: str
):
    assert moved(THREE, N3, message, host) == ({3: (Address(new, 5450),)} if new else {})


@pytest.mark.parametrize(
    ("host", "new"), [("fe80::3", ""), ("fe80::33", "fe80::33%eth0"), ("fd00::3", "fd00::3")]
)
def test_a_link_local_address_keeps_its_zone(host: str, new: str):
    node = replace(N3, addresses=(Address("fe80::3%eth0", 5450),))
    config = replace(THREE, nodes=(*THREE.nodes[:2], node))
    found = moved(config, node, {"lost": [0], "link": 0}, host)
    assert found == ({3: (Address(new, 5450),)} if new else {})


def test_announced_addresses_read_back_and_invalid_ones_are_ignored():
    addresses = {node.id: node.addresses for node in THREE.nodes}
    assert addresses_from_json(addresses_as_json(addresses)) == addresses
    for nonsense in (None, 7, {"x": ["192.0.2.1 1"]}, {"1": ["host 5450"]}, {"1": ["192.0.2.1"]}):
        assert addresses_from_json(nonsense) == {}


def test_an_address_that_the_machine_lacks_and_a_silent_peer_are_reported():
    with socket.socket() as deaf:  # bound, and does not listen
        deaf.bind(("127.0.0.1", 0))
        peer = Address("127.0.0.1", deaf.getsockname()[1])
        trial = probe_command(sys.executable, ["127.0.0.1", "192.0.2.77"], [peer])
        ran = subprocess.run(trial.argv, env=dict(trial.env), capture_output=True, check=True)
    assert parse_probe_output(Exit(code=0, stdout=ran.stdout)) == (("192.0.2.77",), ("127.0.0.1",))


def test_only_a_heart_that_failed_to_bind_or_send_is_a_reason_to_look():
    assert has_socket_errors({"io": {"send.EINVAL": 3}}) and has_socket_errors(
        {"io": {"bind.0": 1}}
    )
    assert not has_socket_errors({}) and not has_socket_errors({"io": {"brain.dropped": 1}})
