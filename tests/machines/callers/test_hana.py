"""The calls of SAP HANA's agents and hooks, by our imitation of them. No HANA runs."""

from pathlib import Path

import pytest

from tests.machines.callers.support import put
from tests.machines.cluster import Cluster
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S

pytestmark = pytest.mark.live

ADMINISTRATOR = """
id ha1adm || useradd ha1adm
echo 'ha1adm ALL=(ALL) NOPASSWD: /usr/sbin/crm_attribute -n hana_ha1_*' >/etc/sudoers.d/hana
"""
"""HANA calls its hooks as this user, whose rule names the tool by its path."""


@pytest.mark.parametrize("generation", ["classic", "angi"])
def test_the_secondary_takes_over_once_the_hook_has_reported_it_in_sync(
    cluster: Cluster, generation: str
):
    def hook(words: str) -> str:
        return cluster.run(f"su ha1adm -c 'sudo /usr/sbin/crm_attribute -n hana_ha1_{words}'")

    def report_replication(state: str, score: str) -> None:
        hook(f"site_srHook_site-n2 -v {state} -t crm_config -s SAPHanaSR")
        ask = "crm_attribute -N n2 -n master-hana -l reboot -Gq -d none"
        until(lambda: cluster.run(ask).strip() == score, PATIENCE_S, f"the score is {score}", 1)

    agent = Path(__file__).with_name("hana.sh").read_text()
    put(cluster, "/usr/lib/ocf/resource.d/imitation/hana", agent)
    cluster.machines.everywhere(ADMINISTRATOR)
    cluster.run(
        f"pcsx resource create hana ocf:imitation:hana generation={generation} "
        "op monitor interval=10s role=Promoted op monitor interval=9s role=Unpromoted "
        "promotable clone-max=2 --disabled && pcsx constraint location hana-clone avoids n3 && "
        f"pcsx resource enable hana-clone --wait={PATIENCE_S}"
    )
    assert cluster.place("hana", "Promoted") == "n1"

    hook("gsh -v 2.2 -l reboot")
    hook("glob_mts -v true -t crm_config -s SAPHanaSR")
    assert hook("glob_mts -G").split()[-1] == "value=true"
    for state, score in (("SOK", "100"), ("SFAIL", "-INFINITY"), ("SOK", "100")):
        report_replication(state, score)
    assert 'id="SAPHanaSR"' in cluster.run("/usr/sbin/cibadmin -Q")
    if generation == "angi":
        assert "Online: [ n1 ]" in cluster.run("cat /run/hana.peer", "n2")
        assert "is running on: n1 Promoted" in cluster.run("cat /run/hana.places", "n2")
        until(lambda: cluster.run("cat /run/hana.peer-score", "n2") == "150\n", 60, "the score")

    # The hook that guards a takeover reads a mark of the cluster.
    ask = "/usr/sbin/crm_attribute -n hana_ha1_sra -G -t reboot -q"
    assert cluster.machines.run("n2", ask, check=False).status == 105
    assert cluster.run(f"crm_attribute -N n2 -v T -n hana_ha1_sra -l reboot; {ask}", "n2") == "T\n"

    # The hook that sees a dying index server has its own node fenced.
    terminate = "/usr/sbin/crm_attribute -t status -n terminate -v true -N $(/usr/sbin/crm_node -n)"
    cluster.machines.run("n1", terminate, check=False, timeout_s=30)
    until(lambda: cluster.place("hana", "Promoted") == "n2", PATIENCE_S, "the secondary took over")
    assert cluster.fenced() == ["n1"]
    assert "fail-count" not in cluster.run("cibadmin -Q", "n2")
