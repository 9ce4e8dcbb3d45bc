"""The web UI shows a service's whole definition, and only its own constraints."""

import pytest

from pcsx.cib.document import Cib
from pcsx.errors import Failed
from pcsx.shell.web.definition import definition_of

CIB = Cib.from_bytes(b"""<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0"
admin_epoch="0"><configuration><crm_config/><nodes/><resources>
<template id="t" class="ocf" provider="pcsx" type="dummy"><instance_attributes id="ti">
<nvpair id="tp" name="port" value="80"/></instance_attributes></template>
<group id="shop"><primitive id="ip" template="t"><instance_attributes id-ref="shared"/>
<operations><op id="o" name="monitor" interval="5s"/></operations></primitive></group>
<primitive id="other" class="systemd" type="cron"><instance_attributes id="shared">
<nvpair id="p" name="ip" value="192.0.2.1"/></instance_attributes></primitive>
</resources><constraints>
<rsc_location id="a" rsc-pattern="^sh" node="by-pattern" score="1"/>
<rsc_location id="b" rsc-pattern="!^sh" node="by-inverse" score="1"/>
<rsc_location id="c" rsc="all" node="by-tag" score="1"/>
<rsc_location id="d" rsc="other" node="foreign" score="1"/>
<rsc_order id="e" first="other" then="ip"/>
</constraints><tags><tag id="all"><obj_ref id="shop"/></tag></tags></configuration><status/>
</cib>""")


def test_member_has_what_its_template_and_references_add():
    group, member = definition_of(CIB, "shop")["parts"]
    assert (group["kind"], member["agent"]) == ("group", "ocf:pcsx:dummy")
    assert member["parameters"] == [["ip", "192.0.2.1", ""], ["port", "80", "from t"]]
    assert member["operations"] == [["monitor", "interval=5s"]]


def test_constraints_are_found_by_member_tag_and_pattern():
    text = str(definition_of(CIB, "shop")["constraints"])
    assert all(words in text for words in ("by-pattern", "by-tag", "start other then start ip"))
    assert "by-inverse" not in text and "foreign" not in text


def test_unknown_service_is_one_clear_error():
    with pytest.raises(Failed, match="nothing"):
        definition_of(CIB, "nothing']")
