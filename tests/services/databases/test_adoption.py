"""Which of the servers that a recipe finds are adopted, and when it must not run."""

from ipaddress import ip_interface
from unittest.mock import MagicMock

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.edit.properties import set_properties
from pcsx.errors import Failed, Severity
from pcsx.services.ocf.handover import no_server
from pcsx.services.postgresql.build import PostgresqlSpec
from pcsx.shell.services.databases import adoption
from pcsx.shell.services.databases.adoption import (
    DatabaseAdoption,
    ExistingServers,
    describe_undone,
)
from pcsx.shell.services.databases.handover import AgentCaller, with_handover, without_database
from pcsx.shell.services.databases.release import DatabaseRelease, _read_result, find_tied_resources
from pcsx.shell.services.postgresql.recipe import RECIPE
from pcsx.shell.services.recipes.survey import NodeSurvey
from pcsx.shell.sources.live import LiveSource
from tests.patching import patch_with_importers
from tests.services.recipes.recipes_support import begin_survey
from tests.shell.support import Shell, shell

__all__ = ["shell"]
CALLER = AgentCaller("ocf:pcsx:postgresql", "db-server", {})
PRIMARY = no_server() | {"role": "primary", "is_running": True, "identity": "7"}
SPEC = PostgresqlSpec(id="db", ip=("192.0.2.9",))
REPLICA = PRIMARY | {"role": "replica"}
STOPPED = PRIMARY | {"is_running": False}
EMPTY = PRIMARY | {"role": ""}
FILES = no_server() | {"has_unloaded_data": True}


def read_cib(shell: Shell) -> Cib:
    return Cib.from_bytes(shell.path.read_bytes())


def refusal(servers: ExistingServers, cib: Cib) -> str:
    """Return the errors that `--force` does not override."""
    errors = (finding for finding in servers.findings(cib) if finding.severity is Severity.ERROR)
    return " ".join(error.text for error in errors if not error.force)


@pytest.mark.parametrize(
    ("n1", "n2", "first", "primary", "error"),
    [
        (no_server(), no_server(), "", "", ""),
        (REPLICA, PRIMARY, "", "n2", ""),
        (EMPTY, no_server(), "", "n1", ""),
        (EMPTY, PRIMARY, "", "n2", ""),
        (EMPTY, STOPPED, "", "n2", ""),
        (EMPTY, EMPTY, "", "", ""),
        (EMPTY, FILES, "", "", ""),
        (PRIMARY, FILES, "", "n1", "the stopped server on n2 has data"),
        (EMPTY | {"identity": ""}, no_server(), "", "", ""),
        (STOPPED, PRIMARY, "", "n2", ""),
        (PRIMARY, PRIMARY, "", "n1", "another primary is running on n2"),
        (no_server(), PRIMARY, "n1", "", "another primary is running on n2"),
        (no_server(), REPLICA, "", "", "n2 has a replica, but"),
        (PRIMARY, REPLICA | {"identity": "8"}, "", "n1", "n2 has a replica, but"),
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


def test_virtual_ip_on_another_node_prevents_the_adoption(shell: Shell):
    servers = ExistingServers(CALLER, {"n1": PRIMARY, "n2": REPLICA}, "")
    servers.vip_holders = ["n2"]
    assert "in use on n2" in refusal(servers, read_cib(shell))


@pytest.mark.parametrize("holders", [[], ["n1"]])
def test_virtual_ip_in_use_stays_out_of_the_change_that_can_be_undone(shell, monkeypatch, holders):
    cibs = [read_cib(shell)]
    edits = MagicMock()
    shell.must("recipe run postgresql id=db ip=192.0.2.9 --force")
    edits.review().change.configure_mock(base=cibs[0], new=read_cib(shell))
    monkeypatch.setattr(
        adoption, "commit_step", lambda _, edit, *a, **k: cibs.append(edit(cibs[-1]))
    )
    for name in ("ProcedureSession", "require", "DatabaseAdoption._await_primary"):
        monkeypatch.setattr(f"{adoption.__name__}.{name}", MagicMock())
    servers = ExistingServers(MagicMock(id="db-server"), {"n1": PRIMARY}, "")
    servers.vip_holders = holders
    run = MagicMock(source=MagicMock(LiveSource), confirm_s=0)
    DatabaseAdoption(run, servers, SPEC).commit(edits)
    assert (b'"db-ip"' in cibs[1].to_bytes()) == (not holders)
    assert {*cibs[-1].tree.xpath("//@id")} == {*read_cib(shell).tree.xpath("//@id")}


@pytest.mark.parametrize("broken", ["", "n1", "n2"])
def test_undo_says_as_before_only_if_each_server_works(broken: str):
    caller = MagicMock(verify=lambda node, _: "it hangs" if node == broken else "")
    text = describe_undone(ExistingServers(caller, {"n1": PRIMARY, "n2": REPLICA}, ""))
    assert text.endswith("but it hangs." if broken else "is running as before.")


def test_recipe_finds_the_nodes_that_have_the_virtual_ip(monkeypatch):
    vip = [ip_interface("192.0.2.9/24")]
    other = [ip_interface("192.0.2.1/24")]
    links = {"n1": {"lo": vip, "eth0": other}, "n2": {"eth0": vip}}
    monkeypatch.setattr(NodeSurvey, "_query_all", lambda *_: links)
    servers = MagicMock()
    patch_with_importers(
        monkeypatch, "pcsx.shell.services.databases.adoption.find_servers", lambda *_: servers
    )
    RECIPE.plan_adoption(MagicMock(), SPEC, {}, begin_survey("postgresql"))
    assert servers.vip_holders == ["n2"]


def test_undo_notices_that_a_stopped_server_keeps_running(monkeypatch):
    monkeypatch.setattr(adoption, "inspect_node", lambda *_: PRIMARY)
    assert "did not return" in describe_undone(ExistingServers(CALLER, {"n1": STOPPED}, ""))


def test_release_fails_if_a_server_cannot_be_verified(monkeypatch):
    monkeypatch.setattr(AgentCaller, "call", MagicMock(side_effect=Failed("no answer")))
    release = MagicMock(_primary="n1", _replicas=["n2"], _addresses=[], _kept_addresses=[])
    release._caller.return_value = CALLER
    with pytest.raises(Failed, match=r"released, but on n1, .*no answer.*on n2"):
        DatabaseRelease.carry_out(release)
    assert "ordinary primary" not in str(release._run.print.mock_calls)
    assert release._run.give.call_args.args[0]["replicas"] == []


def test_two_stopped_servers_with_data_are_refused(shell: Shell):
    (error,) = ExistingServers(CALLER, {"n1": FILES, "n2": FILES}, "").findings(read_cib(shell))
    assert error.severity is Severity.ERROR and "on n1 and n2 have data" in error.text


@pytest.mark.parametrize(
    ("added", "forces"),
    [
        (PRIMARY, [""]),
        (FILES, [""]),
        (None, ["not-checked"]),
        (no_server() | {"errors": ["no login"]}, ["cannot-start"]),
        (FILES | {"was_managed": True}, []),
        (EMPTY, []),
    ],
)
def test_update_refuses_an_added_node_that_has_its_own_data(monkeypatch, added, forces):
    monkeypatch.setattr(adoption, "inspect_node", lambda _, node: {"n2": added}[node])
    errors = RECIPE.check_added_nodes(SPEC, {}, ["n2"])
    assert [error.force for error in errors] == forces


def test_release_takes_renamed_and_added_virtual_ips_along(shell: Shell, monkeypatch):
    shell.must("recipe run postgresql id=db ip=192.0.2.9 --force", "configure rename db-ip vip")
    for number, (id, role) in enumerate((("second", "Promoted"), ("readers", "Unpromoted"))):
        shell.must(f"resource create {id} ocf:pcsx:virtual-ip ip=192.0.2.1{number} --force")
        shell.must(f"constraint colocation add {id} with {role} db")
    for name, result in (
        ("ProcedureSession", MagicMock(cib=lambda: read_cib(shell))),
        ("promoted_on", ["n1"]),
        ("DatabaseRelease._check", None),
    ):
        monkeypatch.setattr(f"{DatabaseRelease.__module__}.{name}", MagicMock(return_value=result))
    assert DatabaseRelease(MagicMock(), "db")._addresses == ["vip", "second"]


def test_release_reports_the_unit_of_each_server_or_why_it_has_none():
    replies = {
        "n1": '{"unit": "cache.service", "fault": ""}',
        "n2": '{"unit": "", "fault": "cache.service did not start it"}',
        "n3": "",
    }
    results = {node: _read_result({"stdout": text}) for node, text in replies.items()}
    command = MagicMock(_results=results)
    DatabaseRelease._report_units(command, {"n1": "cache.service"})

    assert "systemctl enable cache.service" in command._run.print.call_args.args[0]
    second, third = (call.args[0] for call in command._run.warn.call_args_list)
    assert "on n2" in second and "did not start it" in second and "reply is invalid" in third


def test_recipe_passes_on_the_databases_that_only_a_local_pooler_uses(shell: Shell):
    shell.must("recipe run postgresql id=db ip=192.0.2.9 ignore_databases=app,reports --force")
    assert 'name="ignore_databases" value="app,reports"' in shell.path.read_text()
