"""Helpers that `test_takeover_steps.py` shares with other tests."""

from pcsx.cib.document import Cib

HEAD = """<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0"
 admin_epoch="0" have-quorum="1">"""
PROBE = """<lrm_resource id="{0}" class="ocf" provider="pcsx" type="dummy">
 <lrm_rsc_op id="{0}_last_0" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"
 operation="monitor" operation_key="{0}_monitor_0" call-id="1" rc-code="{1}" op-status="0"
 interval="0" transition-key="1:1:7:x" transition-magic="0:{1};1:1:7:x"/></lrm_resource>"""


def cib(*running: tuple[str, str], options: str = "", more: str = "") -> Cib:
    """Two nodes with the resources a and b; *running*: (node, resource) that run."""
    states = ""
    for name, id in (("n1", "1"), ("n2", "2")):
        ran = "".join(
            PROBE.format(resource, 0 if (name, resource) in running else 7)
            for resource in ("a", "b")
        )
        states += (
            f'<node_state id="{id}" uname="{name}" in_ccm="true" crmd="online" join="member" '
            f'expected="member">{more}<lrm id="{id}"><lrm_resources>{ran}</lrm_resources></lrm>'
            "</node_state>"
        )
    return Cib.from_bytes(
        f"""{HEAD}<configuration><crm_config><cluster_property_set id="o">
        <nvpair id="o-s" name="stonith-enabled" value="false"/>{options}</cluster_property_set>
        </crm_config><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources>
        <primitive id="a" class="ocf" provider="pcsx" type="dummy"/>
        <primitive id="b" class="ocf" provider="pcsx" type="dummy"/></resources><constraints/>
        </configuration><status>{states}</status></cib>""".encode()
    )


REMOTE = """<primitive id="far" class="ocf" provider="pacemaker" type="remote">
<instance_attributes id="far-i"><nvpair id="far-s" name="server" value="192.0.2.9"/>
</instance_attributes></primitive>"""
BUNDLE = """<bundle id="box"><podman image="i"/><network control-port="3121"/>
<primitive id="inner" class="ocf" provider="pcsx" type="dummy"/></bundle>"""


def with_resource(text: str, *, history: str = "") -> Cib:
    """Return the cluster with one more resource, and one more history on each node."""
    whole = cib().to_bytes().decode().replace("</resources>", f"{text}</resources>")
    return Cib.from_bytes(whole.replace("</lrm_resources>", f"{history}</lrm_resources>").encode())
