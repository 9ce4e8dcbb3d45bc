"""The story outlives any node, and each incident gives one message."""

from __future__ import annotations

import json
import re

import pytest
from lxml import etree

from pcsx.protocol import Fence, NextChange, NodeStop, QuorumUpdate
from pcsx.web.incidents import incidents_in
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
    made, dc = started(action="off")
    outside.failing.add((f"n{dc}", "stop"))
    del made.machines[dc].services["web"]
    made.until(lambda: made.active("web") not in ([], [f"n{dc}"]), 60_000)
    outside.failing.clear()
    made.power_on(dc)
    made.until(lambda: len(made.members()) == 3 and made.at_rest(), 60_000)
    made.run(8000)
    before = texts(made, 1)
    there = made.active("web")[0]
    failed = f"stop of web failed on n{dc}: the volume is busy, password=********"
    assert {f"web was found stopped on n{dc}", failed, f"move web: n{dc} -> {there}"} <= {*before}
    assert any(text.startswith(f"n{dc} was fenced") and text.endswith(failed) for text in before)
    assert f"n{dc} is lost: it was fenced" in before
    assert events(made, 1) == events(made, 2) == events(made, 3)
    (message,) = outside.messages
    assert failed in lines(message, "What failed") and "hush" not in json.dumps(message)
    assert f"n{dc} was fenced" in lines(message, "What was done")
    for id in (1, 2, 3):
        made.power_off(id)
    made.run(1000)
    for id in (1, 2, 3):
        made.power_on(id)
    made.until(lambda: len(made.members()) == 3 and made.at_rest(), 90_000)
    made.run(2000)
    after = events(made, dc)
    assert [event["text"] for event in after[: len(before)]] == before
    assert [event["kind"] for event in after].count("gap") == 1


def test_an_outage_counts_from_the_silence_and_gives_one_message(outside: Outside):
    made, home = started()
    made.partition((home,), tuple({1, 2, 3} - {home}))
    took_ms = made.until(lambda: bool({*made.active("web")} - {f"n{home}"}), 60_000, 10)
    made.until(lambda: bool(outside.messages), 30_000)
    other = home % 3 + 1
    (move,) = [event for event in events(made, other) if event["task"] == "move"]
    assert abs(move["away_ms"] - took_ms) < 500 and took_ms > 2500
    made.run(12_000)
    (message,) = outside.messages
    assert message["title"].startswith(f"sim: n{home} is lost; web was back up after")
    assert f"n{home} is offline" in lines(message, "What remains to be done")
    assert [
        text for text in texts(made, other) if "is lost:" in text and "reserve" not in text
    ] == [f"n{home} is lost: it stopped sending heartbeats (a crash, a hang or a network failure)"]


def test_the_next_leader_delivers_what_a_lost_one_could_not(outside: Outside):
    made, home = started(on_dc=False, action="off")  # a reboot would race with the alert
    leader = state(made, 1).leader
    outside.is_mail_down = True
    del made.machines[home].services["web"]
    made.until(lambda: bool(state(made, home).ledger.incidents.outbox), 20_000)
    made.run(4500)
    (fault,) = [each for each in problems_on(made, home) if "Alert" in each["text"]]
    assert re.match(r"Alert ops is failing on [n\d, ]+: mx: Connection refused\.", fault["text"])
    assert f"pcsx alert test ops node=n{leader}" in fault["next"]
    made.power_off(leader)
    outside.is_mail_down = False
    made.until(lambda: len(outside.messages) == 2, 90_000)
    made.run(3000)
    assert [message["title"].partition(";")[0] for message in outside.messages] == [
        f"sim: web was found stopped on n{home}",
        f"sim: n{leader} is lost",
    ]
    assert f"n{leader}" not in outside.senders and not state(made, home).ledger.incidents.outbox


def test_a_flapping_resource_is_counted_and_floods_neither_log_nor_mail(outside: Outside):
    made, home = started()
    index = state(made, home).ledger.index
    for _ in range(40):
        made.machines[home].services.pop("web", None)
        made.run(1500)
    failures = [event for event in events(made, home % 3 + 1) if event["kind"] == "failure"]
    assert len(failures) == 3 and sum(event["times"] for event in failures) >= 30
    assert state(made, home).ledger.index - index <= 12
    assert len(outside.messages) <= 2


@pytest.mark.parametrize(("sender", "deaf"), [(2, 3), (2, 1), (1, 2)])
def test_a_node_that_is_left_out_is_not_called_crashed(outside: Outside, sender: int, deaf: int):
    made, _ = started(action="off")
    made.network.deaf.add((sender, deaf))
    made.until(lambda: len(made.members()) == 2, 60_000)
    made.run(2000)
    inside = [machine.id for machine in made.members()]
    (out,) = {1, 2, 3} - {*inside}
    cut = f"n{deaf} is not receiving heartbeats from n{sender}"
    reason = f"it is running, but has been excluded from the membership: {cut}"
    assert {f"n{out} is lost: {reason}", f"n{out} was fenced with power: {reason}"} <= {
        *texts(made, inside[0])
    }
    made.power_on(out)
    made.run(8000)
    for id in inside:
        (advice,) = [
            each["text"] for each in problems_on(made, id) if each["text"].startswith("Node")
        ]
        assert advice.startswith(f"Node n{out} is running, but is excluded from the cluster: ")
        assert f"n{deaf} is not receiving heartbeats from n{sender}" in advice
    own = (
        "This node is excluded from the cluster: "
        f"n{out} is not receiving heartbeats from n{sender + deaf - out}."
    )
    assert own in [each["text"] for each in problems_on(made, out)]
    made.network.heal()
    made.until(made.at_rest, 60_000)
    made.run(1500)
    assert not any("left out" in each["text"] for id in (1, 2, 3) for each in problems_on(made, id))


def test_a_node_that_is_left_out_does_not_push_out_a_member_when_the_leader_changes():
    made, _ = started()
    made.partition((1,), (2, 3))
    made.until(lambda: state(made, 2).leader in (2, 3), 30_000)
    made.partition()
    made.until(lambda: len(made.members()) == 3 and made.at_rest(), 60_000)
    leader = state(made, 2).leader
    term = state(made, 2).term
    made.network.deaf.add((1, leader))
    made.run(15_000)
    fencings = len(made.judge.fencings)
    while state(made, leader).term == term:  # a pause below *down* may cost the lease
        assert made.now_ms < 120_000
        made.pause(leader, 2850)
        made.run(10_250)
        assert len(made.judge.fencings) == fencings and state(made, leader).members == (2, 3)


def test_a_node_without_quorum_reports_that_and_confirms_nothing(outside: Outside):
    made, home = started()
    others = sorted({1, 2, 3} - {home})
    assert answer(made, home, NextChange(fresh=True))["fresh"]
    for id in others:
        made.power_off(id)
    made.run(state(made, home).config.timers.down_ms)
    assert answer(made, home, NextChange(fresh=True)) is None
    made.run(25_000)
    (message,) = outside.messages
    assert message["severity"] == "critical" and "had no quorum" in message["title"]
    assert f"stop web on n{home}" in lines(message, "What was done")
    for id in others:
        made.power_on(id)
    made.until(lambda: len(made.members()) == 3 and made.at_rest(), 90_000)
    made.run(3000)
    assert any(text.startswith(f"n{home} had no quorum") for text in texts(made, others[0]))
    assert events(made, 1) == events(made, 2) == events(made, 3)


def test_commands_are_recorded_with_their_author(outside: Outside):
    made, home = started()
    other = home % 3 + 1
    for _ in range(2):  # the second changes nothing
        assert answer(made, other, QuorumUpdate((("profile", "vm"),)))
    assert answer(made, home, Fence(f"n{other}"))
    made.run(2000)
    found = [(event["who"], event["text"]) for event in events(made, home)]
    assert found.count((f"root@n{other}", "quorum update profile=vm")) == 1
    assert any(text.endswith("requested it") and "was fenced" in text for _, text in found)


def test_a_lost_reserve_gives_a_message_unless_it_is_part_of_an_incident(outside: Outside):
    made, home = started(action="off", kind=Planning)
    made.until(lambda: "failover is ready" in texts(made, home), 30_000, 1000)
    other = home % 3 + 1
    made.power_off(other)
    made.until(lambda: bool(outside.messages), 40_000)
    made.power_on(other)
    made.until(lambda: texts(made, home).count("failover is ready") == 2, 60_000, 1000)
    (message,) = outside.messages
    assert "failover is not ready: no redundancy left" in lines(message, "What failed")
    made.ask(other, NodeStop())
    made.until(lambda: len(outside.messages) == 2, 40_000)
    assert outside.messages[1]["title"] == "sim: failover is not ready"


def test_an_orderly_stop_is_no_failure(outside: Outside):
    # A DC can leave before the others have the report of its last stop.
    made, home = started(on_dc=False)
    made.ask(home, NodeStop())
    other = home % 3 + 1
    made.run(8000)
    found = texts(made, other)
    assert f"n{home} has left the cluster" in found, found
    assert f"move web: n{home} -> {made.active('web')[0]}" in found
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
