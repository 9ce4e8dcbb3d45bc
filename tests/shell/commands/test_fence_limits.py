"""Status and `why` say which limit keeps a node from being fenced, and what ends it."""

from tests.shell.support import Shell

STATE = """<node_state id="{id}" uname="n{id}" in_ccm="true" crmd="online" join="member"
 expected="member"><transient_attributes id="{id}"><instance_attributes id="s{id}">
 <nvpair id="a{id}" name="{name}" value="{value}"/></instance_attributes></transient_attributes>
 <lrm id="{id}"><lrm_resources><lrm_resource id="db" class="ocf" provider="x" type="x">
 <lrm_rsc_op id="db_last_0" operation="stop" operation_key="db_stop_0" call-id="1" rc-code="{rc}"
 op-status="0" interval="0" transition-key="1:1:0:x" transition-magic="0:{rc};1:1:0:x"/>
 </lrm_resource></lrm_resources></lrm></node_state>"""


def write(shell: Shell, name: str, value: str, *, rc: int = 0, agent: str = "fence_test") -> None:
    states = STATE.format(id=1, name=name, value=value, rc=rc)
    states += STATE.format(id=2, name=name, value=value, rc=0)
    shell.path.write_text(
        '<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0" '
        'have-quorum="1"><configuration><crm_config/><nodes><node id="1" uname="n1"/>'
        '<node id="2" uname="n2"/></nodes><resources><primitive id="db" class="ocf" provider="x" '
        f'type="x"/><primitive id="d" class="stonith" type="{agent}"/></resources><constraints/>'
        f"</configuration><status>{states}</status></cib>"
    )


def test_a_cleanup_is_the_remedy_for_a_resource_that_is_kept_off(shell: Shell):
    write(shell, "#kept-off:db", "its failed stop had n1 fenced twice")
    printed = shell("why db").out
    assert "db is suspended, because its failed stop had n1 fenced twice" in printed
    assert "pcsx resource cleanup db" in printed and "Would it run then?  yes" in printed
    assert shell("status").out.count("is suspended") == 1


def test_a_node_that_quorum_depends_on_is_said_not_to_be_fenced(shell: Shell):
    write(shell, "#holds-quorum", "true", rc=1)
    assert (
        "n1, and that node cannot be fenced without losing quorum" in shell("why --fenced n1").out
    )
    write(shell, "other", "true", rc=1)
    assert "n1 is fenced" in shell("why --fenced n1").out


def test_status_is_critical_if_the_only_fence_device_needs_sbd(shell: Shell):
    write(shell, "other", "true", agent="fence_sbd")
    printed = shell("status --check").out
    assert printed.startswith("CRITICAL") and "Fence device d cannot fence any node" in printed
