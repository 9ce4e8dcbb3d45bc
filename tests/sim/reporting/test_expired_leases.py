"""A lost node that only its watchdog can fence may have stayed up, so it is not called fenced."""

import json
import re
from dataclasses import replace

import pytest

from pcsx.daemon.alerts.alert_events import AlertEvents
from pcsx.daemon.fencing.lease_cases import LeaseCases
from pcsx.daemon.state.ledger import Fencing
from pcsx.protocol import FenceHistory
from pcsx.shell.web.incidents import incidents_in, incidents_json
from pcsx.shell.web.overview import overview_of
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.fencing.watchdog_support import WATCHDOG_MS, cut_off, place_of, watched
from tests.sim.reporting.event_history_support import (
    Outside,
    add_mail,
    answer,
    events,
    state,
)

FENCED = re.compile(
    r"(n\d is|was|must be|being|for n\d to be) fenced|last fenc|fencing (of|is)|fence n\d"
    r"|reboot|reset",
    re.IGNORECASE,
)
LOST = Fencing(1, 2, 1, "reboot", 60_000, lost=True, by="the cluster, from n1", began_s=0)


@pytest.fixture
def alert_kinds(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Return the kinds of the events that alert agents are called for."""
    kinds: list[str] = []
    send = AlertEvents.send

    def record(self, event, now):
        if event is not None:
            kinds.append(event.kind)
        return send(self, event, now)

    monkeypatch.setattr(AlertEvents, "send", record)
    return kinds


def lose_active_node(cluster: Cluster) -> tuple[int, int]:
    """Cut off the node that runs `vip`; return it and a survivor once the wait has begun."""
    lost = place_of(cluster, "vip")
    survivor = lost % 3 + 1
    cut_off(cluster, lost)
    cluster.until(lambda: bool(state(cluster, survivor).ledger.open_cases()), 30_000, 10)
    return lost, survivor


def reports(typed, cluster: Cluster, at: int, lost: int) -> dict[str, str]:
    """Return the output of the commands that tell what has happened to the node *lost*."""
    commands = (
        "status",
        "history --all",
        "stonith history",
        "why vip",
        "why --moved vip",
        f"why n{lost}",
        f"why --fenced n{lost}",
    )
    return {command: typed(cluster, at, command).out for command in commands}


def claims_of_fencing(outputs: dict[str, str]) -> dict[str, str]:
    return {command: text for command, text in outputs.items() if FENCED.search(text)}


def test_wait_for_a_lease_is_not_shown_as_a_fencing(typed):
    cluster = watched(stonith_watchdog_timeout="60s")
    lost, survivor = lose_active_node(cluster)

    outputs = reports(typed, cluster, survivor, lost)
    assert not claims_of_fencing(outputs)
    for command in ("status", "stonith history", "why vip", f"why --fenced n{lost}"):
        assert "lease" in outputs[command], command

    status = json.loads(typed(cluster, survivor, "status --json").out)["data"]
    assert "fenced" not in json.dumps(overview_of(status))


def test_expired_lease_is_not_reported_as_a_fencing(typed, alert_kinds, monkeypatch):
    outside = Outside(monkeypatch)
    cluster = watched(stonith_watchdog_timeout="-1")
    cluster.commit(1, add_mail)
    cluster.run(1000)
    lost, survivor = lose_active_node(cluster)
    cluster.until(lambda: cluster.active("vip") not in ([], [f"n{lost}"]), 60_000)
    cluster.until(lambda: bool(outside.messages), 60_000)

    expiry = f"the lease of n{lost} has expired, so its services have stopped"
    outputs = reports(typed, cluster, survivor, lost)
    assert not claims_of_fencing(outputs)
    assert expiry in outputs["history --all"] and expiry in outputs[f"why --fenced n{lost}"]
    assert "its lease has expired" in outputs["stonith history"]

    assert "node" in alert_kinds and "fencing" not in alert_kinds
    assert any(expiry in json.dumps(message) for message in outside.messages)
    assert not FENCED.search(json.dumps(outside.messages))

    assert f'pcsx_fencings{{node="n{lost}"}} 0' in typed(cluster, survivor, "metrics").out
    status = json.loads(typed(cluster, survivor, "status --json").out)["data"]
    (incident,) = incidents_json(incidents_in(events(cluster, survivor)), overview_of(status))
    assert expiry in [text for _, text in incident["steps"]]
    assert not FENCED.search(json.dumps(incident))

    # The lock manager takes this record as the proof that the node has stopped writing.
    (case,) = answer(cluster, survivor, FenceHistory())["history"]
    assert case["ok"] and case["is_lease_wait"] and not FENCED.search(case["reason"])


def test_node_that_returns_within_its_lease_leaves_no_fencing_record(typed, alert_kinds):
    cluster = watched(stonith_watchdog_timeout="60s")
    lost, survivor = lose_active_node(cluster)
    cluster.partition((1, 2, 3))
    ledger = state(cluster, survivor).ledger
    cluster.until(lambda: not ledger.open_cases(), 30_000)
    cluster.run(3000)
    assert {case.verdict for case in ledger.fencings.values()} == {"void"}

    recorded = events(cluster, survivor)
    assert not [event for event in recorded if "fenc" in event["kind"] + event["task"]]
    assert not answer(cluster, survivor, FenceHistory())["history"]
    assert "fencing" not in alert_kinds
    assert not claims_of_fencing(reports(typed, cluster, survivor, lost))


def test_only_a_lost_node_without_a_fence_device_is_waited_for():
    leases = LeaseCases(state(watched(stonith_watchdog_timeout="-1"), 1))
    expired = replace(LOST, verdict="done", device="watchdog")
    assert leases.is_lease_wait(LOST) and leases.is_lease_wait(expired)
    assert not leases.is_lease_wait(replace(LOST, lost=False))
    assert not leases.is_lease_wait(replace(expired, lost=False))
    assert not leases.is_lease_wait(replace(expired, device="a human"))
    assert not leases.is_lease_wait(replace(LOST, verdict="failed"))
    assert not leases.is_without_effect(replace(LOST, verdict="void", by="root"))

    properties = (("stonith-watchdog-timeout", "-1"),)
    with_device = Cluster(1, 3, properties=properties, watchdog_ms=WATCHDOG_MS, resources=RESOURCES)
    with_device.boot()
    with_device.until(with_device.at_rest, 40_000)
    assert not LeaseCases(state(with_device, 1)).is_lease_wait(LOST)
