"""Read from a systemd unit's properties what its stop leaves running, and how long it can take."""

import re
from collections.abc import Iterator, Mapping
from math import ceil
from typing import Final

from pcsx.readiness.machine.needs import Unmet

DEFAULT_TIMEOUT_S: Final = 90
"""systemd's default for `TimeoutStartSec` and `TimeoutStopSec`."""
_MARGIN_S: Final = 30
"""The time that an operation has left once systemd gives up and sends SIGKILL."""
_SECONDS: Final = {
    "us": 1e-6,
    "ms": 1e-3,
    "s": 1,
    "min": 60,
    "h": 3600,
    "d": 86_400,
    "w": 604_800,
    "month": 2_629_800,
    "y": 31_557_600,
}

type Properties = Mapping[str, str]


def start_timeout_s(unit: Properties) -> int:
    """Return a timeout for the start operation that outlasts systemd's own."""
    return max(parse_seconds(unit.get("TimeoutStartUSec", "")), DEFAULT_TIMEOUT_S) + _MARGIN_S


def stop_timeout_s(unit: Properties) -> int:
    """Return a timeout for the stop operation that outlasts systemd's own."""
    # `TimeoutStopSec` applies anew to ExecStop, to the wait after SIGTERM, and to ExecStopPost.
    phases = 1 + sum(bool(unit.get(name)) for name in ("ExecStop", "ExecStopPost"))
    longest_s = phases * parse_seconds(unit.get("TimeoutStopUSec", ""))
    return max(longest_s, DEFAULT_TIMEOUT_S) + _MARGIN_S


def check_kill_mode(name: str, unit: Properties) -> Iterator[Unmet]:
    """Require that a stop ends all processes. Others would keep running after a move."""
    if (mode := unit.get("KillMode")) in ("process", "none"):
        text = f"{name} has KillMode={mode}, so its processes can survive a stop and run twice"
        yield Unmet(text, f"systemctl edit {name}  # set KillMode=mixed", is_risk=True)


def check_stop_is_limited(name: str, unit: Properties) -> Iterator[Unmet]:
    """Require that systemd eventually kills a program that ignores SIGTERM."""
    if unit.get("TimeoutStopUSec") == "infinity":
        text = f"{name} has no time limit for its stop, so a hung program would never be killed"
        yield Unmet(text, f"systemctl edit {name}  # set TimeoutStopSec=90", is_risk=True)


def check_stop_timeout(name: str, unit: Properties, operation_ms: int) -> Iterator[Unmet]:
    """Require that the stop operation outlasts a unit that asks for more than the default time."""
    unit_s = parse_seconds(unit.get("TimeoutStopUSec", ""))
    if unit_s > DEFAULT_TIMEOUT_S and 1000 * unit_s >= operation_ms:
        text = (
            f"{name} has TimeoutStopSec={unit_s}, but its stop operation fails after "
            f"{operation_ms // 1000} s. Lower that, or set op stop timeout={stop_timeout_s(unit)}s"
        )
        yield Unmet(text, is_risk=True)


def parse_seconds(text: str) -> int:
    """Return the seconds in a time span such as `2min 30s`; 0 if it is missing or infinite."""
    parts = re.findall(r"(\d+(?:\.\d+)?)([a-z]+)", text)
    return ceil(sum(float(number) * _SECONDS.get(suffix, 0) for number, suffix in parts))
