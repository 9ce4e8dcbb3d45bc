"""The event history survives the loss of any node, and each incident sends one alert."""

import json
import re

import pytest
from lxml import etree

from pcsx.protocol import Fence, NextChange, NodeStop, QuorumUpdate
from pcsx.shell.web.incidents import incidents_in
from tests.sim.outages import problems_on
from tests.sim.planning import Planning
from tests.sim.reporting.event_history_support import (
    Outside,
    answer,
    events,
    lines,
    started,
    state,
    texts,
)


@pytest.fixture
def outside(monkeypatch: pytest.MonkeyPatch) -> Outside:
    return Outside(monkeypatch)


def test_a_fenced_dc_leaves_its_failure_and_the_reason_to_all_nodes_for_good(outside: Outside):
    cluster, dc = started(action="off")
    outside.failing.add((f"n{dc}", "stop"))
    del cluster.machines[dc].services["web"]
    cluster.until(lambda: cluster.active("web") not in ([], [f"n{dc}"]), 60_000)
    outside.failing.clear()
    cluster.power_on(dc)
    cluster.until(lambda: len(cluster.members()) == 3 and cluster.at_rest(), 60_000)
    cluster.run(8000)
    before = texts(cluster, 1)
    there = cluster.active("web")[0]
    failed = f"stop of web failed on n{dc}: the volume is busy, password=********"
    assert {f"web was found stopped on n{dc}", failed, f"move web: n{dc} -> {there}"} <= {*before}
    assert any(text.startswith(f"n{dc} was fenced") and text.endswith(failed) for text in before)
    assert f"n{dc} is lost: it was fenced" in before
    assert events(cluster, 1) == events(cluster, 2) == events(cluster, 3)
    (message,) = outside.messages
    assert failed in lines(message, "What failed") and "hush" not in json.dumps(message)
    assert f"n{dc} was fenced" in lines(message, "What was done")
    for id in (1, 2, 3):
        cluster.power_off(id)
    cluster.run(1000)
    for id in (1, 2, 3):
        cluster.power_on(id)
    cluster.until(lambda: len(cluster.members()) == 3 and cluster.at_rest(), 90_000)
    cluster.run(2000)
    after = events(cluster, dc)
    assert [event["text"] for event in after[: len(before)]] == before
    assert [event["kind"] for event in after].count("gap") == 1


def test_an_outage_counts_from_the_silence_and_gives_one_message(outside: Outside):
    cluster, home = started()
    cluster.partition((home,), tuple({1, 2, 3} - {home}))
    took_ms = cluster.until(lambda: bool({*cluster.active("web")} - {f"n{home}"}), 60_000, 10)
    cluster.until(lambda: bool(outside.messages), 30_000)
    other = home % 3 + 1
    (move,) = [event for event in events(cluster, other) if event["task"] == "move"]
    assert abs(move["away_ms"] - took_ms) < 500 and took_ms > 2500
    cluster.run(12_000)
    (message,) = outside.messages
    assert message["title"].startswith(f"sim: n{home} is lost; web was back up after")
    assert f"n{home} is offline" in lines(message, "What remains to be done")
    assert [
        text for text in texts(cluster, other) if "is lost:" in text and "reserve" not in text
    ] == [f"n{home} is lost: it stopped sending heartbeats (a crash, a hang or a network failure)"]


def test_the_next_leader_delivers_what_a_lost_one_could_not(outside: Outside):
    cluster, home = started(on_dc=False, action="off")  # a reboot would race with the alert
    leader = state(cluster, 1).leader
    outside.is_mail_down = True
    del cluster.machines[home].services["web"]
    cluster.until(lambda: bool(state(cluster, home).ledger.incidents.outbox), 20_000)
    cluster.run(4500)
    (fault,) = [each for each in problems_on(cluster, home) if "Alert" in each["text"]]
    assert re.match(r"Alert ops is failing on [n\d, ]+: mx: Connection refused\.", fault["text"])
    assert f"pcsx alert test ops node=n{leader}" in fault["next"]
    cluster.power_off(leader)
    outside.is_mail_down = False
    cluster.until(lambda: len(outside.messages) == 2, 90_000)
    cluster.run(3000)
    assert [message["title"].partition(";")[0] for message in outside.messages] == [
        f"sim: web was found stopped on n{home}",
        f"sim: n{leader} is lost",
    ]
    assert f"n{leader}" not in outside.senders and not state(cluster, home).ledger.incidents.outbox


def test_a_flapping_resource_is_counted_and_floods_neither_log_nor_mail(outside: Outside):
    cluster, home = started()
    index = state(cluster, home).ledger.index
    for _ in range(40):
        cluster.machines[home].services.pop("web", None)
        cluster.run(1500)
    failures = [event for event in events(cluster, home % 3 + 1) if event["kind"] == "failure"]
    assert len(failures) == 3 and sum(event["times"] for event in failures) >= 30
    assert state(cluster, home).ledger.index - index <= 12
    assert len(outside.messages) <= 2


@pytest.mark.parametrize(("sender", "deaf"), [(2, 3), (2, 1), (1, 2)])
def test_a_node_that_is_left_out_is_not_called_crashed(outside: Outside, sender: int, deaf: int):
    cluster, _ = started(action="off")
    cluster.network.deaf.add((sender, deaf))
    cluster.until(lambda: len(cluster.members()) == 2, 60_000)
    cluster.run(2000)
    inside = [machine.id for machine in cluster.members()]
    (out,) = {1, 2, 3} - {*inside}
    cut = f"n{deaf} is not receiving heartbeats from n{sender}"
    reason = f"it is running, but has been excluded from the membership: {cut}"
    assert {f"n{out} is lost: {reason}", f"n{out} was fenced with power: {reason}"} <= {
        *texts(cluster, inside[0])
    }
    cluster.power_on(out)
    cluster.run(8000)
    for id in inside:
        (advice,) = [
            each["text"] for each in problems_on(cluster, id) if each["text"].startswith("Node")
        ]
        assert advice.startswith(f"Node n{out} is running, but is excluded from the cluster: ")
        assert f"n{deaf} is not receiving heartbeats from n{sender}" in advice
    own = (
        "This node is excluded from the cluster: "
        f"n{out} is not receiving heartbeats from n{sender + deaf - out}."
    )
    assert own in [each["text"] for each in problems_on(cluster, out)]
    cluster.network.heal()
    cluster.until(cluster.at_rest, 60_000)
    cluster.run(1500)
    assert not any(
        "left out" in each["text"] for id in (1, 2, 3) for each in problems_on(cluster, id)
    )


def test_a_node_that_is_left_out_does_not_push_out_a_member_when_the_leader_changes():
    cluster, _ = started()
    cluster.partition((1,), (2, 3))
    cluster.until(lambda: state(cluster, 2).leader in (2, 3), 30_000)
    cluster.partition()
    cluster.until(lambda: len(cluster.members()) == 3 and cluster.at_rest(), 60_000)
    leader = state(cluster, 2).leader
    term = state(cluster, 2).term
    cluster.network.deaf.add((1, leader))
    cluster.run(15_000)
    fencings = len(cluster.judge.fencings)
    while state(cluster, leader).term == term:  # a pause below *down* may cost the lease
        assert cluster.now_ms < 120_000
        cluster.pause(leader, 2850)
        cluster.run(10_250)
        assert len(cluster.judge.fencings) == fencings and state(cluster, leader).members == (2, 3)


def test_a_node_without_quorum_reports_that_and_confirms_nothing(outside: Outside):
    cluster, home = started()
    others = sorted({1, 2, 3} - {home})
    assert answer(cluster, home, NextChange(fresh=True))["fresh"]
    for id in others:
        cluster.power_off(id)
    cluster.run(state(cluster, home).config.timers.down_ms)
    assert answer(cluster, home, NextChange(fresh=True)) is None
    cluster.run(25_000)
    (message,) = outside.messages
    assert message["severity"] == "critical" and "had no quorum" in message["title"]
    assert f"stop web on n{home}" in lines(message, "What was done")
    for id in others:
        cluster.power_on(id)
    cluster.until(lambda: len(cluster.members()) == 3 and cluster.at_rest(), 90_000)
    cluster.run(3000)
    assert any(text.startswith(f"n{home} had no quorum") for text in texts(cluster, others[0]))
    assert events(cluster, 1) == events(cluster, 2) == events(cluster, 3)


def test_commands_are_recorded_with_their_author(outside: Outside):
    cluster, home = started()
    other = home % 3 + 1
    for _ in range(2):  # the second changes nothing
        assert answer(cluster, other, QuorumUpdate((("profile", "vm"),)))
    assert answer(cluster, home, Fence(f"n{other}"))
    cluster.run(2000)
    found = [(event["who"], event["text"]) for event in events(cluster, home)]
    assert found.count((f"root@n{other}", "quorum update profile=vm")) == 1
    assert any(text.endswith("requested it") and "was fenced" in text for _, text in found)


def test_a_lost_reserve_gives_a_message_unless_it_is_part_of_an_incident(outside: Outside):
    cluster, home = started(action="off", kind=Planning)
    cluster.until(lambda: "failover is ready" in texts(cluster, home), 30_000, 1000)
    other = home % 3 + 1
    cluster.power_off(other)
    cluster.until(lambda: bool(outside.messages), 40_000)
    cluster.power_on(other)
    cluster.until(lambda: texts(cluster, home).count("failover is ready") == 2, 60_000, 1000)
    (message,) = outside.messages
    assert "failover is not ready: no redundancy left" in lines(message, "What failed")
    cluster.ask(other, NodeStop())
    cluster.until(lambda: len(outside.messages) == 2, 40_000)
    assert outside.messages[1]["title"] == "sim: failover is not ready"


def test_an_orderly_stop_is_no_failure(outside: Outside):
    # A DC can leave before the others have the report of its last stop.
    cluster, home = started(on_dc=False)
    cluster.ask(home, NodeStop())
    other = home % 3 + 1
    cluster.run(8000)
    found = texts(cluster, other)
    assert f"n{home} has left the cluster" in found, found
    assert f"move web: n{home} -> {cluster.active('web')[0]}" in found
    assert not any(f"n{home} is lost" in text or text.startswith("stop web") for text in found)


@pytest.mark.sample(3)
@pytest.mark.parametrize(
    ("up_ms", "check", "count"), [(3500, "", 1), (9000, "", 2), (9000, "tcp://a:1", 1)]
)
def test_outage_ends_only_when_the_service_works(outside: Outside, up_ms, check, count):
    cluster, home = started()
    if check:
        pair = etree.Element("nvpair", id="c", name="pcsx-check-1", value=check)
        cluster.commit(home, lambda root: root.find(".//*[@id='a']").append(pair))
    for _ in range(2):
        del cluster.machines[home].services["web"]
        cluster.until(lambda: bool(cluster.active("web")), 5000)
        cluster.run(up_ms)
    incidents = incidents_in(events(cluster, home))
    (outage,) = incidents[0].interruptions
    assert len(incidents) == count and (outage.back_ms - outage.began_ms > up_ms) == (count == 1)
    assert bool(outside.messages) == (count == 2)
