"""Every node gives the same answer to "can a node fail?", and names each silent fault."""

import pytest

from pcsx.daemon import events
from pcsx.daemon.requests.tools import facts_of
from pcsx.daemon.state.readiness_reports import FORECAST, OWN_FAULTS, READINESS, encoded
from pcsx.protocol import CheckReadiness, Cleanup, FailResource
from pcsx.readiness.redaction import without_details
from pcsx.readiness.verdict import assess_readiness
from tests.sim.cluster import set_property
from tests.sim.planning import POWER, WEB, started, texts


@pytest.mark.parametrize("count", [2, 3])
def test_a_sound_cluster_has_a_whole_reserve_and_no_warning(count: int):
    cluster = started(count)
    assert cluster.reserve()["text"] == "failover unverified" and not cluster.reserve()["problems"]
    cluster.test_fencing()
    reserve = cluster.reserve()
    assert (reserve["state"], reserve["text"]) == ("whole", "tolerates 1 node failure (checked)")
    assert [row["answer"] for row in reserve["services"][0]["standbys"]] == ["checked"] * (
        count - 1
    )
    assert [node["survives"] for node in reserve["nodes"]] == [True] * count
    assert not reserve["problems"] and not reserve["unknown"]


@pytest.mark.parametrize(
    ("count", "properties", "why"),
    [
        (1, {}, "no other node"),
        (2, {"stonith-enabled": "false"}, "only after you confirm"),
        (3, {"stonith-enabled": "false", "unfenced-takeover": "never"}, "only after you confirm"),
        (3, {"maintenance-mode": "true"}, "maintenance"),
    ],
)
def test_a_known_lack_loses_the_reserve_without_a_second_warning(count, properties, why):
    reserve = started(count, properties=tuple(properties.items())).reserve()
    assert reserve["text"] == "no redundancy left" and not reserve["problems"]
    assert all(why in node["why"] for node in reserve["nodes"])


def test_the_reserve_is_unknown_from_a_change_to_its_forecast():
    cluster = started()
    cluster.reserve()
    cluster.commit(1, lambda tree: set_property(tree, "turn", "1"))
    cluster.run(100)
    assert assess_readiness(cluster.facts(2))["state"] == "unknown"
    assert cluster.reserve()["state"] == "whole"


def test_no_forecast_outlives_a_failure_or_its_cleanup():
    cluster = started()
    cluster.reserve()
    for request in (FailResource("web", *cluster.active("web")), Cleanup("web")):
        cluster.ask(1, request)
        cluster.run(100)
        assert assess_readiness(cluster.facts(2))["state"] == "unknown"
        assert cluster.reserve()["state"] == "whole"


def test_a_service_that_cannot_start_elsewhere_loses_the_reserve_until_it_is_repaired():
    cluster = started()
    cluster.reserve()
    (home,) = cluster.active("web")
    others = [each for each in cluster.machines.values() if each.name != home]
    cluster.broken, names = " ".join(m.name for m in others), " and ".join(m.name for m in others)
    calls = [cluster.ask(1, CheckReadiness(each.name)) for each in others]
    reserve = cluster.reserve()
    assert all(call.ok["faults"] for call in calls) and reserve["text"] == f"{home} must not fail"
    assert texts(reserve) == [
        f"If {home} fails, web stays down: web cannot start on {names}.",
        f"web cannot start on {names}: bad syntax.",
    ]
    hidden = assess_readiness(without_details(cluster.facts(1), set()))
    assert hidden["state"] == "lost" and not {"web", "syntax"} & {*str(hidden).split()}
    cluster.broken = ""
    cluster.run(60_000)
    assert cluster.reserve()["state"] == "whole"


def test_a_disk_that_hangs_or_is_full_has_no_vote():
    cluster = started()
    cluster.reserve()
    sick = cluster.machines[1].node.member.cluster_state.dc % 3 + 1
    line = " or ".join(f"n{id}" for id in (1, 2, 3) if id != sick)
    line = f"If {line} fails, quorum is lost: n{sick} cannot vote."
    cluster.look((sick, events.DiskChecked("full")))
    full, lost = texts(cluster.reserve())
    assert f"state disk of n{sick} is full" in full and lost == line
    cluster.look((sick, events.DiskChecked("")))
    assert cluster.reserve()["state"] == "whole"
    cluster.hang_disk(sick, 60_000)
    cluster.commit(sick % 3 + 1, lambda tree: set_property(tree, "turn", "1"))
    cluster.run(10_000)
    assert texts(assess_readiness(cluster.facts(sick % 3 + 1))) == [line]


def test_tools_do_not_show_the_reports():
    cluster = started()
    cluster.reserve()
    nodes = facts_of(cluster.machines[1].node.member).nodes
    assert not {"#forecast", "#readiness"} & {name for node in nodes for name in node.attributes}


def test_a_report_of_another_form_counts_as_missing():
    cluster = started()
    cluster.reserve()
    for text in ("[", "{}", '{"basis": 1, "links": [[[], 1]], "down": []}'):
        for node in cluster.machines[1].node.member.cluster_state.node_table.nodes.values():
            node.attributes.update(dict.fromkeys((FORECAST, READINESS, OWN_FAULTS), text))
        assert assess_readiness(cluster.facts(1))["state"] == "unknown"


def test_a_dead_link_is_named_once_until_it_works_again():
    cluster = started(links=2)
    cluster.reserve()
    cluster.look()
    assert not cluster.reserve()["problems"]
    cluster.network.unplugged.add((3, 1))
    cluster.run(4000)
    cluster.look()
    (text,) = texts(cluster.reserve())
    assert text.startswith("Link 1 from n3 to n1 and n2 is down")
    assert any("link 1 to n3 is down" in line for line in cluster.trace)
    cluster.network.heal()
    cluster.look()
    assert not cluster.reserve()["problems"]


def test_a_link_that_begins_to_lose_large_packets_is_named():
    cluster = started(links=2)
    cluster.run(12_000)
    cluster.look()
    cluster.network.narrow.add(frozenset((1, 2)))
    cluster.run(36_000)
    cluster.look()
    assert (
        "Link 0 from n1 to n2 is dropping large packets"
        in texts(assess_readiness(cluster.facts(3)))[0]
    )


def test_empty_cluster_gives_the_next_step_and_no_warning():
    reserve = started(resources="").reserve()
    assert reserve["text"] == "no fence device yet" and not reserve["problems"]
    assert "stonith create" in reserve["advice"][0]["next"]
    assert "recipe" in started(2, POWER).reserve()["advice"][0]["next"]


def test_essential_witness_is_a_warning():
    cluster = started(2, WEB + POWER)
    cluster.reserve()
    cluster.add_witness()
    assert not cluster.reserve()["problems"]
    cluster.power_on = lambda _id: None
    cluster.power_off(2)
    cluster.run(10_000)
    assert texts(cluster.reserve())[0].startswith(
        "The cluster depends on the witness's vote, so it will lose quorum if the witness fails"
    )


def test_lossy_path_puts_the_loss_of_the_third_node_in_doubt():
    cluster = started()
    cluster.reserve()
    state = cluster.machines[1].node.member.cluster_state
    faults = {"links": [], "narrow": [], "lossy": [["n2", 0]], "witness": False, "disk": ""}
    state.node_table.nodes[1].attributes[OWN_FAULTS] = encoded(faults)
    reserve = assess_readiness(cluster.facts(1))
    assert [node["survives"] for node in reserve["nodes"]] == [True, True, None]
    assert (reserve["state"], reserve["text"]) == ("lost", "failover unverified")
