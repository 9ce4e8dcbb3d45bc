"""Helpers that `test_verdict.py` shares with other tests."""

from pcsx.common.assessment import Assessment, Grade
from pcsx.readiness.decoding import decode_facts
from pcsx.readiness.forecast import forecast
from pcsx.readiness.reports import empty_report, find_failing_starts
from pcsx.readiness.verdict import assess_readiness
from tests.pe.small import NOON, cluster, primitive, started

TESTED_S = 1_700_000_000
PREFER_B = '<rsc_location id="b" rsc="web" node="b" score="1"/>'
STICKY = primitive("web", meta="resource-stickiness=100")
TESTED = {"tested": {"web": TESTED_S}}
NODE = {
    "name": "a",
    "remote": False,
    "obstacle": None,
    "fence_ways": [],
    "faulty_devices": [],
    "is_unfenceable": False,
    "doubts": [],
    "fencing": None,
}
EMPTY_FACTS = {
    "nodes": [],
    "faults": {},
    "readiness": {},
    "checked": [],
    "forecast": None,
    "health": {},
    "health_fields": {},
    "replicas": {},
    "failed_moves": {},
    "extra_copies": [],
    "needs_witness": False,
    "is_single_node": False,
    "has_services": True,
    "lacks_fence_device": False,
    "held": [],
    "reachability": {},
}


def verdict(b=None, c=None, resources=STICKY, health=None, facts=None, **more) -> dict:
    """Return the readiness of web on a, where *b* and *c* are the reports of its standbys."""
    sound = empty_report() | {"validated": ["web"]}
    reports = {"a": sound, "b": sound | (b or {}), "c": sound | (c or {})}
    more = {"histories": {"a": started("web")}, "constraints": PREFER_B} | more
    cib = cluster(resources, nodes="a b c", **more)
    fencing = Assessment(Grade.TESTED, tested_s=TESTED_S + 86_400)
    return assess_readiness(
        decode_facts(
            EMPTY_FACTS
            | {
                "nodes": [NODE | {"name": n, "fencing": fencing} for n in "abc"],
                "readiness": reports,
                "checked": [*reports],
                "forecast": forecast(cib, NOON, find_failing_starts(reports))
                | {"basis": "", "fault": ""},
                "health": health or {},
            }
            | (facts or {})
        )
    )
