"""Helpers that `test_fence_grades.py` shares with other tests."""

import json

from pcsx.common.readiness_model import TargetEvidence
from pcsx.readiness.decoding import decode_fence_evidence
from pcsx.readiness.fence_readiness import FenceDeviceFacts, FencingFacts

BMC = FenceDeviceFacts(True, (), "", False, False, True, ())


def evidence(bmc: str = "", pdu: str = "", *, reason: str = "", **fields) -> TargetEvidence:
    """Return a member's report with the last results of two devices, as another member reads it."""
    devices = {id: [result, 0, reason] for id, result in (("bmc", bmc), ("pdu", pdu)) if result}
    report = {"basis": "b2", "since_s": 500, "is_changed": False, "moved_s": 0, "passed_s": 0}
    text = json.dumps({"n2": report | {"devices": devices} | fields})
    return decode_fence_evidence(json.loads(text))["n2"]


def fencing(n1: TargetEvidence | None = None, bmc=BMC, **fields) -> FencingFacts:
    """Return the facts about n2, which n1 would fence with the device `bmc`."""
    reports = {"n1": n1} if n1 else {}
    devices = {"bmc": bmc, "pdu": BMC}
    facts = FencingFacts("n2", ["n1"], [("bmc",)], devices, False, False, False, reports, "b2", [])
    return facts._replace(**fields)
