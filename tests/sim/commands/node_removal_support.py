"""Helpers that `test_node_removal.py` shares with other tests."""

from pcsx.cib.resources.health_checks import HOLDS, configured
from pcsx.shell.nodes.checks import CheckResult
from pcsx.shell.procedures import health
from tests.sim.commands.rollback_support import Site


def add_check_that_fails_elsewhere(site: Site, monkeypatch) -> None:
    site.must("resource meta web pcsx-check-1=tcp://127.0.0.1:80 --force")
    (check,) = configured(site.ledger.replica.cib)
    failing = CheckResult("web", "", "", False, "refused")
    monkeypatch.setattr(health, "try_on_node", lambda *_: failing)
    site.cluster.run(2000)
    site.set_attribute(site.home, check.attribute, HOLDS)
