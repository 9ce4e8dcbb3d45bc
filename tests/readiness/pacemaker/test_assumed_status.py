"""The status that is simulated for a configuration without one."""

from datetime import UTC, datetime

import pytest

from pcsx.pe.model import Role
from pcsx.pe.read.working_set import working_set
from pcsx.readiness.pacemaker.assumed_status import assume_status
from tests.shell.pacemaker.cibs import DATABASE, NODES, NOON_S, device, location, stored

WALL = datetime.fromtimestamp(NOON_S, UTC)
RULE = (
    '<rsc_location id="connected" rsc="web"><rule id="r" score="-INFINITY">'
    '<expression id="e" attribute="{}" operation="{}"/></rule></rsc_location>'
)


@pytest.mark.parametrize(
    ("constraints", "is_running", "assumption"),
    [
        (RULE.format("pingd", "not_defined"), True, "connected"),
        ('<rsc_ticket id="t" rsc="web" ticket="site"/>', True, "tickets"),
        (RULE.format("#uname", "defined"), False, "online"),
        (location("web", "-INFINITY", *NODES), False, "online"),
    ],
)
def test_only_the_configuration_keeps_a_service_down(constraints, is_running, assumption):
    cib, assumptions = assume_status(stored(constraints=constraints), WALL)
    assert bool(working_set(cib, WALL).by_id["web"].active) is is_running
    assert assumption in assumptions[-1]


def test_replica_is_promoted():
    cib, _ = assume_status(stored(resources=device() + DATABASE, constraints=""), WALL)
    roles = [instance.role for instance in working_set(cib, WALL).by_base_id["db"]]
    assert roles.count(Role.PROMOTED) == 1
