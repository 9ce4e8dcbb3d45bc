"""With real nginx: a configuration that is broken on the other nodes is in the status."""

import pytest

from tests.live.cluster import NGINX, SERVICE, Cluster
from tests.live.lab import Lab, until

pytestmark = pytest.mark.live

CONFIG = "/etc/pcsx/nginx.conf"


def reserve_is(cluster: Cluster, state: str) -> None:
    until(
        lambda: cluster.status()["reserve"]["state"] == state, 120, f"the reserve is {state}", 0.5
    )


def test_a_broken_configuration_on_the_other_nodes_is_in_the_status_after_a_check():
    with Lab(3) as lab:
        cluster = Cluster(lab)
        cluster.form()
        cluster.fencing()
        cluster.web()
        cluster.pcsx("cluster check", check=False)
        reserve_is(cluster, "whole")
        line = cluster.pcsx("status --check").out
        assert line.startswith("OK: 3 of 3 nodes online, tolerates 1 node failure")

        home = cluster.holder()
        others = [each for each in lab.machines if each is not home]
        names = " and ".join(each.name for each in others)
        for each in others:
            each.put(CONFIG, NGINX.replace("events", "evnts").encode())
        checked = cluster.pcsx("cluster check", check=False)
        assert checked.status == 1 and 'unknown directive "evnts"' in checked.err
        reserve_is(cluster, "lost")
        lines = {cluster.pcsx("status --check", each, check=False).out for each in lab.machines}
        (line,) = lines
        assert line.startswith(f"WARNING: www cannot start on {names}: ")
        assert 'unknown directive "evnts"' in line
        assert f"If {home.name} fails, web stays down: www cannot start" in line
        metrics = cluster.pcsx("metrics").out
        assert f'pcsx_node_may_fail{{node="{home.name}"}} 0' in metrics
        assert cluster.holder() is home and not others[0].run("pgrep nginx", check=False).out

        # Only the node with the address can listen on it, which is not a fault of the others.
        for each in lab.machines:
            each.put(CONFIG, NGINX.replace("listen 80", f"listen {SERVICE}:80").encode())
        assert cluster.pcsx("cluster check", check=False).status == 0
        reserve_is(cluster, "whole")
        status = cluster.status()
        assert not status["problems"]
        assert status["reserve"]["unknown"] == [
            f"www is unverified on {names}: the address {SERVICE} is assigned only where the "
            "service is running"
        ]
        cluster.pcsx(f"resource move web {others[0].name} --wait=60")
        assert cluster.holder() is others[0] and not cluster.status()["failures"]
