"""A standby with another disk is known to fail, also once the active node has been lost."""

from dataclasses import replace

import pytest

from pcsx.cib.document import Cib
from pcsx.common.readiness_model import DiskTraits
from pcsx.daemon import effects
from pcsx.protocol import CheckReadiness
from pcsx.readiness.redaction import without_details
from pcsx.readiness.reports import find_failing_starts
from pcsx.shell.agents.precheck import check_starts
from tests.sim.planning import POWER, WEB, Planning, texts


class Disks(Planning):
    """Each node has the disk in `uuids`; one without an entry describes nothing, like 0.4."""

    def __init__(self, **uuids: str) -> None:
        super().__init__(1, 3, resources=WEB + POWER)
        self.uuids = uuids
        self.rounds = 0
        self.switch.report({})
        self.boot()
        self.reserve()
        assert self.active("web") == ["n1"]

    def check_starts(self, machine, order: effects.CheckStarts):
        self.rounds += 1
        result = super().check_starts(machine, order)
        if uuid := self.uuids.get(machine.name):
            disks = {"/dev/sdb": DiskTraits(uuid, False, "")}
            is_running = "web" in order.activity.running
            result.report["used"] = {"web": {"is_running": is_running, "disks": disks, "files": {}}}
        return result

    def failing(self) -> list[str]:
        self.run(3000)
        return [node for _, node in find_failing_starts(self.facts(3)["readiness"])]


def test_standby_with_another_disk_will_fail_until_it_is_fixed(typed):
    cluster = Disks(n1="data", n2="other", n3="data")
    assert cluster.failing() == ["n2"]
    assert any("not the same disk as on n1" in text for text in texts(cluster.reserve()))
    limited = without_details(cluster.facts(3), ["web"])
    assert "web" in limited["readiness"]["n2"]["faults"] and "/dev/sdb" not in str(limited)
    with typed.connected(cluster, 1):
        cib = Cib.from_bytes(typed(cluster, 1, "cluster cib").out.encode())
        assert [*check_starts(cib, ["web"]).faults] == [("web", "n2")]
    cluster.uuids["n2"] = "data"
    cluster.check_readiness()
    assert cluster.failing() == []


def test_fault_outlives_the_active_node(typed):
    cluster = Disks(n1="data", n2="other", n3="data")
    assert typed(cluster, 3, "node standby n2 n3").status == 0
    cluster.power_off(1)
    cluster.until(lambda: "n1" not in cluster.facts(3)["readiness"], 30_000, 500)
    cluster.check_readiness()
    assert cluster.failing() == ["n2"]


@pytest.mark.slow
def test_node_becomes_the_reference_only_once_its_start_has_succeeded(typed):
    cluster = Disks(n1="data", n2="other", n3="data")
    cluster.faults = replace(cluster.faults, agent_ms=(8000, 8000))
    assert typed(cluster, 3, "node standby n1 n3 --force").status == 0
    cluster.until(lambda: cluster.machines[2].children, 30_000)
    cluster.check_readiness()
    assert cluster.failing() == ["n2"]
    cluster.run(20_000)
    assert (cluster.active("web"), cluster.failing()) == (["n2"], ["n1", "n3"])


def test_new_uuid_on_all_nodes_is_no_fault():
    cluster = Disks(n1="data", n2="data", n3="data")
    cluster.uuids = dict.fromkeys(cluster.uuids, "new")
    cluster.ask(1, CheckReadiness("n1"))
    assert cluster.failing() == []


def test_nodes_that_describe_nothing_are_not_compared_and_come_to_rest():
    cluster = Disks(n1="data")
    assert cluster.failing() == []
    rounds = cluster.rounds
    cluster.check_readiness()
    assert cluster.failing() == [] and cluster.rounds == rounds + 3


def test_move_to_another_disk_is_refused_and_a_failover_tries_it_last(typed):
    cluster = Disks(n1="data", n2="other", n3="data")
    assert typed(cluster, 3, "constraint location web prefers n1=100 n2=50").status == 0
    cluster.reserve()
    moved = typed(cluster, 3, "resource move web n2 --keep-constraint")
    assert moved.status == 1 and "not the same disk" in moved.err
    cluster.power_off(1)
    cluster.until(lambda: cluster.active("web") not in ([], ["n1"]), 60_000)
    assert cluster.active("web") == ["n3"]
