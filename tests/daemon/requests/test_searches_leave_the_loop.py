"""The XPath of access lists and the patterns of fencing levels are evaluated only by children."""

import inspect
from dataclasses import replace

import pytest
from lxml import etree

from pcsx import protocol as ask
from pcsx.cib.nodes import fencing
from pcsx.cib.security import access
from pcsx.cib.validation import acl_checks
from pcsx.daemon import effects, events
from tests.daemon.requests.asking import ROOT, asked, code_of, user
from tests.daemon.requests.rights_everywhere_support import CAROL, DENIED, enable_lists, tool
from tests.sim.cluster import Cluster

RESOURCES = """<primitive id="power" class="stonith" type="fence_pcsx_demo"/>
<primitive id="spare" class="stonith" type="fence_pcsx_demo"/>
<primitive id="web" class="ocf" provider="pcsx" type="dummy"/>"""
DAVE = user("dave")


@pytest.fixture
def cluster(monkeypatch):
    """Three members, whose loops fail at a user's XPath or pattern."""

    def guard(module, name):
        real = getattr(module, name)

        def guarded(*arguments):
            frame = inspect.currentframe()
            while frame is not None and arguments[-1] not in ("//*", "/cib/status"):
                assert frame.f_code.co_qualname != "Brain.step", arguments[-1]
                frame = frame.f_back
            return real(*arguments)

        monkeypatch.setattr(module, name, guarded)

    acl_checks.xpath_fault.cache_clear()
    guard(access, "select")
    guard(acl_checks, "select")
    guard(fencing, "compiled")
    cluster = Cluster(1, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    return cluster


def edit(cluster, change):
    call = cluster.commit(1, change)
    cluster.run(500)
    return call


def lists(tree):
    enable_lists(tree)
    role = (
        "<acl_role id='all'><acl_permission id='d' kind='write' xpath='//cib[@epoch]'/></acl_role>"
    )
    target = "<acl_target id='dave'><role id='all'/></acl_target>"
    tree.find("configuration/acls").extend(map(etree.fromstring, (role, target)))


def test_rights_hold_without_xpath_in_the_loop(cluster):
    assert edit(cluster, lists).ok
    for request in (ask.GetStatus(), ask.GetState(), ask.GetCib()):
        text = str(asked(cluster, 2, request, CAROL)["ok"])
        assert "spare" in text and '<primitive id="power"' not in text
    assert code_of(asked(cluster, 2, ask.Changes(), CAROL)) == DENIED
    assert "ok" in asked(cluster, 2, ask.Changes(), DAVE)
    for line, code in {
        "crm_resource -r web --meta -p target-role -v Stopped": 0,
        "crm_attribute -n batch-limit -v 3": DENIED,
        "attrd_updater -n mine -U 1": 0,
        "attrd_updater -n other -U 1": DENIED,
        "crm_resource -C": DENIED,
        "crmadmin -S n1": DENIED,
    }.items():
        assert code_of(tool(cluster, 2, CAROL, line)) == code, line
    assert code_of(tool(cluster, 2, DAVE, "crmadmin -S n1")) == 0
    assert "spare" in tool(cluster, 2, ROOT, "cibadmin -Q --user carol")["ok"]["stdout"]


@pytest.mark.slow
def test_the_leader_refuses_an_invalid_xpath(cluster):
    def invalid(tree):
        lists(tree)
        tree.find(".//acl_permission").set("xpath", "//[")

    assert not edit(cluster, invalid).ok
    assert not access.is_enabled(cluster.machines[1].node.member.ledger.replica.cib)


@pytest.mark.slow
def test_requests_keep_their_order_and_end_with_their_client(cluster):
    edit(cluster, lists)
    brain = cluster.machines[1].node
    now = cluster.machines[1].clock.now(cluster.now_ms)

    def served(requests, *, is_gone=False):
        found = []
        for id, request in enumerate(requests, 1):
            sent = request if isinstance(request, ask.GroupSend) else request.to_json()
            found += brain.step(events.Requested(900, id, sent, replace(DAVE, pid=5)), now)
        found += brain.step(events.ClientGone(900), now) if is_gone else []
        for each in found:
            if isinstance(each, effects.Search):
                found += brain.step(events.Searched(each.job, each.work()), now)
        return [each.id for each in found if isinstance(each, effects.Reply)]

    assert served([ask.Changes(), ask.GroupSend("g", b"x"), ask.QuorumInfo()]) == [1, 2, 3]
    assert served([ask.GroupJoin("g")], is_gone=True) == []
    assert not brain.member.services.groups.has_joined(900, "g")


def levels(tree):
    level = "<fencing-level id='l' index='1' target-pattern='^n[23]$' devices='spare'/>"
    tree.find("configuration").append(
        etree.fromstring(f"<fencing-topology>{level}</fencing-topology>")
    )


def fenced_by(cluster):
    cluster.power_off(3)
    ledger = cluster.machines[1].node.member.ledger
    cluster.until(lambda: any(each.verdict == "done" for each in ledger.fencings.values()), 30_000)
    return [each.device for each in ledger.fencings.values()]


def test_a_level_with_a_pattern_is_used(cluster):
    edit(cluster, levels)
    assert fenced_by(cluster) == ["spare"]


@pytest.mark.slow
def test_all_devices_fence_together_while_the_child_hangs(cluster, monkeypatch):
    perform = cluster._perform_one
    monkeypatch.setattr(
        cluster, "_perform_one", lambda at, e: isinstance(e, effects.Search) or perform(at, e)
    )
    edit(cluster, levels)
    assert fenced_by(cluster) == ["power,spare"]
