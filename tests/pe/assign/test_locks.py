"""Shutdown locks: who waits for the node that was shut down, and when the lock is over."""

import pytest

from pcsx.pe.schedule import schedule
from tests.pe.small import NOON, clone, cluster, primitive, started


def test_the_lock_of_what_was_started_in_spite_of_it_goes_with_its_history():
    locked = started("web").replace("<lrm_resource ", '<lrm_resource shutdown-lock="1400000000" ')
    cib = cluster(primitive("web"), options="shutdown-lock=true", histories={"a": locked})
    plan = schedule(cib, NOON)
    assert [action.node for action in plan.actions if action.task == "lrm_delete"] == ["a"]


@pytest.mark.parametrize(("agent", "is_locked"), [("volume", False), ("other", True)])
def test_service_on_a_volume_is_not_locked(agent: str, is_locked: bool):
    storage = f'<primitive id="disk" class="ocf" provider="pcsx" type="{agent}"/>'
    constraints = (
        '<rsc_colocation id="web-with-data" rsc="web" with-rsc="data" score="INFINITY"/>'
        '<rsc_colocation id="job-with-web" rsc="job" with-rsc="web" score="INFINITY"/>'
    )
    cib = cluster(
        clone("data", storage) + primitive("web") + primitive("job"),
        constraints=constraints,
        options="shutdown-lock=true",
        histories={"a": started("web") + started("job")},
        attributes={"a": "shutdown=1400000000"},
    )

    starts = {action.resource for action in schedule(cib, NOON).actions if action.task == "start"}
    assert starts & {"web", "job"} == (set() if is_locked else {"web", "job"})
