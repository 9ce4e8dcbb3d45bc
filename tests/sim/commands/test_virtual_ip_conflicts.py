"""A link or a witness cannot get the address of a virtual IP."""

from pcsx.protocol import LinkChange, Tool, WitnessAdd
from pcsx.ring.transport.first_trust import Token
from tests.sim.cluster import Cluster

VIP = """<primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2">
<instance_attributes id="p"><nvpair id="ip" name="ip" value="10.77.0.9"/></instance_attributes>
</primitive>"""


def test_address_of_a_virtual_ip_is_refused():
    cluster = Cluster(1, 2)
    cluster.boot()
    cluster.until(cluster.at_rest, 60_000)
    cluster.ask(1, Tool("cibadmin", ("--create", "--scope", "resources", "--xml-text", VIP)))
    cluster.run(2000)
    token = Token("0" * 32, bytes(16), bytes(16), ("10.77.0.9 5451",))
    for request in (
        LinkChange("update", 0, (("n2", "10.77.0.9"),)),
        LinkChange("add", -1, (("n1", "10.77.0.8"), ("n2", "10.77.0.9"))),
        WitnessAdd(token.to_text()),
    ):
        call = cluster.ask(1, request)
        cluster.run(1000)
        assert "cannot be both the virtual IP vip" in call.replies[-1]["error"]["message"]
