"""Warn of an application whose stop operation times out before systemd kills it."""

from collections.abc import Iterator

from pcsx.agents.command_unit import STOP_TIMEOUT
from pcsx.cib.document import Cib
from pcsx.cib.edit.read import every_parameter
from pcsx.values import parse_duration_ms
lazy from pcsx.cib.resources.stop_time import stop_rules_of


def find_hazards(cib: Cib) -> Iterator[tuple[str, str]]:
    """Yield the id of each such resource, and the warning."""
    path = "configuration/resources//primitive[@provider='pcsx'][@type='app']"
    for app in cib.tree.iterfind(path):
        id = app.get("id", "")
        kill_after = every_parameter(cib, id).get("stop_timeout") or STOP_TIMEOUT
        if (parse_duration_ms(kill_after) or 0) >= dict(stop_rules_of(cib).limits)[id]:
            result = "a slow stop will cause the node to be fenced"
            yield id, f"the stop of {id} times out before stop_timeout={kill_after}, so {result}"
