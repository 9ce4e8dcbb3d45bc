"""Which of the servers that a recipe finds are adopted, and when it must not run."""

from __future__ import annotations

import pytest

from pcsx.agents.bundled.handover import no_server
from pcsx.cib.document import Cib
from pcsx.cib.edit.properties import set_properties
from pcsx.errors import Severity
from pcsx.shell.crm.recipes.adoption import ExistingServers
from pcsx.shell.crm.recipes.handover import AgentCaller, with_handover, without_database
from pcsx.shell.crm.recipes.release import find_tied_resources
from tests.shell.support import Shell, shell

__all__ = ["shell"]
CALLER = AgentCaller("ocf:pcsx:postgresql", "db-server", {})
PRIMARY = no_server() | {"role": "primary", "is_running": True, "identity": "7"}
REPLICA, STOPPED = PRIMARY | {"role": "replica"}, PRIMARY | {"is_running": False}


def read_cib(shell: Shell) -> Cib:
    return Cib.from_bytes(shell.path.read_bytes())


def refusal(servers: ExistingServers, cib: Cib) -> str:
    """Return the errors that `--force` does not override."""
    errors = (finding for finding in servers.findings(cib) if finding.severity is Severity.ERROR)
    return " ".join(error.text for error in errors if not error.force)


@pytest.mark.parametrize(
    ("n1", "n2", "first", "primary", "error"),
    [
        (no_server(), None, "", "", ""),
        (REPLICA, PRIMARY, "", "n2", ""),
        (STOPPED, PRIMARY, "", "n2", ""),
        (PRIMARY, PRIMARY, "", "n1", "another primary is running on n2"),
        (no_server(), PRIMARY, "n1", "", "another primary is running on n2"),
        (no_server(), REPLICA, "", "", "n2 has a replica, but"),
        (PRIMARY, REPLICA | {"identity": "8"}, "", "n1", "n2 has a replica, but"),
        (PRIMARY, None, "", "n1", "needs pcsx 0.6 on n2"),
    ],
)
def test_only_one_primary_and_its_own_replicas_are_adopted(shell, n1, n2, first, primary, error):
    servers = ExistingServers(CALLER, {"n1": n1, "n2": n2}, first)
    text = refusal(servers, read_cib(shell))
    assert servers.primary == primary and error in text and bool(text) == bool(error)


def test_record_of_an_earlier_database_prevents_the_adoption(shell: Shell):
    cib = set_properties(read_cib(shell), {"db-server-data-status": "term=3"})
    servers = ExistingServers(CALLER, {"n1": PRIMARY}, "")
    assert "pcsx property unset db-server-data-status" in refusal(servers, cib)


@pytest.mark.parametrize("has_replicas", [False, True])
def test_removal_leaves_nothing_of_a_database_but_keeps_others(shell: Shell, has_replicas: bool):
    shell.must("recipe run postgresql id=db ip=192.0.2.9 --force")
    cib = set_properties(read_cib(shell), {"db-server-record": "1", "mydb-server-record": "2"})
    cib = with_handover(cib, "db", "db-server", "n1", has_replicas=has_replicas)
    assert b'"db-server-handover"' in cib.to_bytes()
    rest = without_database(cib, "db-server", "db-ip").to_bytes()
    assert b'"db' not in rest and b'"mydb-server-record"' in rest


def test_release_finds_the_resources_that_follow_the_database(shell: Shell):
    shell.must("recipe run postgresql id=db ip=192.0.2.9 --force")
    shell.must("resource create pooler ocf:pcsx:dummy --force")
    shell.must("constraint colocation add pooler with db-ip")
    assert find_tied_resources(read_cib(shell), {"db", "db-ip"}) == ["pooler"]


def test_redis_recipe_keeps_the_order_of_an_earlier_release_until_it_is_deleted(shell: Shell):
    recipe = "recipe run redis id=db ip=192.0.2.9 --idempotent --force"
    shell.must(recipe)
    shell.must("constraint delete db-ip-till-demote")
    shell.must(
        "constraint order stop db-ip then demote db kind=Optional symmetrical=false "
        "id=db-ip-before-demote"
    )
    shell.must(recipe)
    assert "till-demote" not in shell.path.read_text()
    shell.must("constraint delete db-ip-before-demote")
    shell.must(recipe)
    assert "till-demote" in shell.path.read_text()
