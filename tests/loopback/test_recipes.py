"""Real daemons: a recipe asks every node before it changes, and waits for its service."""

import os

import pytest

from tests.loopback.conftest import Daemons

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not os.path.isdir("/usr/lib/ocf/resource.d/heartbeat"), reason="no agents"),
]

ADDRESS = ("recipe", "run", "virtual-ip", "id=vip", "ip=192.0.2.9", "nic=nosuch0", "prefix=24")


def test_a_recipe_checks_its_nodes_and_fails_if_the_service_stays_down(cluster: Daemons):
    cluster.run("n1", "property", "set", "stonith-enabled=false")
    for options, place in ((["--plan"], "n1, n2 and n3"), (["nodes=n3,n2"], "n2 and n3")):
        refused = cluster.run("n1", *ADDRESS, *options)
        assert refused.returncode == 1
        assert f"on {place}, the interface nosuch0 does not exist" in refused.stderr
    assert "n7" in cluster.run("n1", *ADDRESS, "nodes=n1,n7").stderr
    assert "vip" not in cluster.run("n1", "status").stdout
    forced = cluster.run("n2", *ADDRESS, "--force", "--wait=60")
    assert forced.returncode == 1 and "Resource 'vip'" in forced.stderr, forced.stderr
    assert "vip" in cluster.run("n1", "status").stdout
