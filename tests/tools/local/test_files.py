"""CIB_file and CIB_shadow: every command works on that configuration, or refuses."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from pcsx.tool_main import main
from pcsx.tools.local import launcher, limits
from tests.shell.support import EMPTY, Shell, shell

__all__ = ["shell"]


@pytest.fixture(autouse=True)
def no_daemon(monkeypatch: pytest.MonkeyPatch, tmp_path: Path):
    monkeypatch.setenv("PCSX_SOCKET", str(tmp_path / "no-daemon.sock"))


def test_a_command_works_on_the_file_that_cib_file_names(
    shell: Shell, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setenv("CIB_file", str(shell.path))
    ran = shell.bare("configure", "property", "batch-limit=34")
    assert ran.status == 0, ran.err
    assert shell.at("cib-bootstrap-options-batch-limit")["value"] == "34"


def test_an_option_is_stronger_than_the_environment(
    shell: Shell, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
):
    other = tmp_path / "other.xml"
    other.write_bytes(EMPTY)
    monkeypatch.setenv("CIB_file", str(other))
    shell.must("property set batch-limit=34")
    assert other.read_bytes() == EMPTY


@pytest.mark.parametrize("words", ["cluster stop", "resource restart a", "stonith fence n1"])
def test_command_that_needs_the_cluster_refuses_a_file(
    shell: Shell, monkeypatch: pytest.MonkeyPatch, words: str
):
    monkeypatch.setenv("CIB_file", str(shell.path))
    ran = shell.bare(*words.split())
    assert ran.status == 1
    assert "cannot be used while the file" in ran.err
    assert "CIB_file" in ran.err


def test_a_shadow_comes_before_a_file(
    shell: Shell, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
):
    """As libcib has it; a shadow that crm_shadow made is found where that keeps it."""
    monkeypatch.setenv("CIB_shadow_dir", str(tmp_path))
    monkeypatch.setenv("CIB_shadow", "plan")
    monkeypatch.setenv("CIB_file", str(shell.path))
    (tmp_path / "shadow.plan").write_bytes(EMPTY)
    assert shell.bare("property", "set", "batch-limit=34").status == 0
    assert b"batch-limit" in (tmp_path / "shadow.plan").read_bytes()
    assert shell.path.read_bytes() == EMPTY


def test_an_unknown_shadow_is_refused(shell: Shell, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setenv("CIB_shadow", "nosuch")
    ran = shell.bare("property", "set", "batch-limit=34")
    assert ran.status == 1 and "nosuch" in ran.err


def test_crm_attribute_works_on_the_file(
    shell: Shell, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
):
    monkeypatch.setenv("CIB_file", str(shell.path))
    words = ["-t", "crm_config", "-n", "cluster-delay", "-v", "61s"]
    assert main("crm_attribute", words) == 0
    assert shell.at("cib-bootstrap-options-cluster-delay")["value"] == "61s"
    assert main("crm_attribute", [*words[:4], "-G", "-q"]) == 0
    assert capsys.readouterr().out == "61s\n"


def test_cibadmin_prints_the_file(
    shell: Shell, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
):
    shell.must("resource create a ocf:test:Service path=/a")
    monkeypatch.setenv("CIB_file", str(shell.path))
    assert main("cibadmin", ["-Q"]) == 0
    assert 'id="a"' in capsys.readouterr().out


def test_a_tool_refuses_a_file_where_it_needs_the_cluster(
    shell: Shell, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
):
    monkeypatch.setenv("CIB_file", str(shell.path))
    assert main("attrd_updater", ["-N", "n1", "-n", "ping", "-U", "1"]) == 102
    assert "requires a running cluster" in capsys.readouterr().err
    assert shell.path.read_bytes() == EMPTY


@pytest.mark.parametrize("name", ["CIB_file", "CIB_shadow"])
def test_the_launcher_never_asks_the_cluster_then(
    name: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
):
    monkeypatch.setenv(name, "copy")
    monkeypatch.setattr(launcher, "exchange", lambda *_: pytest.fail("the daemon was asked"))
    assert launcher.main("crm_attribute", ["-Q"]) is None
    assert main("crm_attribute", ["-Q"]) != 0 and "copy" in capsys.readouterr().err


PROMOTED = """<cib have-quorum="1" epoch="1" num_updates="0" admin_epoch="0"><configuration>
<crm_config/><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources>
<clone id="db-clone"><meta_attributes id="m"><nvpair id="m1" name="promotable" value="true"/>
</meta_attributes><primitive id="db" class="ocf" provider="test" type="Stateful"/></clone>
</resources><constraints/></configuration><status>{}</status></cib>"""
STATE = """<node_state id="{n}" uname="n{n}" in_ccm="true" crmd="online" join="member"
 expected="member"><lrm id="{n}"><lrm_resources><lrm_resource id="db" class="ocf" provider="test"
 type="Stateful"><lrm_rsc_op id="db_last_0" operation_key="db_{op}_0" operation="{op}" call-id="3"
 rc-code="0" op-status="0" interval="0" transition-key="1:1:0:x" transition-magic="0:0;1:1:0:x"/>
</lrm_resource></lrm_resources></lrm></node_state>"""


def test_an_agent_finds_the_primary_in_a_pipe(tmp_path: Path):
    """As ocf-shellfuncs does: CIB_file=<(cibadmin -Q) crm_mon -1 --output-as=xml."""
    cib = tmp_path / "cib.xml"
    states = STATE.format(n=1, op="promote") + STATE.format(n=2, op="start")
    cib.write_text(PROMOTED.format(states))
    call = f"CIB_file=<(cat {cib}) {sys.executable} -m pcsx.tool_main crm_mon -1 --output-as=xml"
    done = subprocess.run(["bash", "-c", call], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert re.search(r'<resource.*id="db".* role="Promoted".* active="true"', done.stdout)
    assert re.search(r'<resource.*id="db".* role="Unpromoted"', done.stdout)
    assert done.stdout.count('online="true"') == 2


def test_the_status_section_of_a_file_can_be_changed(
    shell: Shell, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
):
    monkeypatch.setenv("CIB_file", str(shell.path))
    for line, shown in [
        ("crm_attribute -l reboot -N n1 -n ping -v 5", ""),
        ("crm_attribute -l reboot -N n1 -n ping -G -q", "5\n"),
        ("crm_attribute -l reboot -N n1 -n ping -D", ""),
        ("crm_ticket -t sales -g --force", ""),
        ("crm_ticket -t sales -G granted", "true\n"),
        ("crm_ticket -t sales -s", ""),
        ("crm_ticket -t sales -S last-granted -v 1780000000", ""),
        ("crm_ticket -l", "sales\tgranted [standby] last-granted='Thu May 28 20:26:40 2026'\n"),
        ("crm_ticket -t sales -C --force", ""),
        ("crm_ticket -w", ""),
    ]:
        name, *words = line.split()
        assert main(name, words) == 0, line
        assert capsys.readouterr().out == shown, line
    assert main("crm_attribute", ["-l", "reboot", "-N", "n1", "-n", "ping", "-G"]) == 105


def test_an_erased_file_has_no_nodes_left(shell: Shell, monkeypatch: pytest.MonkeyPatch):
    shell.must("resource create a ocf:test:Service path=/a", "tag create t a")
    monkeypatch.setenv("CIB_file", str(shell.path))
    assert main("cibadmin", ["--erase"]) == 107 and "a" in shell.ids("primitive")
    assert main("cibadmin", ["--erase", "--force"]) == 0
    assert [each.tag for each in shell.cib.tree.iterfind("configuration/*")] == [
        "crm_config",
        "nodes",
        "resources",
        "constraints",
    ]
    assert not len(shell.cib.tree.find("configuration/nodes"))


@pytest.mark.parametrize("text", ["<cib/>", "<cib><status/></cib>"])
def test_a_file_without_a_configuration_gets_one(
    shell: Shell, monkeypatch: pytest.MonkeyPatch, text: str
):
    shell.path.write_text(text)
    shell.must("resource create a ocf:test:Newer")
    shell.path.write_text(text)
    monkeypatch.setenv("CIB_file", str(shell.path))
    assert main("crm_attribute", ["-n", "batch-limit", "-v", "1"]) == 0
    xml = '<primitive id="b" class="ocf" provider="test" type="Newer"/>'
    assert main("cibadmin", ["-C", "-o", "resources", "-X", xml]) == 0
    assert shell.ids("nvpair") == ["cib-bootstrap-options-batch-limit"]


def test_command_that_needs_no_configuration_works_without_a_cluster(
    capsys: pytest.CaptureFixture[str],
):
    assert main("cibadmin", ["--empty"]) == 0
    assert "<resources/>" in capsys.readouterr().out
    assert main("cibadmin", ["--md5-sum", "-X", "<a/>"]) == 0
    assert len(capsys.readouterr().out) == 33
    assert main("cibadmin", ["-Q"]) == 102


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "iso-8859-1"])
def test_cibadmin_reads_files_in_their_own_encoding(
    shell: Shell, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, encoding: str
):
    declared = encoding.removesuffix("-sig").upper()
    xml = '<primitive id="a" class="ocf" provider="test" type="Newer" description="Z\u00fcrich"/>'
    file = tmp_path / "a.xml"
    text = f'<?xml version="1.0" encoding="{declared}"?>\r\n{xml}\r\n'
    file.write_bytes(text.encode(encoding))
    monkeypatch.setenv("CIB_file", str(shell.path))
    assert main("cibadmin", ["-C", "-o", "resources", "-x", str(file)]) == 0
    assert shell.at("a")["description"] == "Z\u00fcrich"
    assert main("cibadmin", ["-R", "-X", text.replace("Newer", "Service")]) == 0
    assert shell.at("a")["description"] == "Z\u00fcrich"


def test_cibadmin_refuses_a_file_in_another_encoding(
    shell: Shell, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
):
    """Nothing is stored with replaced characters."""
    file = tmp_path / "a.xml"
    file.write_bytes('<primitive id="a" description="Z\u00fcrich"/>'.encode("latin-1"))
    monkeypatch.setenv("CIB_file", str(shell.path))
    assert main("cibadmin", ["-C", "-o", "resources", "-x", str(file)]) == 66
    assert shell.path.read_bytes() == EMPTY


def test_an_xpath_on_a_file_ends_in_time(shell: Shell, monkeypatch: pytest.MonkeyPatch, capsys):
    monkeypatch.setenv("CIB_file", str(shell.path))
    monkeypatch.setattr(limits, "PROCESSOR_S", 0.1)
    assert main("cibadmin", ["-D", "-A", f"{'//*[' * 30}//x{']' * 30}"]) == 1
    assert "was aborted after" in capsys.readouterr().err and shell.path.read_bytes() == EMPTY


@pytest.mark.parametrize(
    "line",
    [
        "stonith_admin -H n1 -c",
        "stonith_admin -F n1",
        "stonith_admin -C n1",
        "crm_resource -C",
        "crm_resource -F -r a -N n1",
        "crmadmin -S n1",
        "attrd_updater -R",
    ],
)
def test_each_request_to_a_daemon_refuses_a_file(shell: Shell, monkeypatch, capsys, line: str):
    monkeypatch.setenv("CIB_file", str(shell.path))
    name, *words = line.split()
    assert main(name, words) == 102 and "requires a running cluster" in capsys.readouterr().err
