"""A guest keeps running and monitored when its agent changes from VirtualDomain to ocf:pcsx:vm."""

from tests.sim.guests import Hosts, guest


def test_converted_guest_is_probed_and_not_restarted():
    hosts = Hosts(1, 3, guest("vm")).start("vm")
    before = hosts.active("vm")

    def convert(tree) -> None:
        tree.find(".//primitive[@id='vm']").attrib.update({"provider": "pcsx", "type": "vm"})

    hosts.edit(convert)
    hosts.rest()
    assert hosts.count("probe") == {"vm": 3}
    hosts.run(6000)
    assert hosts.count("monitor")["vm"] and hosts.active("vm") == before
    assert not hosts.count("start") and not hosts.count("stop")
