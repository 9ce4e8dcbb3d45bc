"""Decode the inputs of failover readiness that come from another node, the daemon or a file.

They may be of another release, so missing keys get defaults. Each function returns None if the
value is invalid. It never raises, because any resource agent can overwrite a report's attribute.
"""

from collections.abc import Mapping
from typing import Final

from pcsx.common.readiness_model import (
    ForecastReport,
    LossForecast,
    OwnFaults,
    ReadinessFacts,
    StartReport,
    TargetEvidence,
)
from pcsx.text.typed_json import decode

NO_FAULTS: Final = OwnFaults(links=[], narrow=[], lossy=[], witness=False, disk="")
NO_FORECAST: Final = LossForecast(
    down={},
    failing_starts={},
    successors={},
    takeovers=[],
    members={},
    dead_links=[],
    unknown_memory=[],
    idle={},
    idle_details={},
    failed_devices=[],
    stopped={},
    barred=[],
    retried=[],
    skips_faults=False,
)

type _Defaults = Mapping[str, object]
"""The values of the keys that an older release does not send."""
_START_REPORT: Final[_Defaults] = {
    "basis": "",
    "fault": "",
    "needs": {},
    "severities": {},
    "setups": {},
    "tested": {},
    "alerts": {},
}
_NODE: Final[_Defaults] = {"is_unfenceable": False, "doubts": [], "fencing": None}
_FACTS: Final[_Defaults] = {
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


def decode_start_report(value: object) -> StartReport | None:
    """Return the report in a member's attribute, or in its reply to `CheckReadiness`."""
    return _decode(StartReport, value, _START_REPORT)


def decode_forecast(value: object) -> ForecastReport | None:
    return _decode(ForecastReport, value, NO_FORECAST)


def decode_own_faults(value: object) -> OwnFaults | None:
    return _decode(OwnFaults, value, NO_FAULTS)


def decode_fence_evidence(value: object) -> dict[str, TargetEvidence] | None:
    """Return a member's evidence, by the node to be fenced."""
    return _decode(dict[str, TargetEvidence], value, {})


def decode_facts(value: object) -> ReadinessFacts | None:
    """Return the `reserve_facts` of a reply to `GetStatus`."""
    if not isinstance(value, dict):
        return None
    # `_decode` fills in only the top-level keys, so complete the nested records here.
    try:
        nodes = [{**_NODE, **node} for node in value["nodes"]]
        faults = {name: NO_FAULTS | own for name, own in value["faults"].items()}
        reports = {name: _START_REPORT | report for name, report in value["readiness"].items()}
        forecast = (NO_FORECAST | value["forecast"]) if value["forecast"] else value["forecast"]
    except AttributeError, KeyError, TypeError:  # a part is missing, or has the wrong type
        return None
    parts = {"nodes": nodes, "faults": faults, "readiness": reports, "forecast": forecast}
    return _decode(ReadinessFacts, value | parts, _FACTS)


def _decode[T](kind: type[T], value: object, defaults: _Defaults) -> T | None:
    try:
        return decode(kind, {**defaults, **value} if isinstance(value, dict) else value)
    except ValueError:
        return None
