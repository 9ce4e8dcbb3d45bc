"""Decode the inputs of failover readiness that come from another node, the daemon or a file.

Each function returns None if the value is invalid. It never raises, because any resource agent can
overwrite a report's attribute.
"""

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


def decode_start_report(value: object) -> StartReport | None:
    """Return the report in a member's attribute, or in its reply to `CheckReadiness`."""
    return _decode(StartReport, value)


def decode_forecast(value: object) -> ForecastReport | None:
    return _decode(ForecastReport, value)


def decode_own_faults(value: object) -> OwnFaults | None:
    return _decode(OwnFaults, value)


def decode_fence_evidence(value: object) -> dict[str, TargetEvidence] | None:
    """Return a member's evidence, by the node to be fenced."""
    return _decode(dict[str, TargetEvidence], value)


def decode_facts(value: object) -> ReadinessFacts | None:
    """Return the `reserve_facts` of a reply to `GetStatus`."""
    return _decode(ReadinessFacts, value)


def _decode[T](kind: type[T], value: object) -> T | None:
    try:
        return decode(kind, value)
    except ValueError:
        return None
