"""A machine gets another address while its daemon runs, and is taken back under it."""

import pytest

from tests.live.cluster import Cluster
from tests.live.lab import NET, Lab, until

pytestmark = pytest.mark.live


@pytest.mark.parametrize("count", [2, 3])
def test_a_node_with_a_new_address_comes_back_and_the_log_has_it(count: int):
    with Lab(count) as lab:
        cluster = Cluster(lab)
        cluster.form()
        cluster.pcsx("property set stonith-enabled=false")
        first = lab["n1"]
        last = lab[f"n{count}"]
        refused = cluster.pcsx(f"cluster link update 0 {last.name}=192.0.2.77", first, check=False)
        assert "the address 192.0.2.77 is not assigned to any interface" in refused.err
        last.run(f"ip addr del {last.address}/24 dev eth0; ip addr add {NET}.33/24 dev eth0")

        def is_back() -> bool:
            links = cluster.pcsx("cluster link status", first, check=False).out
            return (
                f"{NET}.33:5450): last heartbeat" in links and len(cluster.online(first)) == count
            )

        until(is_back, 90, "the node that moved comes back")
        cluster.pcsx("cluster restart --wait=60", last)
        until(is_back, 30, "its next life knows the address")
