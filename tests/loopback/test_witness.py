"""Two real daemons and a real witness: the survivor goes on, by the witness's vote."""

import json
import socket
import time

import pytest

from tests.loopback.conftest import Daemons
from tests.loopback.witness_support import Stand, stand, until_answers

__all__ = ["stand"]  # fixtures

pytestmark = pytest.mark.gate


def test_of_two_nodes_the_survivor_goes_on_with_the_witness(daemons: Daemons, stand: Stand):
    daemons.start("n1", "n2")
    ran = daemons.run("n1", "cluster", "setup", "web", *daemons.words("n1", "n2"))
    assert ran.returncode == 0, ran.stderr
    for _ in range(100):
        token = stand.run("token")
        if token.returncode == 0:
            break
        time.sleep(0.1)
    ran = daemons.run("n2", "quorum", "witness", "add", token.stdout.strip())
    assert ran.returncode == 0, ran.stderr + daemons.logs()
    again = daemons.run("n2", "quorum", "witness", "add", token.stdout.strip())
    assert again.returncode == 1 and "has a witness" in again.stderr
    for name in ("n1", "n2"):
        until_answers(daemons, name)
    assert daemons.json("n1", "quorum", "status")["two_node"] is False
    shown = json.loads(stand.run("status", "--json").stdout)["clusters"]
    assert [(each["cluster"], each["nodes"]) for each in shown] == [("web", ["n1", "n2"])]
    assert stand.run("can-restart").returncode == 0

    daemons["n1"].kill()
    daemons.until_online("n2", 1)
    # A silent connection, such as a power cut leaves, does not stand in for the lost node.
    with socket.create_connection((stand.address, 5451)):
        refused = stand.run("can-restart")
    assert refused.returncode == 1 and "cluster web could lose quorum" in refused.stderr
    assert "is responding" in daemons.run("n2", "quorum", "status").stdout
    ran = daemons.run("n2", "node", "attribute", "n2", "alone=yes")
    assert ran.returncode == 0, ran.stderr

    # With the witness gone too, the lone one has nothing to act by; with its state, it has again.
    stand.end()
    for _ in range(200):
        if not daemons.json("n2", "quorum", "status")["quorate"]:
            break
        time.sleep(0.1)
    assert not daemons.json("n2", "quorum", "status")["quorate"]
    stand.start()
    daemons.until_online("n2", 1)
    daemons.start("n1")
    daemons.until_online("n1", 2)
    assert "alone" in daemons.run("n1", "cluster", "cib").stdout
    ran = daemons.run("n1", "quorum", "witness", "remove")
    assert ran.returncode == 0, ran.stderr
    assert daemons.json("n2", "quorum", "status")["two_node"] is True
