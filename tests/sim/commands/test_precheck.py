"""The shell asks all nodes about a change, and does not depend on their answers."""

from dataclasses import replace
from types import SimpleNamespace

from lxml import etree

from pcsx.client import Client
from pcsx.daemon import events
from pcsx.errors import TimedOut
from pcsx.protocol import CheckReadiness
from pcsx.readiness.round_model import CheckCache
from pcsx.shell.agents.precheck import check_starts
from pcsx.shell.sources.live import LiveSource
from tests.sim.planning import started


def test_faults_are_fresh_and_limited_to_the_given_resources(typed):
    cluster = started()
    cluster.reserve()
    cluster.broken = "n2"
    with typed.connected(cluster, 1):
        cib = LiveSource(5).cib()
        faults = {("web", "n2"): "bad syntax"}
        assert check_starts(cib, ["web"]) == (faults, set(), {}, [], set(), set())
        assert check_starts(cib, ["other"]).faults == {}
        typed.requests.clear()
        assert check_starts(cib, []).faults == {}
        assert typed.requests == []


def test_nodes_that_do_not_answer_cause_one_warning(typed, monkeypatch):
    def only_the_first(client, requests):
        yield requests[0], client.call(requests[0])
        raise TimedOut("request calls", 5)

    cluster = started()
    cluster.reserve()
    cluster.broken = "n1 n2"
    with typed.connected(cluster, 1), monkeypatch.context() as patch:
        cib = LiveSource(5).cib()
        patch.setattr(Client, "calls", only_the_first)
        result = check_starts(cib, ["web"])
    assert [*result.faults] == [("web", "n1")] and [*result.unanswered] == ["n2", "n3"]
    assert [warning.text for warning in result.warnings] == [
        "web could not be checked on n2 and n3 beforehand (no answer in 5 s)"
    ]


def test_recent_results_are_reused_only_for_many_resources(typed, monkeypatch):
    cluster = started()
    orders = []
    check = cluster.check_starts

    def record(machine, order):
        orders.append(order)
        cache = CheckCache({"key": SimpleNamespace(is_perishable=False)})
        return check(machine, replace(order, cache=cache))

    monkeypatch.setattr(cluster, "check_starts", record)
    cluster.check_readiness()
    cluster.reserve()
    with typed.connected(cluster, 1):
        for ids, is_reused in (("abc", False), ("abcd", True)):
            check_starts(LiveSource(5).cib(), [*ids])
            assert bool(orders[-1].cache.recent_results) == is_reused


def test_a_user_with_limited_rights_runs_no_check(typed, monkeypatch):
    def enable_acls(tree) -> None:
        options = tree.find("configuration/crm_config/cluster_property_set")
        etree.SubElement(options, "nvpair", id="acl", name="enable-acl", value="true")

    cluster = started()
    orders = []
    cluster.reserve()
    commit = cluster.commit(1, enable_acls)
    cluster.reserve()
    assert commit.ok is not None, commit.replies
    with typed.connected(cluster, 1):
        cib = LiveSource(5).cib()
    check = cluster.check_starts
    caller = events.Caller
    monkeypatch.setattr(cluster, "check_starts", lambda *job: orders.append(job) or check(*job))
    monkeypatch.setattr(events, "Caller", lambda *_: caller(1000, 1000, 1, "guest"))
    call = cluster.ask(1, CheckReadiness("n2", cib.to_bytes().decode(), ("web",)))
    cluster.until(lambda: call.done, 5000)
    assert call.replies[-1]["error"]["code"] == "not-authorised" and not orders
