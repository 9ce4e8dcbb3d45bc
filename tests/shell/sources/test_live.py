"""A wait for the cluster ends early where a resource fails again and again."""

from typing import Any

import pytest

from pcsx.cib.document import Cib
from pcsx.errors import Failed
from pcsx.protocol import Request
from pcsx.shell.sources.live import LiveSource

STATUS = """<cib><configuration/><status><node_state id="1" uname="n1"><transient_attributes id="1">
<instance_attributes id="s"><nvpair id="f" name="fail-count-web#monitor_1000" value="{}"/>
</instance_attributes></transient_attributes></node_state></status></cib>"""


class Restless(LiveSource):
    """A cluster that never rests; a resource fails once at each look."""

    failures = 4

    def call(self, request: Request, timeout_s: float | None = None) -> dict[str, Any]:
        return {"rested": False, "waits_for": "", "in_charge": True}

    def cib(self) -> Cib:
        self.failures += 1
        return Cib.from_bytes(STATUS.format(self.failures).encode())


def test_failures_end_a_wait():
    with pytest.raises(Failed, match="web failed 3 times while this command was waiting"):
        Restless(1).settle(3600)
