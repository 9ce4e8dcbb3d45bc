"""Validation warns about agents that cannot work under pcsx."""

import pytest
from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.pacemaker.takeover import UNSUPPORTED, take_over
from pcsx.cib.validation.configuration import check
from pcsx.cib.validation.unsupported_agents import limitation_of_resource
from pcsx.errors import Severity


def primitive(agent: str, **params: str) -> str:
    kind, *provider, type_ = agent.split(":")
    by = f'provider="{provider[0]}"' if provider else ""
    pairs = "".join(f'<nvpair id="r-{n}" name="{n}" value="{v}"/>' for n, v in params.items())
    sets = f'<instance_attributes id="r-i">{pairs}</instance_attributes>' if pairs else ""
    return f'<primitive id="r" class="{kind}" {by} type="{type_}">{sets}</primitive>'


@pytest.mark.parametrize(
    ("text", "word"),
    [
        (primitive("ocf:heartbeat:clvm"), "lvmlockd"),
        (primitive("ocf:heartbeat:LVM-activate", vg_access_mode="clvmd"), "lvmlockd"),
        (primitive("ocf:pacemaker:o2cb"), "controld"),
        (primitive("stonith:fence_scsi", devices="/dev/sda"), "nodes that are lost"),
        (primitive("stonith:fence_mpath", devices="/dev/sda"), "nodes that are lost"),
        (primitive("ocf:pacemaker:controld"), ""),
        (primitive("ocf:heartbeat:lvmlockd"), ""),
        (primitive("ocf:heartbeat:Filesystem", fstype="gfs2"), ""),
        (primitive("ocf:heartbeat:LVM-activate", vg_access_mode="lvmlockd"), ""),
        (primitive("ocf:heartbeat:LVM-activate", vg_access_mode="system_id"), ""),
        (primitive("ocf:heartbeat:IPaddr2"), ""),
        (primitive("stonith:fence_ipmilan"), ""),
    ],
)
def test_what_cannot_run_is_in_the_table_of_the_import(text: str, word: str):
    why = limitation_of_resource(etree.fromstring(text))
    assert word in why and bool(word) == bool(why)
    cib = Cib.from_bytes(
        f'<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0">'
        f"<configuration><crm_config/><nodes/><resources>{text}</resources><constraints/>"
        f"</configuration><status/></cib>".encode()
    )
    kept, rows = take_over(cib)
    reasons = [row.why for row in rows if row.what == "primitive r" and row.verdict == UNSUPPORTED]
    assert reasons == ([why] if why else [])
    assert kept.tree.find("configuration/resources/primitive") is not None, "nothing is lost"
    warned = [(f.severity, f.text) for f in check(cib) if f.code == "needs-corosync"]
    assert warned == ([(Severity.WARNING, f"r: {why}")] if why else [])


@pytest.mark.parametrize(
    ("enabled", "params", "warns"),
    [
        ("true", {}, False),
        ("false", {}, True),
        ("false", {"allow_stonith_disabled": "true"}, False),
    ],
)
def test_lock_manager_without_fencing_is_reported(enabled: str, params: dict, warns: bool):
    cib = Cib.from_bytes(
        f'<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0">'
        f'<configuration><crm_config><cluster_property_set id="o"><nvpair id="o1" '
        f'name="stonith-enabled" value="{enabled}"/></cluster_property_set></crm_config><nodes/>'
        f"<resources>{primitive('ocf:pacemaker:controld', **params)}</resources><constraints/>"
        f"</configuration><status/></cib>".encode()
    )
    assert ("locks-need-fencing" in [finding.code for finding in check(cib)]) is warns
    assert any(row.verdict == UNSUPPORTED for row in take_over(cib)[1]) is warns
