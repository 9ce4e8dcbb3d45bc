"""Renaming a node updates the fence devices, constraints and rules that refer to it."""

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.edit.nodes import with_node_renamed
from pcsx.cib.nodes.fence_delays import delay_base_ms
from pcsx.cib.nodes.fence_reach import static_names
from pcsx.cib.nodes.fencing import devices_of
from pcsx.daemon.fencing.device_params import plug_of

TEXT = """<cib><configuration><crm_config/><nodes><node id="1" uname="n1"/><node id="3" uname="n3"/>
</nodes><resources><primitive id="power" class="stonith" type="fence_ipmilan">
<instance_attributes id="p">{}</instance_attributes></primitive></resources><constraints>
<rsc_location id="l" rsc="power"><rule id="r" score="1"><expression id="e" attribute="#uname"
operation="eq" value="n3"/></rule></rsc_location></constraints></configuration></cib>"""


@pytest.mark.parametrize(
    ("given", "plug"),
    [
        ({"pcmk_host_list": "n3"}, "n3"),
        ({"pcmk_host_list": "n1, n3"}, "n3"),
        ({"pcmk_host_list": "n1 n3 n33", "pcmk_host_map": "n1:4"}, "n3"),
        ({"pcmk_host_map": "n1:4;n3:7", "pcmk_delay_base": "n1:1s;n3:5s"}, "7"),
    ],
)
def test_devices_and_rules_follow_a_node_to_its_new_name(given: dict[str, str], plug: str):
    pairs = (f'<nvpair id="{name}" name="{name}" value="{text}"/>' for name, text in given.items())
    old = Cib.from_bytes(TEXT.format("".join(pairs)).encode())
    new = with_node_renamed(old, "n3", "db")
    (before,) = devices_of(old).devices
    (after,) = devices_of(new).devices
    assert static_names(after) == static_names(before) - {"n3"} | {"db"}
    assert plug_of(after, "db") == plug
    assert plug_of(after, "n1") == plug_of(before, "n1")
    assert delay_base_ms(after, "db") == delay_base_ms(before, "n3")
    assert new.tree.find(".//expression").get("value") == "db"
