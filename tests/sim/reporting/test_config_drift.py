"""The members compare configuration files with one key, and do not warn of outdated reports."""

from pcsx.common.readiness_model import SourceDigest
from pcsx.daemon import effects
from pcsx.protocol import CheckReadiness
from pcsx.readiness.redaction import without_details
from pcsx.readiness.reports import collect_remarks
from tests.sim.planning import POWER, WEB, Planning


class Files(Planning):
    """Each node has the version of /etc/web.conf in `versions`."""

    def __init__(self, **versions: str) -> None:
        super().__init__(1, 3, resources=WEB + POWER)
        self.versions = versions
        self.config_keys = {}
        self.rounds = 0
        self.switch.report({})
        self.boot()
        self.reserve()

    def check_starts(self, machine, order: effects.CheckStarts):
        self.rounds += 1
        self.config_keys[machine.name] = order.config_key
        result = super().check_starts(machine, order)
        sources = {"/etc/web.conf": SourceDigest(self.versions[machine.name], None)}
        is_running = "web" in order.activity.running
        result.report["configs"] = {
            "web": {"is_running": is_running, "basis": "", "ignored": [], "sources": sources}
        }
        return result


def warned_nodes(facts) -> list[tuple[str, ...]]:
    return [remark.nodes for remark in collect_remarks(facts["readiness"]) if remark.is_problem]


def test_difference_is_reported_and_the_rounds_come_to_rest():
    cluster = Files(n1="new", n2="old", n3="new")
    cluster.run(5000)
    rounds = cluster.rounds
    cluster.run(5000)

    assert cluster.rounds == rounds
    assert warned_nodes(cluster.facts(3)) == [("n2",)]
    (key,) = set(cluster.config_keys.values())
    assert len(key) == 32

    limited = without_details(cluster.facts(3), ["web"])
    assert warned_nodes(limited) == [("n2",)] and "web.conf" not in str(limited)


def test_edit_on_all_nodes_is_no_difference_once_one_node_has_noticed_it():
    cluster = Files(n1="old", n2="old", n3="old")
    cluster.run(5000)
    cluster.versions = dict.fromkeys(cluster.versions, "new")

    cluster.ask(2, CheckReadiness("n2"))
    cluster.run(3000)

    assert warned_nodes(cluster.facts(3)) == []
