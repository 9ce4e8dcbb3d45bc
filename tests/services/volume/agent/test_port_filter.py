"""The real kernel's filter, in a namespace whose loopback has both nodes' addresses."""

import json
import shutil
import subprocess
import sys

import pytest

pytestmark = pytest.mark.skipif(not shutil.which("ip"), reason="needs iproute2")

ADDRESSES = [("192.0.2.1", "192.0.2.2"), ("2001:db8::1", "2001:db8::2")]
PRELUDE = """
import json, socket, subprocess, sys
from pcsx.services.volume.agent.key_exchange import LinkEnds
from pcsx.services.volume.agent.port_filter import close_port, open_port

local, peer = sys.argv[1:]
family = socket.AF_INET6 if ":" in local else socket.AF_INET
ends = LinkEnds("shop", 7800, socket.inet_pton(family, local), socket.inet_pton(family, peer))

subprocess.run("ip link set lo up".split(), check=True)
for address in (local, peer):
    subprocess.run(f"ip address add {address} dev lo nodad".split(), check=True, stderr=-3)

def can_connect(host, port, source_port=0):
    with socket.create_server((host, port), family=family), socket.socket(family) as client:
        client.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        client.bind((local, source_port))
        client.settimeout(0.1)
        return client.connect_ex((host, port)) == 0

def report():
    ways = {"own": (local, 7800), "peer": (peer, 7800), "listen": (peer, 80, 7800)}
    ways["other"] = (peer, 7801)
    print(json.dumps([name for name, way in ways.items() if can_connect(*way)]))
"""
ALL_WAYS = ["own", "peer", "listen", "other"]


def run_as(user: int, addresses: tuple[str, str], code: str) -> list[list[str]]:
    """Return the ways in which *user* could connect, at each call of `report`."""
    unshare = ("unshare", "--net", f"--map-user={user}", "--keep-caps")
    if subprocess.run((*unshare, "true"), capture_output=True, check=False).returncode:
        pytest.skip("needs user namespaces")

    output = subprocess.check_output((*unshare, sys.executable, "-c", PRELUDE + code, *addresses))
    return [json.loads(line) for line in output.splitlines()]


@pytest.mark.parametrize("addresses", ADDRESSES)
def test_user_reaches_neither_end_until_the_port_is_opened(addresses):
    code = "close_port(ends); close_port(ends); report(); open_port('shop'); report()"
    assert run_as(1000, addresses, code) == [["other"], ALL_WAYS]


def test_root_is_not_affected():
    assert run_as(0, ADDRESSES[0], "close_port(ends); report()") == [ALL_WAYS]


def test_rules_follow_the_peer():
    code = "close_port(ends._replace(peer=b'')); report(); close_port(ends); report()"
    assert run_as(1000, ADDRESSES[0], code) == [["peer", "other"], ["other"]]


@pytest.mark.skipif(not shutil.which("nft"), reason="needs nftables")
@pytest.mark.parametrize("what", ["ruleset", "table pcsx-mirror-shop"])
def test_flushed_rules_come_back(what):
    flush = f"subprocess.run(['nft', 'flush {what}'], check=True)"
    code = f"close_port(ends); {flush}; report(); close_port(ends); report()"
    assert run_as(1000, ADDRESSES[0], code) == [ALL_WAYS, ["other"]]
