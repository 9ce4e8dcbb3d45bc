"""`requires=nothing` for programs and storage that keep data."""

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.resources.duplicable import read_declarations
from pcsx.services.stock.hazards import find_hazards

APP = 'class="ocf" provider="pcsx" type="app"'


def declared(agent: str, command: str = "", data: str = "") -> Cib:
    text = f"""<cib><configuration><resources><group id="g"><meta_attributes id="m">
      <nvpair id="r" name="requires" value="nothing"/>
      <nvpair id="d" name="pcsx-data" value="{data}"/></meta_attributes>
      <primitive id="p" {agent}><instance_attributes id="i">
        <nvpair id="c" name="command" value="{command}"/></instance_attributes></primitive>
    </group></resources><constraints/></configuration></cib>"""
    return Cib.from_bytes(text.encode())


@pytest.mark.parametrize(
    ("cib", "is_warned"),
    [
        (declared('class="systemd" type="mosquitto.service"'), True),
        (declared(APP, "/usr/bin/redis-server --port 1"), True),
        (declared(APP, "/usr/bin/redis-server", data="none"), False),
        (declared('class="systemd" type="prometheus-node-exporter"'), False),
        (declared('class="systemd" type="haproxy"'), False),
    ],
)
def test_known_program_with_data_is_warned_about(cib, is_warned):
    assert [id for id, _ in find_hazards(cib)] == (["p"] if is_warned else [])


def test_ceph_block_device_is_never_duplicable():
    assert read_declarations(declared('class="ocf" provider="ceph" type="rbd"')).stateful == {"p"}
