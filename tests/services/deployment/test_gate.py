"""The real kernel holds back the clients on the application's own node, in a namespace."""

import json
import shutil
import subprocess
import sys

import pytest

SCRIPT = """
import json, socket, subprocess, sys
from pcsx.services.deployment.agent.gate import hold_back_local_users
from pcsx.system.nftables import delete_tables

subprocess.run("ip link set lo up; ip address add 192.0.2.9 dev lo", shell=True, check=True)

def can_connect(host, port):
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    with socket.create_server((host, port), family=family), socket.socket(family) as client:
        client.settimeout(0.1)
        return client.connect_ex((host, port)) == 0

def report():
    ways = [("127.0.0.1", 8080), ("::1", 8080), ("192.0.2.9", 443), ("127.0.0.1", 443)]
    print(json.dumps([can_connect(*way) for way in ways]))

hold_back_local_users("gate", ["in:192.0.2.9", "in:tcp/8080"], 1000)
report()
delete_tables("gate")
report()
"""


@pytest.mark.skipif(not shutil.which("ip"), reason="needs iproute2")
@pytest.mark.parametrize(("user", "passes"), [(33, False), (0, True), (1000, True)])
def test_proxy_waits_but_the_health_checks_pass(user, passes):
    unshare = ("unshare", "--net", f"--map-user={user}", "--keep-caps")
    if subprocess.run((*unshare, "true"), capture_output=True, check=False).returncode:
        pytest.skip("needs user namespaces")

    output = subprocess.check_output((*unshare, sys.executable, "-c", SCRIPT))
    closed, opened = map(json.loads, output.splitlines())
    assert (closed, opened) == ([passes, passes, passes, True], [True] * 4)
