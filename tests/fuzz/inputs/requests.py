"""Requests of local clients to a simulated cluster, which then runs with what it has accepted."""

import json
from collections.abc import Iterator
from dataclasses import fields
from random import Random

from lxml import etree

from pcsx.cib.changes.patch import diff
from pcsx.cib.properties.options import CLUSTER
from pcsx.daemon.io.listener import DEPTH_MAX
from pcsx.errors import InternalError, PcsxError
from pcsx.protocol import REQUESTS, Commit, Tool, pack
from pcsx.text.json_input import json_object
from tests.daemon.requests.hostile_requests_support import ENDS, Spelled, value_of
from tests.fuzz.inputs.dialogues import with_remote
from tests.fuzz.inputs.odd import IN_XML, TEXTS, spoil_xml, spoiled_json
from tests.fuzz.inputs.tools import call_of
from tests.sim.cluster import Call, Cluster

RESOURCES = """
<primitive id="power" class="stonith" type="fence_pcsx_demo"/>
<clone id="c"><meta_attributes id="cm"><nvpair id="cm1" name="clone-max" value="2"/>
</meta_attributes><primitive id="db" class="ocf" provider="pcsx" type="dummy"/></clone>
<primitive id="vm" class="ocf" provider="pcsx" type="dummy">
<meta_attributes id="m"><nvpair id="m1" name="failure-timeout" value="5s"/>
<nvpair id="m2" name="migration-threshold" value="3"/><nvpair id="m3" name="priority" value="1"/>
</meta_attributes><operations><op id="o" name="monitor" interval="1s" timeout="20s">
<meta_attributes id="om"><nvpair id="om1" name="start-delay" value="0"/>
<nvpair id="om2" name="interval-origin" value="00:00"/></meta_attributes></op></operations>
</primitive>"""
PARTS = (
    ("constraints", '<rsc_location id="l" rsc-pattern="^v"><rule id="r" score="5">'
     '<expression id="e" attribute="a" operation="gt" value="1" type="version"/>'
     '<date_expression id="d" operation="in_range" start="2020-01-01"><duration id="u" years="20"/>'
     "</date_expression></rule></rsc_location>"),
    ("constraints", '<rsc_ticket id="k" rsc="vm" ticket="t" loss-policy="stop"/>'),
    ("constraints", '<rsc_order id="ro" first="c" then="vm" kind="Optional"/>'),
    ("resources", '<primitive id="f" class="stonith" type="fence_pcsx_demo">'
     '<instance_attributes id="fi">'
     + "".join(
         f'<nvpair id="f-{name}" name="pcmk_{name}" value="1"/>'
         for name in ("action_limit", "delay_max", "delay_base", "host_map", "monitor_retries",
                      "reboot_retries", "reboot_timeout")
     ) + "</instance_attributes></primitive>"),
    ("resources", '<primitive id="far" class="ocf" provider="pacemaker" type="remote">'
     '<instance_attributes id="ri"><nvpair id="rs" name="server" value="10.0.0.9"/>'
     '<nvpair id="rp" name="port" value="5450"/>'
     '<nvpair id="rr" name="reconnect_interval" value="5s"/></instance_attributes></primitive>'),
    ("resources", '<bundle id="b"><podman image="i" replicas="1"/><network control-port="3121" '
     'ip-range-start="10.1.0.1"/><primitive id="in" class="ocf" provider="pcsx" type="dummy"/>'
     "</bundle>"),
    (".", '<fencing-topology><fencing-level id="v" index="1" target-pattern="n" devices="f"/>'
     "</fencing-topology>"),
    (".", '<alerts><alert id="a" path="/bin/true"><meta_attributes id="am">'
     '<nvpair id="at" name="timeout" value="5s"/>'
     '<nvpair id="af" name="timestamp-format" value="%H"/>'
     '</meta_attributes><recipient id="ar" value="x"/></alert></alerts>'),
    (".", '<acls><acl_role id="role"><acl_permission id="p" kind="read" xpath="/cib"/></acl_role>'
     '<acl_target id="alice"><role id="role"/></acl_target></acls>'),
)  # fmt: skip
SENSIBLE = {
    "node": ("n1", "n2", ""), "resource": ("db", "vm", ""), "ticket": ("t",), "group": ("g",),
    "key": ("view.shared.x",), "type": ("str", "u8", "i64", "f64"), "agent": ("ocf:pcsx:dummy",),
    "action": ("add", "update", "remove"), "how": ("lost", "stopped", "removed"),
}  # fmt: skip


def started(chance: Random) -> Cluster:
    fencing = (("stonith-enabled", chance.choice(("true", "false"))),)
    cluster = Cluster(chance.getrandbits(32), 2, resources=RESOURCES, properties=fencing)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    assert cluster.active("vm")
    cluster.judge.fail = cluster.judge.spawned = lambda *_: None  # it expects sensible requests
    return cluster


def send(cluster: Cluster, chance: Random, text: str) -> None:
    """Send the request in *text* if the listener would pass it on, and let some time pass."""
    try:
        request = json_object(text, depth_max=DEPTH_MAX)
    except ValueError:
        return
    machine = chance.choice(list(cluster.machines.values()))
    if machine.is_up and "do" in request:  # the simulator reads it
        cluster.ask(machine.id, Spelled(request))
    cluster.run(chance.choice((1, 5, 50, 200)))


def check(calls: list[Call]) -> None:
    for call in calls:
        for reply in call.replies:
            assert reply.get("error", {}).get("code") != InternalError.code, (reply, call.request)
            pack(reply)


def request_of(chance: Random) -> dict:
    if chance.random() < 0.4:
        return Tool(*call_of(chance)).to_json()
    do = chance.choice(sorted(REQUESTS.keys() - ENDS))
    request = {"do": do}
    for each in fields(REQUESTS[do]):
        request[each.name] = value_of(each.type, chance)
        if each.type is str and chance.random() < 0.7:
            is_odd = chance.random() < 0.3
            request[each.name] = chance.choice(TEXTS if is_odd else SENSIBLE.get(each.name, TEXTS))
    return request


def of_clients(chance: Random) -> Iterator[object]:
    """Send requests of all kinds, and calls of tools, also on a remote node and a waiting node."""
    cluster = started(chance) if chance.random() < 0.6 else with_remote(chance)
    for _ in range(150):
        text = json.dumps(request_of(chance))
        text = spoiled_json(chance, text) if chance.random() < 0.3 else text
        if not any(f'"do": "{do}"' in text for do in ENDS):
            yield text
            send(cluster, chance, text)
    # The daemons then read the state again: in a new view, and from the disk.
    cluster.kill(2)
    cluster.boot(2)
    cluster.run(5000)
    check(list(cluster.calls.values()))


def edit(chance: Random, tree: etree._Element) -> None:
    """Add or change a part of the configuration, mostly with one odd value."""
    configuration = tree.find("configuration")
    way = chance.random()
    if way < 0.3:
        name = chance.choice(sorted(CLUSTER))
        options = configuration.find("crm_config/cluster_property_set")
        if options is not None:
            etree.SubElement(options, "nvpair", id=name, name=name, value=chance.choice(IN_XML))
    elif way < 0.7:
        path, text = chance.choice(PARTS)
        part = etree.fromstring(text)
        parent = configuration.find(path)
        if parent is None:
            return
        if chance.random() < 0.8:
            spoil_xml(chance, part)
        parent[:] = [e for e in parent if (e.tag, e.get("id")) != (part.tag, part.get("id"))]
        parent.append(part)
    else:
        spoil_xml(chance, chance.choice((tree, *configuration.findall("resources") * 3)))


def changes(chance: Random) -> Iterator[object]:
    """Commit odd configurations with `--force`, and spoiled patches."""
    cluster = started(chance)
    for number in range(40):
        node = cluster.machines[1].node
        if node is None or node.member is None:
            break
        old = node.member.ledger.replica.cib
        try:
            patch = diff(old, old.edited(lambda tree: edit(chance, tree))).to_bytes().decode()
        except PcsxError, AssertionError:  # the client's own edit is not a CIB
            continue
        patch = spoiled_json(chance, patch) if chance.random() < 0.25 else patch
        base = (old.version.admin_epoch, old.version.epoch, old.version.num_updates)
        commit = Commit(base, old.digest, patch, "edit", f"c{number}", 1, ("*",))
        yield patch
        send(cluster, chance, json.dumps(commit.to_json()))
        cluster.run(100)
    cluster.run(3000)
    check(list(cluster.calls.values()))
