"""Which resources a node probes when it has to stop everything without the DC."""

from pcsx.cib.document import Cib
from pcsx.daemon.executor.unprobed import unprobed

TEXT = b"""<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0">
<configuration><crm_config/><nodes/><resources>
  <primitive id="web" class="ocf" provider="heartbeat" type="nginx"/>
  <group id="g"><primitive id="db" class="ocf" provider="heartbeat" type="pgsql"/></group>
  <primitive id="power" class="stonith" type="fence_ipmilan"/>
  <primitive id="far" class="ocf" provider="pacemaker" type="remote"/>
  <bundle id="b"><podman image="x"/>
    <primitive id="inside" class="ocf" provider="heartbeat" type="nginx"/>
  </bundle>
</resources><constraints/></configuration><status/></cib>"""


def test_only_what_may_run_on_the_node_itself_is_looked_for():
    found = [primitive.get("id") for primitive in unprobed(Cib.from_bytes(TEXT), {"web"})]
    assert found == ["db"]
