"""Nodes find each other by mDNS: without a route, with a late address, with IPv6 alone."""

import shutil
import subprocess
import sys

import pytest

SCRIPT = """
import asyncio, subprocess, sys
from pcsx.daemon.effects import Announce
from pcsx.daemon.io.discovery import MdnsDiscovery

def ip(words):
    subprocess.run(["ip", *words.split()], check=True)

for words in ("link set lo up", "link add eth7 type veth peer name eth8", "link set eth8 up",
              "link set eth7 up", "link add off type veth", "address add 10.9.0.1/24 dev off"):
    ip(words)

async def main():
    found = []
    daemons = [MdnsDiscovery(port, "", found.append) for port in (5450, 5451, 5452)]
    tasks = [asyncio.create_task(each.announce(Announce(True, "n1", "ab12")))
             for each in daemons[:2]]
    await asyncio.sleep(0.2)
    ip(f"address add {sys.argv[1]} dev eth7")
    async with asyncio.timeout(60):
        while len(found) < 2:
            found.clear()
            await daemons[2].discover(2000)
    for node in sorted(found, key=lambda node: node.port):
        print(node.name, node.port, *node.addresses)
    for each in daemons:
        await each.close()
    await asyncio.gather(*tasks)

asyncio.run(main())
"""


@pytest.mark.skipif(not shutil.which("ip"), reason="needs iproute2")
@pytest.mark.sample(2)
@pytest.mark.parametrize("address", ["10.7.0.1/24", "2001:db8:7::1/64"])
def test_nodes_of_one_name_are_found_once_each(address: str) -> None:
    unshare = ("unshare", "--net", "--map-root-user")
    if subprocess.run((*unshare, "true"), capture_output=True, check=False).returncode:
        pytest.skip("no network namespaces here")
    output = subprocess.check_output((*unshare, sys.executable, "-c", SCRIPT, address), text=True)
    host = address.partition("/")[0]
    assert output.splitlines() == [f"n1 5450 {host}", f"n1 5451 {host}"]
