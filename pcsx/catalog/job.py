"""The description of a scheduled job: a command or the service of a systemd timer."""

from collections.abc import Mapping
from typing import Final

from pcsx.catalog.model import LeaseScope, Provides, ServiceAgent, ServiceDescription

_TIMER_PROPERTIES: Final = "LoadState,Unit,TimersCalendar,TimersMonotonic,RandomizedDelayUSec"
TIMER_QUERY: Final = ("systemctl", "show", f"--property={_TIMER_PROPERTIES}", "{}")


def _find_timer(params: Mapping[str, str]) -> tuple[str, ...]:
    timer = params.get("timer", "")
    return (timer,) if timer.endswith(".timer") else ()


_JOB: Final = ServiceAgent(
    "ocf:pcsx:job",
    keeps_data=True,  # a second copy would overlap the first
    port=None,
    provides=Provides.NOTHING,
    is_found_by_id=True,
    lease_scope=LeaseScope.PROCESSES,
    script_parameters=("command",),
    program="runner/__main__.py",
    is_killable=True,
    is_scheduled=True,
    find_packaged_units=_find_timer,
)

SERVICE: Final = ServiceDescription(
    agents=(_JOB,),
    command_summary="Show the runs of scheduled jobs, or run one now.",
    queries=(
        ("calendar", ("systemd-analyze", "calendar", "{}")),
        ("timer", TIMER_QUERY),
        ("job-result", ("systemctl", "show", "--property=ActiveState,Result", "{}")),
    ),
)
JOB_AGENT: Final = _JOB.key
