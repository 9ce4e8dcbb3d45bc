"""Deleting a resource that is running, and is unmanaged or provides storage."""

import pytest

from tests.pe.small import cluster, primitive, started
from tests.shell.support import Shell

CIB = """<cib epoch="1" num_updates="0" admin_epoch="0" validate-with="pacemaker-3.9"
 have-quorum="1"><configuration><crm_config/><nodes><node id="1" uname="n1"/></nodes><resources>
<primitive id="app" class="ocf" provider="pcsx" type="{agent}"><meta_attributes id="m">
<nvpair id="managed" name="is-managed" value="{managed}"/></meta_attributes></primitive>
</resources><constraints/></configuration><status>
<node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member">
<lrm id="1"><lrm_resources><lrm_resource id="app" class="ocf" provider="pcsx" type="{agent}">
<lrm_rsc_op id="app_last_0" operation="monitor" call-id="1" rc-code="{rc}" op-status="0"
 interval="0"/></lrm_resource></lrm_resources></lrm></node_state></status></cib>"""
MESSAGE = "app is unmanaged, but deleting it will stop it on n1"


def load(shell: Shell, agent="vm", managed="false", rc=0) -> None:
    shell.path.write_text(CIB.format(agent=agent, managed=managed, rc=rc))


def test_running_guest_is_deleted_only_with_force(shell: Shell):
    load(shell)
    assert MESSAGE in shell("resource delete app").err
    assert "primitive app" in shell("configure show").out
    shell.must("resource delete app --force")


def test_other_resource_is_deleted_with_a_warning(shell: Shell):
    load(shell, agent="dummy")
    assert MESSAGE in shell("resource delete app").err
    assert "primitive app" not in shell("configure show").out


@pytest.mark.parametrize("options", [{"managed": "true"}, {"rc": 7}])
def test_managed_or_stopped_guest_is_deleted_without_a_warning(shell: Shell, options):
    load(shell, **options)
    assert "unmanaged" not in shell("resource delete app").err
    assert "primitive app" not in shell("configure show").out


def test_guest_that_will_keep_running_is_deleted(shell: Shell):
    load(shell)
    shell.must("property set stop-orphan-resources=false")
    shell.must("resource delete app")


@pytest.mark.parametrize(
    ("agent", "deleted", "warns"),
    [("Filesystem", "disk", True), ("Filesystem", "disk app", False), ("Dummy", "disk", False)],
)
def test_service_that_outlives_its_storage_is_announced(shell: Shell, agent, deleted, warns):
    disk = f'<primitive id="disk" class="ocf" provider="heartbeat" type="{agent}"/>'
    histories = {"a": started("disk") + started("app")}
    cib = cluster(f'<group id="g">{disk}{primitive("app")}</group>', histories=histories)
    shell.path.write_bytes(cib.to_bytes())
    ran = shell(f"resource delete {deleted}")
    assert not ran.status
    assert ("app might fail without the storage that disk provides" in ran.err) == warns
