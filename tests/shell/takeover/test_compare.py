"""The decisions of a takeover: is it the same cluster, and would pcsx leave it alone?"""

import pytest

from pcsx.cib.document import Cib
from pcsx.errors import Failed
from pcsx.shell.takeover import compare, pacemaker
from pcsx.shell.takeover.progress import TakeoverProgress
from tests.shell.takeover.compare_support import BUNDLE, PROBE, REMOTE, cib, with_resource

MAINTENANCE = '<nvpair id="o-m" name="maintenance-mode" value="true"/>'


def test_places_name_node_and_role():
    assert compare.resource_locations(cib(("n1", "a"))) == {"a": ("n1 (Started)",)}


def test_a_resource_found_elsewhere_or_nowhere_is_an_error():
    before = compare.resource_locations(cib(("n1", "a"), ("n2", "b")))
    assert list(compare.compare_locations(before, before)) == []
    after = compare.resource_locations(cib(("n2", "a")))
    found = {finding.subject: finding.text for finding in compare.compare_locations(before, after)}
    assert found == {
        "a": "a is running on n1 (Started) according to Pacemaker, but on n2 (Started) according "
        "to pcsx",
        "b": "b is running on n2 (Started) according to Pacemaker, but on no node according "
        "to pcsx",
    }


def test_only_what_would_change_a_service_disturbs():
    whole = cib(("n1", "a"), ("n2", "b"), options=MAINTENANCE)
    assert compare.disruptive_actions(whole) == []
    (step,) = compare.disruptive_actions(cib(("n1", "a"), options=MAINTENANCE))
    assert (step.do, step.resource) == ("start", "b")


def test_running_lock_manager_is_not_taken_over():
    def with_locks(old: Cib) -> Cib:
        text = old.to_bytes().decode()
        return Cib.from_bytes(
            text.replace('"pcsx" type="dummy"', '"pacemaker" type="controld"', 2).encode()
        )

    assert [finding.code for finding in compare.check_pacemaker_ready(with_locks(cib()))] == []
    (finding,) = compare.check_pacemaker_ready(with_locks(cib(("n1", "a"))))
    assert (finding.code, finding.subject, finding.force) == ("takeover-locks", "a", "")


GUEST = """<primitive id="vm" class="ocf" provider="pcsx" type="dummy"><meta_attributes id="vm-m">
<nvpair id="vm-r" name="remote-node" value="guest"/></meta_attributes></primitive>"""


@pytest.mark.parametrize(
    ("resource", "subject", "way"),
    [
        (REMOTE, "far", "Afterwards, run: pcsx cluster node add-remote far 192.0.2.9"),
        (GUEST, "vm", "Afterwards, run: pcsx cluster node add-guest guest vm remote-addr=guest"),
    ],
)
def test_a_node_with_a_remote_daemon_is_taken_out_first(resource: str, subject: str, way: str):
    (finding,) = compare.check_pacemaker_ready(with_resource(resource))
    assert (finding.code, finding.subject) == ("takeover-remote", subject)
    assert finding.hint.endswith(way)


def test_a_bundle_is_taken_over_while_it_is_stopped():
    assert list(compare.check_pacemaker_ready(with_resource(BUNDLE))) == []
    container = PROBE.format("box-podman-0", 0).replace(
        '"pcsx" type="dummy"', '"heartbeat" type="podman"'
    )
    (finding,) = compare.check_pacemaker_ready(with_resource(BUNDLE, history=container))
    assert (finding.code, finding.subject) == ("takeover-remote", "box")
    assert "crm_resource -r box -m -p target-role -v Stopped" in finding.hint
    assert finding.hint.endswith("Afterwards, run: pcsx resource enable box")


def test_constraints_that_pcs_deletes_with_a_remote_node_are_named():
    text = with_resource(REMOTE).to_bytes().decode()
    where = '<constraints><rsc_location id="there" rsc="a" node="far" score="9"/></constraints>'
    (finding,) = compare.check_pacemaker_ready(
        Cib.from_bytes(text.replace("<constraints/>", where).encode())
    )
    assert (
        "delete-remote far (pcs also deletes the constraints there). Afterwards, run: "
        in finding.hint
    )


@pytest.mark.parametrize("value", ["", "false", "true"])
def test_maintenance_is_set_once_and_taken_out(value: str):
    for old in (cib(), cib(options=MAINTENANCE)):
        new = compare.with_maintenance(old, value)
        assert compare.maintenance_of(new) == value
        assert new.to_bytes().count(b'name="maintenance-mode"') == bool(value)


def test_node_on_which_only_corosync_runs_is_not_taken_over():
    joined = 'uname="n2" in_ccm="true" crmd="online" join="member" expected="member"'
    pending = 'uname="n2" in_ccm="true" crmd="offline" join="down" expected="down"'
    old = Cib.from_bytes(cib().to_bytes().replace(joined.encode(), pending.encode()))
    assert [finding.subject for finding in compare.check_pacemaker_ready(old)] == ["n2"]


def test_corosync_conf_names_cluster_nodes_and_links(tmp_path):
    path = tmp_path / "corosync.conf"
    path.write_text(
        "totem {\n version: 2\n cluster_name: shop\n}\nnodelist {\n"
        " node {\n  name: n1\n  ring0_addr: 192.0.2.1\n  ring1_addr: 198.51.100.1\n }\n"
        " node {\n  nodeid: 2\n  ring0_addr: n2.example\n }\n}\n"
    )
    name, nodes = pacemaker.read_cluster_nodes(str(path), {})
    assert name == "shop"
    assert [(node.name, node.addresses) for node in nodes] == [
        ("n1", ("192.0.2.1", "198.51.100.1")),
        ("n2.example", ("n2.example",)),
    ]
    path.write_text("totem {\n version: 2\n}\n")
    with pytest.raises(Failed, match="does not list any nodes"):
        pacemaker.read_cluster_nodes(str(path), {})


def test_progress_outlives_the_command(tmp_path, monkeypatch):
    monkeypatch.setenv("PCSX_STATE", str(tmp_path))
    assert TakeoverProgress.read().done == []
    TakeoverProgress("shop", "false", ["found"]).write()
    assert TakeoverProgress.read() == TakeoverProgress("shop", "false", ["found"])
    kept = TakeoverProgress.read().keep_configuration(b"<cib/>")
    assert kept.stat().st_mode & 0o777 == 0o600
    TakeoverProgress.read().forget()
    assert TakeoverProgress.read().done == []


@pytest.mark.parametrize(("value", "codes"), [("id", ["takeover-keys"]), ("hash", [])])
def test_keys_on_disks_must_be_the_same_for_both_clusters(value: str, codes: list[str]):
    device = f"""<primitive id="s" class="stonith" type="fence_scsi"><instance_attributes id="s-i">
    <nvpair id="s-k" name="key_value" value="{value}"/></instance_attributes></primitive>"""
    assert [
        finding.code for finding in compare.check_pacemaker_ready(with_resource(device))
    ] == codes


def test_takeover_stops_if_systemd_does_not_report_sbd(monkeypatch: pytest.MonkeyPatch, tmp_path):
    def time_out(*_: str) -> str:
        raise Failed("systemctl did not respond within 60 s")

    monkeypatch.setattr(pacemaker, "_SYSTEMD_DIR", str(tmp_path))
    monkeypatch.setattr(pacemaker, "call", time_out)
    with pytest.raises(Failed, match="did not respond"):
        pacemaker.runs_sbd()
