"""A known fault lasts until its resource is redefined, or its node reports something else."""

import pytest

from pcsx.cib.state.status import WILL_FAIL
from pcsx.pe.simulation.injections import InjectedEvents
from pcsx.pe.simulation.whatif import inject_events
from pcsx.readiness.known_faults import update_known_faults
from pcsx.readiness.reports import empty_report
from pcsx.shell.preview.change import plan
from tests.pe.small import NOON, cluster, group, pairs, primitive, started

CIB = cluster(primitive("web"))
PASSED = empty_report() | {"validated": ["web"], "files": {"web": {"config=/etc/web": "1"}}}
FAILED = empty_report() | {"faults": {"web": "bad syntax"}}
INVALID = empty_report() | {"invalid": {"web": "no such interface"}}
NO_FILE = PASSED | {"files": {"web": {"config=/etc/web": ""}}}
ON_B = {("web", "b")}


@pytest.mark.parametrize("report", [FAILED, INVALID, NO_FILE])
def test_a_fault_lasts_until_its_own_node_passes(report):
    known = update_known_faults({}, CIB, {"a": PASSED, "b": report})
    for reports in ({}, {"b": report}, {"b": empty_report()}, {"a": PASSED}):
        known = update_known_faults(known, CIB, reports)
        assert known.keys() == ON_B
    assert not update_known_faults(known, CIB, {"b": PASSED})


def test_a_repaired_fault_ends_although_the_agent_never_validates():
    known = update_known_faults({}, CIB, {"b": INVALID | {"faults": FAILED["faults"]}})
    assert known and not update_known_faults(known, CIB, {"b": INVALID})


@pytest.mark.parametrize(
    ("resources", "lasts"),
    [
        (primitive("web", meta="target-role=Stopped", ops="monitor=5s"), True),
        (group("site", primitive("vip", params="ip=1"), primitive("web")), True),
        (primitive("web", params="port=81"), False),
        (primitive("web").replace("Dummy", "Other"), False),
        (group("site", pairs("instance_attributes", "site", "port=81"), primitive("web")), False),
        (primitive("web", meta="pcsx-reserve=false"), False),
        (primitive("vip"), False),
    ],
)
def test_only_a_new_definition_outdates_a_fault(resources: str, lasts: bool):
    known = update_known_faults({}, CIB, {"b": FAILED})
    assert bool(update_known_faults(known, cluster(resources), {})) is lasts


@pytest.mark.parametrize(("params", "steps"), [("", []), ("port=81", ["move"])])
def test_a_preview_ignores_the_faults_that_the_change_outdates(params: str, steps: list[str]):
    def rated(web: str):
        preference = '<rsc_location id="l" rsc="web" node="b" score="100"/>'
        cib = cluster(web, constraints=preference, histories={"a": started("web")})
        events = InjectedEvents(attributes=(f"{WILL_FAIL}=web@b",))
        return inject_events(cib, events, NOON, start_is_fatal=True).cib

    new = rated(primitive("web", meta="priority=1", params=params))
    assert [step.do for step in plan(rated(primitive("web")), new, NOON)] == steps
