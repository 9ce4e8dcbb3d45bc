"""A takeover refuses to make the next failover worse."""

import pytest

from pcsx.cib.pacemaker.takeover import take_over
from pcsx.errors import Severity
from pcsx.shell.takeover.compare import with_maintenance
from pcsx.shell.takeover.failover import check_failover
from pcsx.shell.takeover.prediction import as_probed
from tests.shell.pacemaker.cibs import WEB, corosync_conf, device, running, service

PAIR = ("n1", "n3")
UNFENCED = "stonith-enabled=false"
CASES = {
    "fenced": ([], {}),
    "fenced-pair": ([], {"nodes": PAIR}),
    "unfenced-pair": ([Severity.ERROR], {"nodes": PAIR, "options": UNFENCED}),
    "duplicable": (
        [],
        {"nodes": PAIR, "options": UNFENCED, "resources": service("web", "requires=nothing")},
    ),
    "unfenced": ([Severity.WARNING], {"options": UNFENCED}),
    "ignores-quorum": ([Severity.ERROR], {"options": f"{UNFENCED} no-quorum-policy=ignore"}),
    "upper-case": ([Severity.ERROR], {"resources": WEB + device("pcmk_host_list=N1,n2,n3")}),
    "equally-bad": ([], {"resources": WEB + device("pcmk_host_list=n1,n2")}),
}


def severities(old, conf=""):
    findings = check_failover(old, as_probed(take_over(old)[0], old), conf)
    return [finding.severity for finding in findings]


@pytest.mark.parametrize("name", CASES)
def test_only_a_worse_forecast_is_refused_even_when_the_takeover_is_resumed(name):
    expected, parts = CASES[name]
    assert severities(with_maintenance(running(**parts), "true")) == expected


def test_pair_that_would_lose_quorum_under_pacemaker_loses_nothing():
    assert severities(running(PAIR, options=UNFENCED), corosync_conf("", PAIR)) == []
