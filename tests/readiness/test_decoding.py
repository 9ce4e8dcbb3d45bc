"""Reports and facts keep their form as JSON, and invalid ones count as missing."""

import json

import pytest

from pcsx.common.assessment import Assessment, Grade
from pcsx.readiness.decoding import (
    NO_FAULTS,
    NO_FORECAST,
    decode_facts,
    decode_fence_evidence,
    decode_forecast,
    decode_own_faults,
    decode_start_report,
)
from pcsx.readiness.findings import start_findings
from pcsx.readiness.redaction import without_details
from pcsx.readiness.reports import empty_report
from tests.readiness.verdict_support import EMPTY_FACTS, NODE

REPORT = empty_report() | {"validated": ["web"]}
FORECAST = NO_FORECAST | {"basis": "1", "fault": ""}
FACTS = EMPTY_FACTS | {
    "nodes": [NODE],
    "faults": {"a": NO_FAULTS | {"slow": False}},
    "readiness": {"a": REPORT},
    "checked": ["a"],
    "forecast": FORECAST,
}


def test_rows_keep_their_json_form():
    node = NODE | {"obstacle": ["why", "next"], "fencing": [3, "why", "next", 0], "doubts": []}
    facts = decode_facts(FACTS | {"nodes": [node], "extra_copies": [["web", "a"]]})
    assert facts["nodes"][0]["fencing"] == Assessment(Grade.EXCUSED, "why", "next")
    again = json.loads(json.dumps(facts))
    assert node.items() <= again["nodes"][0].items() and again["extra_copies"] == [["web", "a"]]


@pytest.mark.parametrize(
    ("decode", "value"),
    [
        (decode_start_report, {}),
        (decode_start_report, REPORT | {"tested": {"web": "yesterday"}}),
        (decode_forecast, FORECAST | {"dead_links": [["web"]]}),
        (decode_forecast, []),
        (decode_own_faults, NO_FAULTS | {"links": [[1, "a"]]}),
        (decode_fence_evidence, {"a": {"basis": ""}}),
        (decode_facts, None),
        (decode_facts, {}),
        (decode_facts, FACTS | {"nodes": ["a"]}),
        (decode_facts, FACTS | {"faults": []}),
    ],
)
def test_invalid_value_counts_as_missing(decode, value):
    assert decode(value) is None


def test_risk_that_a_recipe_has_reported_is_not_repeated():
    keys = {"risks": {"web": "any other wording"}, "needs": {"web": "it starts at boot"}}
    reports = {"a": decode_start_report(REPORT | keys)}
    assert not [*start_findings(reports, ["on a: it starts at boot"], is_new=True)]
    assert [*start_findings(reports, ["on a: something else"], is_new=True)]


def test_limited_user_sees_no_reason_and_no_unknown_key():
    unfenceable = {"is_unfenceable": True, "obstacle": ["secret", "secret"]}
    node = NODE | unfenceable | {"fencing": [5, "secret", "secret", 0]}
    report = REPORT | {"risks": {"web": "secret"}, "needs": {"web": "secret"}, "later": "secret"}
    parts = {"nodes": [node], "readiness": {"a": report}, "forecast": FORECAST | {"x": "secret"}}
    assert "secret" not in json.dumps(without_details(decode_facts(FACTS | parts), {"web"}))
