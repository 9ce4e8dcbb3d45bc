"""A configuration that needs a remote node is refused if it is new, and kept if it exists."""

import pytest

from pcsx.cib.changes.replica import Proposal
from pcsx.cib.nodes.remote import REMOTE, check_remote, local_part
from tests.pe.small import cluster

WEB = '<primitive id="web" class="ocf" provider="pcsx" type="dummy"/>'
CONNECTION = '<primitive id="rem" class="ocf" provider="pacemaker" type="remote"/>'
GUEST = """<primitive id="vm" class="ocf" provider="pcsx" type="dummy"><meta_attributes id="m">
<nvpair id="n" name="remote-node" value="guest"/></meta_attributes></primitive>"""
BUNDLE = """<bundle id="box"><docker image="i"/><network ip-range-start="192.0.2.9"/>
<primitive id="in" class="ocf" provider="pcsx" type="dummy"/></bundle>"""
ALONE = '<bundle id="box"><docker image="i"/><network ip-range-start="192.0.2.9"/></bundle>'
TEMPLATE = """<template id="t" class="ocf" provider="pacemaker" type="remote"/>
<primitive id="rem" template="t"/>"""


def proposal() -> Proposal:
    return None  # type: ignore[return-value]


@pytest.mark.parametrize("part", [CONNECTION, GUEST, TEMPLATE])
def test_a_new_part_is_refused_and_an_old_one_is_kept(part: str):
    old = cluster(WEB)
    new = cluster(WEB + part)
    (finding,) = check_remote(old, new, proposal())
    assert (finding.code, finding.force) == (REMOTE, REMOTE)
    assert check_remote(new, new, proposal()) == check_remote(new, old, proposal()) == []


@pytest.mark.parametrize("part", [CONNECTION, GUEST])
def test_the_resource_of_a_node_can_be_grouped_but_not_cloned(part: str):
    old = cluster(part)
    cloned = cluster(f'<clone id="c">{part}</clone>')
    assert [finding.code for finding in check_remote(old, cloned, proposal())] == ["remote-clone"]
    assert check_remote(cloned, cloned, proposal()) == []
    assert check_remote(old, cluster(f'<group id="g">{part}</group>'), proposal()) == []


@pytest.mark.parametrize("part", ["", WEB, ALONE, BUNDLE])
def test_configuration_that_needs_no_remote_node_is_accepted(part: str):
    assert check_remote(cluster(""), cluster(part), proposal()) == []


def test_the_scheduler_gets_what_the_members_can_do():
    cib = cluster(WEB + CONNECTION + GUEST + BUNDLE)
    ids = frozenset(node.get("id") for node in cib.tree.iterfind("configuration/nodes/node"))
    resources = local_part(cib, ids).tree.find("configuration/resources")
    assert [each.get("id") for each in resources] == ["web", "vm"]
    assert resources.find(".//nvpair[@name='remote-node']") is None
    plain = cluster(WEB)
    assert local_part(plain, ids) is plain
    assert local_part(plain, frozenset()).tree.findall("configuration/nodes/node") == []
