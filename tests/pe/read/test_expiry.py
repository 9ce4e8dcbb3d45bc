"""`failure-timeout` expires neither an unfinished operation nor the failure that it recovers."""

import pytest

from pcsx.cib.state.status import FACT, UNPROBED
from pcsx.pe.read.working_set import working_set
from tests.pe.small import NOON, Decision, cluster, history, operation, primitive

WEB = primitive("web", ops="monitor=10s", meta="failure-timeout=60s")
PREFER_A = '<rsc_location id="prefer" rsc="web" node="a" score="100"/>'
AN_HOUR_AGO = int(NOON.timestamp()) - 3600


def pending(task: str, since_s: int = AN_HOUR_AGO, **more: str) -> str:
    entry = operation("web", task, 9, rc=193, **more).replace('op-status="0"', 'op-status="-1"')
    return entry.replace(str(AN_HOUR_AGO), str(since_s))


def test_long_start_is_stopped_before_a_start_elsewhere():
    cib = cluster(WEB, constraints=PREFER_A, histories={"b": history("web", pending("start"))})
    assert Decision(cib).before("start web a") == ["stop web b"]


def test_resource_that_may_be_running_stays_unprobed():
    entry = pending("monitor", **{FACT: UNPROBED})
    work = working_set(cluster(WEB, histories={"b": history("web", entry)}), NOON)
    assert [(rsc.id, node.name) for rsc, node in work.unprobed] == [("web", "b")]


@pytest.mark.parametrize(("delay_s", "is_failed"), [(1, True), (60, True), (61, False)])
def test_failure_lasts_during_a_stop_that_began_before_it_expired(delay_s, is_failed):
    entries = (
        operation("web", "start", 2).replace("web_last_0", "web_before_0"),
        operation("web", "monitor", 3, rc=1, interval=10_000),
        pending("stop", AN_HOUR_AGO + delay_s),
    )
    counts = f"fail-count-web#monitor_10000=1 last-failure-web#monitor_10000={AN_HOUR_AGO}"
    cib = cluster(WEB, histories={"b": history("web", *entries)}, attributes={"b": counts})
    web = working_set(cib, NOON).by_id["web"]
    assert (web.failed, web.pending_task) == (is_failed, "stop")
    decision = Decision(cib)
    assert ("clear_failcount web b" in decision.real) is not is_failed
    assert decision.transition.recheck_at_s == (NOON.timestamp() + 60 if is_failed else None)
