"""A start that failed because of a wrong parameter is retried once the parameter is corrected."""

from pcsx.agents.types import Exit
from tests.sim.machine import Machine
from tests.sim.remotes.world import RemoteCluster

WEB = """
<primitive id="web" class="ocf" provider="pcsx" type="dummy">
  <instance_attributes id="web-p"><nvpair id="web-mask" name="mask" value="24"/>
  </instance_attributes>
</primitive>
<primitive id="power" class="stonith" type="fence_pcsx_demo"/>
"""
NOT_CONFIGURED = 6


def test_service_starts_again_when_a_fatal_parameter_is_corrected(monkeypatch):
    run_agent = Machine.run_agent

    def refuse_wrong_mask(machine, invocation):
        if invocation.argv[-1] == "start" and ("OCF_RESKEY_mask", "244") in invocation.env:
            return Exit(code=NOT_CONFIGURED, took_ms=5)
        return run_agent(machine, invocation)

    monkeypatch.setattr(Machine, "run_agent", refuse_wrong_mask)
    cluster = RemoteCluster(1, 3, resources=WEB)
    cluster.boot()
    cluster.until(cluster.at_rest, 10_000)

    cluster.edit(lambda tree: tree.find(".//*[@id='web-mask']").set("value", "244"))
    cluster.run(3000)
    assert cluster.active("web") == []
    cluster.edit(lambda tree: tree.find(".//*[@id='web-mask']").set("value", "24"))
    cluster.until(lambda: cluster.active("web") != [], 5000)
