"""A service is idle although the record of a failure with former parameters is still there."""

from datetime import UTC, datetime

from pcsx.change.impact.verification import Scope
from pcsx.cib.document import Cib
from pcsx.common import problem_kinds as kinds
from tests.sim.advice.site import Site


def test_service_is_idle_after_new_parameters_have_cleared_its_failure(typed, monkeypatch):
    site = Site(typed, monkeypatch, kinds.WAITING)
    cluster = site.start()
    site.fail("start")
    del site.home.services["db"]
    cluster.until(lambda: cluster.active("db") not in ([], ["n3"]) and cluster.at_rest(), 60_000)

    site.repair()
    site.must("resource update db state=/run/corrected --force")
    cluster.until(cluster.at_rest, 60_000)

    text = site.run("cluster cib").out
    assert "db_last_failure_0" in text and "fail-count-db" not in text
    assert Scope(frozenset({"db"})).is_idle(Cib.from_bytes(text.encode()), datetime.now(UTC))
