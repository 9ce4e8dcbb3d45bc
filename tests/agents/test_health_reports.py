"""An agent's health travels as a line and its fields, and a line alone is translated."""

import json
from unittest.mock import Mock

import pytest

from pcsx.common.health import AgentHealth, Condition, warning
from pcsx.daemon.state import replicas
from pcsx.status.agent_health import FIELDS_PREFIX, PREFIX, agent_health_of, fields_in, lines_in

STALLED = warning("reworded in a later release").having(Condition.REPLAY_STALLED)


def received(line: str, fields: str = "") -> AgentHealth:
    attributes = {f"{PREFIX}db": line, f"{FIELDS_PREFIX}db": fields}
    node = {"agent_health": lines_in(attributes), "health_fields": fields_in(attributes)}
    return agent_health_of(json.loads(json.dumps(node)))["db"]


@pytest.mark.parametrize(
    "health",
    [STALLED, AgentHealth("full", "critical"), AgentHealth("/mnt/excluded from failover is full")],
)
def test_fields_decide_whatever_the_line_says(health: AgentHealth):
    assert received(*health.attribute_values()) == health


def test_condition_survives_the_truncation_of_its_line():
    health = warning("slow\n" * 100).plus(STALLED)
    assert received(*health.attribute_values()).conditions == {Condition.REPLAY_STALLED}


def test_replica_state_is_merged_from_all_parts_and_survives_the_transfer():
    summary = AgentHealth("replica", replica={"serves": True, "is_current": True})
    health = summary.plus(STALLED.with_replica({"is_current": False, "position": [2, 70]}))
    expected = {"serves": True, "is_current": False, "position": [2, 70]}
    assert received(*health.attribute_values()).replica == expected


@pytest.mark.parametrize(("role", "expected"), [(None, {"db": {}}), ("Promoted", {})])
def test_half_of_a_report_changes_nothing_during_a_change_of_role(monkeypatch, role, expected):
    _, fields = AgentHealth("demoted", replica={"serves": True}).attribute_values()
    node = Mock(attributes={f"{PREFIX}db": "primary", f"{FIELDS_PREFIX}db": fields})
    monkeypatch.setattr(replicas, "steady_role", lambda *_: role)
    assert replicas.replicas_on(node) == expected


def test_fields_of_another_line_are_ignored():
    _, left_behind = STALLED.attribute_values()
    assert received("primary", left_behind) == AgentHealth("primary")


@pytest.mark.parametrize("fields", ["", "{", "[]", "[" * 5000, '{"severity": "fatal"}'])
def test_line_with_malformed_fields_is_translated(fields: str):
    assert received("warning: behind", fields) == warning("behind")


def test_keys_and_conditions_of_a_later_release_are_ignored():
    line, fields = STALLED.attribute_values()
    later = json.loads(fields) | {"position": 7, "conditions": ["new", "replay-stalled"]}
    assert received(line, json.dumps(later)) == STALLED


@pytest.mark.parametrize(
    ("line", "severity"),
    [
        ("warning: replica, timeline 2; WAL replay is stalled", "warning"),
        ("critical: it is not migrating", "critical"),
        ("migrating to n2", ""),
        ("note: a user's own agent", ""),
    ],
)
def test_line_without_fields_has_a_severity_but_no_conditions(line: str, severity: str):
    health = received(line)
    assert (health.line, health.severity, health.conditions) == (line, severity, frozenset())


def test_combined_health_has_the_worst_severity_and_all_conditions():
    health = AgentHealth("blocked", "critical").plus(warning(), STALLED, AgentHealth("note"))
    assert health.line == "critical: blocked; reworded in a later release; note"
    assert health.conditions == STALLED.conditions
