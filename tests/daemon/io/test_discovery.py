"""Lobbies find each other by mDNS, in a network of IPv6 alone too."""

from __future__ import annotations

import subprocess
import sys

import pytest

SCRIPT = """
import asyncio, subprocess, sys
from pcsx.daemon.effects import Announce
from pcsx.daemon.io.discovery import LobbyDiscovery

address = sys.argv[1]
for words in ("link set lo up", "link add eth7 type veth peer name eth8", "link set eth8 up",
              "link set eth7 up",
              f"address add {address} dev eth7", "route add default dev eth7",
              "-6 route add default dev eth7"):
    subprocess.run(["ip", *words.split()], check=":" not in words, capture_output=True)

async def main():
    await asyncio.sleep(2)  # until the kernel knows that nobody else has its addresses
    found = []
    one, two = LobbyDiscovery(5450, "", found.append), LobbyDiscovery(5451, "", found.append)
    await one.announce(Announce(True, "n1", "ab12"))
    async with asyncio.timeout(20):
        while not found:
            await two.discover(500)
    print(found[0].name, found[0].port, *found[0].addresses)
    await one.close()
    await two.close()

asyncio.run(main())
"""


@pytest.mark.parametrize("address", ["10.7.0.1/24", "2001:db8:7::1/64"])
def test_a_lobby_is_found(address: str) -> None:
    unshare = ("unshare", "--net", "--map-root-user")
    if subprocess.run((*unshare, "true"), capture_output=True, check=False).returncode:
        pytest.skip("no network namespaces here")
    said = subprocess.check_output((*unshare, sys.executable, "-c", SCRIPT, address), text=True)
    assert said.split() == ["n1", "5450", address.partition("/")[0]]
