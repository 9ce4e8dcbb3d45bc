"""The recipe `vm`, the checks of a guest's hosts, and `pcsx vm`."""

import json
import struct
from pathlib import Path
from xml.sax.saxutils import quoteattr

import pytest

from pcsx.agents.bundled.facts import backing_file
from pcsx.catalog.vm import VIRTUAL_DOMAIN, VM_AGENT
from pcsx.cib.document import Cib
from pcsx.errors import Failed, Severity
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.start_checks import StartCheck
from pcsx.services import checks as agents
from pcsx.services.vm.domain_xml import compact_xml, indented_xml
from pcsx.shell.services.vm.commands.conversion import translate_parameters
from pcsx.shell.services.vm.commands.definitions import refuse_second_resource
from pcsx.text.redact import redacted
from tests.rigs.libvirt import domain_xml, uuid_of
from tests.services.recipes.recipes_support import resolve
from tests.shell.support import Shell

DISK = "<disk><source file='/shared/a'/></disk>"
GUEST = domain_xml("vm1", devices=DISK)
OTHER_UUID = uuid_of("other")
HOST_MODEL = "<mode name='host-model' supported='yes'><model>EPYC</model></mode>"


def host(name="n1", files=None, *, errors=None, running="") -> MachineFacts:
    """Return a host with libvirt. *errors* has virsh's message by a part of its command line."""
    files = {"/shared/a": "", "/local": ""} | (files or {})

    def virsh(request: str) -> dict:
        uri, _, verb, *options = json.loads(request)
        line = " ".join((uri, verb, *options))
        error = next((text for part, text in (errors or {}).items() if part in line), "")
        out = {"domuuid": running, "net-list": "default\n", "domcapabilities": HOST_MODEL}
        return {"status": int(bool(error)), "out": out.get(verb, ""), "err": f"error: {error}"}

    def ask(question: str, about: str) -> object:
        mount = "/shared" if about.startswith("/shared") else "/"
        links = json.dumps([{"ifname": "br0"}]) if about.startswith("addresses") else ""
        answers = {
            "path": {"kind": "file" * (about in files), "mount": mount, "real": about},
            "text": files.get(about, ""),
            "lines": files.get(about, "").splitlines(),
            "backing_file": files.get(about, "").split(),
            "program": about,
            "query": {"status": 0, "out": links, "err": ""},
        }
        return virsh(about) if question == "virsh" else answers[question]

    return MachineFacts(name, ask)


def survey(*nodes: MachineFacts, **given: str) -> tuple[dict[str, str], list]:
    """Return the agent and the parameters that the recipe configures, and its findings."""
    spec, nodes_survey = resolve("vm id=vm1 config=/vm1.xml", *nodes, **given)
    primitive = spec.build_all()[0]
    params = {part.get("name"): part.get("value") for part in primitive.walk()}
    findings = [*nodes_survey.site.findings, *nodes_survey.check_prerequisites("vm1", spec)]
    return params | {"agent": primitive.get("type")}, findings


def test_recipe_stores_the_definition_that_one_node_has():
    xml = GUEST.replace("<devices>", '\n <description>a "b" \\\n#c $id</description>\n<devices>')
    params, findings = survey(host("n1"), host("n2", {"/vm1.xml": xml}))
    assert (params["agent"], params["uuid"], findings) == ("vm", uuid_of("vm1"), [])
    assert '<description>a "b" \\&#10;#c $id</description><devices>' in params["definition"]


def test_recipe_takes_the_uuid_of_the_running_guest():
    xml = GUEST.replace(f"<uuid>{uuid_of('vm1')}</uuid>", "")
    params, _ = survey(host("n1", {"/vm1.xml": xml}), host("n2", running=OTHER_UUID))
    assert params["uuid"] == OTHER_UUID


@pytest.mark.parametrize(
    ("other", "message"),
    [
        (host("n2", running=OTHER_UUID), f"{OTHER_UUID} in libvirt on n2"),
        (host("n2", {"/vm1.xml": domain_xml("vm1", 512)}), "one version on n1 and one"),
        (host("n2", {"/vm1.xml": "<domain><name>"}), "not well-formed"),
    ],
)
def test_recipe_refuses_an_ambiguous_guest(other: MachineFacts, message: str):
    with pytest.raises(Failed, match=message):
        survey(host("n1", {"/vm1.xml": GUEST}), other)


def test_recipe_keeps_virtual_domain_where_the_new_agent_cannot_run():
    files = {"/vm1.xml": GUEST}
    params, findings = survey(host("n1", files), host("n2", files), hypervisor="xen:///system")
    assert params["agent"] == "VirtualDomain"
    assert [finding.severity for finding in findings] == [Severity.WARNING]


@pytest.mark.parametrize(
    ("devices", "more", "options", "message", "is_risk"),
    [
        ("<disk><source dev='/dev/x'/></disk>", "", {}, "disk /dev/x does not exist", False),
        (
            "<disk><source file='/local'/></disk>",
            "",
            {},
            "/local is on the node's local disk",
            True,
        ),
        (
            "<disk><driver type='qcow2'/><source file='/shared/top'/></disk>",
            "",
            {"files": {"/shared/top": "middle qcow2", "/shared/middle": "/base raw"}},
            "backing file /base does not exist",
            False,
        ),
        ("<interface type='bridge'><source bridge='br1'/></interface>", "", {}, "br1", False),
        ("<interface type='network'><source network='lan'/></interface>", "", {}, "lan", False),
        (
            "<tpm><backend type='emulator'><source path='/shared/a'/></backend></tpm>",
            "",
            {},
            "deletes the guest's TPM",
            True,
        ),
        ("", "<os><nvram>/vars.fd</nvram></os>", {}, "NVRAM /vars.fd is on the node's local", True),
        ("", "", {"files": {"/etc/libvirt/qemu/autostart/vm1.xml": ""}}, "at boot", True),
        ("", "", {"errors": {"///system uri": "refused"}}, "not responding (refused)", False),
        ("", "", {"errors": {"--virttype=kvm": "no KVM"}}, "type of guest (no KVM)", False),
        (
            "",
            "<cpu><model>EPYC</model></cpu>",
            {"errors": {"compare": "incompatible: avx"}},
            "CPU model (incompatible: avx)",
            False,
        ),
        ("", "", {"errors": {"//n2/system?no_tty=1": "denied"}}, "cannot log in to n2", True),
        (
            "",
            "<cpu mode='host-passthrough'/>",
            {"errors": {"n2/system?no_tty=1 hypervisor-cpu": "incompatible"}},
            "n2 lacks",
            True,
        ),
    ],
)
def test_recipe_and_readiness_of_both_agents_report_what_a_host_lacks(
    devices: str, more: str, options: dict, message: str, is_risk: bool
):
    xml = domain_xml("vm1", devices=devices, more=more)
    node = host(**options | {"files": {"/vm1.xml": xml} | options.get("files", {})})
    _, findings = survey(node, host("n2"))
    assert message in findings[0].text
    params = (("config", "/vm1.xml"), ("definition", xml), ("migration_transport", "ssh"))
    for agent in (VM_AGENT, VIRTUAL_DOMAIN):
        (unmet,) = agents.unmet_by(StartCheck("vm1", agent, params, peers=("n2",)), node)
        assert message in unmet.text and unmet.is_risk == is_risk


def test_formatting_keeps_texts_and_prefixes():
    xml = """<?xml version="1.0"?>
<domain xmlns:q='urn:q'> <!-- <a> -->
  <q:arg a='x > y'
     b="'"/><empty></empty>
  <text> a<![CDATA[<b>]]></text>
</domain>"""
    compact = compact_xml(xml)
    assert compact == (
        """<domain xmlns:q='urn:q'><q:arg a='x > y' b="'"/><empty></empty>"""
        "<text> a&lt;b&gt;</text></domain>"
    )
    assert indented_xml(compact).count("\n  <") == 3
    assert compact_xml(indented_xml(compact)) == compact


def test_conversion_keeps_the_way_of_migration():
    assert translate_parameters({"config": "/a", "migration_transport": "ssh"}) == {}
    old = {"migration_transport": "tls", "migration_network_suffix": "-m", "force_stop": "true"}
    assert translate_parameters(old | {"migration_speed": "100"}) == {
        "remoteuri": "qemu+tls://%n-m/system",
        "migrateuri": "tcp://%n-m",
        "migrate_options": "--bandwidth 100",
        "shutdown_mode": "destroy",
    }


@pytest.mark.slow
def test_definition_is_edited_without_showing_or_losing_its_password(shell: Shell, tmp_path: Path):
    file = tmp_path / "vm1.xml"
    file.write_text(domain_xml("vm1", devices="<graphics type='vnc' passwd='hunter22'/>"))
    recipe = f"recipe run vm id=vm1 config={file} --force"
    shell.must(recipe)
    assert "<graphics type='vnc' passwd='********'/>" in shell("vm show vm1").out
    assert "hunter22" not in redacted(shell("configure show").out)
    assert "already manages" in shell(recipe.replace("id=vm1", "id=copy")).err
    file.write_text(shell("vm show vm1").out.replace("262144", "524288"))
    shell.must(f"vm define vm1 {file}")
    shown = shell("vm show vm1 --show-secrets").out
    assert "524288" in shown and "hunter22" in shown
    file.write_text(domain_xml("other"))
    assert "in the cluster" in shell(f"vm define vm1 {file} --force").err
    file.unlink()
    before = shell.path.read_bytes()
    shell.must(f"{recipe} --idempotent")
    assert shell.path.read_bytes() == before


def test_copied_guest_cannot_keep_the_name_or_the_disk_of_the_original():
    def check(original: str, copy: str) -> None:
        cib = Cib.from_bytes(
            "<cib><configuration><resources><primitive id='vm1' class='ocf' provider='pcsx' "
            "type='vm'><instance_attributes id='a'><nvpair id='d' name='definition' "
            f"value={quoteattr(original)}/></instance_attributes></primitive></resources>"
            "</configuration></cib>".encode()
        )
        refuse_second_resource(cib, "copy", copy, OTHER_UUID, ())

    with pytest.raises(Failed, match="already writes to /shared/a"):
        check(GUEST, domain_xml("copy", devices=DISK))
    with pytest.raises(Failed, match="already manages a guest named vm1"):
        check(GUEST, domain_xml("vm1"))
    for mark in ("<shareable/>", "<readonly/>"):
        disk = DISK.replace("</disk>", f"{mark}</disk>")
        check(domain_xml("vm1", devices=disk), domain_xml("copy", devices=disk))


@pytest.mark.parametrize(("error", "count"), [("XML error: Invalid bus", 1), ("unsupported", 0)])
def test_definition_that_libvirt_cannot_parse_is_reported(error, count):
    _, findings = survey(host(files={"/vm1.xml": GUEST}, errors={"domxml-to-native": error}))
    assert sum("libvirt rejects" in str(finding) for finding in findings) == count


@pytest.mark.parametrize("backing", ["nbd://server/base qcow2", "/shared/raw raw"])
def test_only_qcow2_files_are_searched_for_backing_files(backing: str):
    xml = domain_xml("vm1", devices=DISK.replace("<source", "<driver type='qcow2'/><source"))
    files = {"/vm1.xml": xml, "/shared/a": backing, "/shared/raw": "/missing raw"}
    assert survey(host(files=files))[1] == []


def test_backing_file_is_read_from_the_qcow2_header(tmp_path: Path):
    image = tmp_path / "image"
    header = struct.pack(">4sIQI80xI", b"QFI\xfb", 3, 144, 4, 104)
    extensions = struct.pack(">II8sII8s8x", 1, 1, b"x", 0xE2792ACA, 3, b"raw")
    image.write_bytes(header + extensions + b"base")
    assert backing_file(str(image)) == ["base", "raw"]
    for content in (header, bytes(200)):
        image.write_bytes(content)
        assert backing_file(str(image)) == []


@pytest.mark.slow
def test_health_check_that_a_reboot_would_fail_gets_a_warning(shell: Shell, tmp_path: Path):
    (tmp_path / "vm1.xml").write_text(domain_xml("vm1"))
    shell.must(f"recipe run vm id=vm1 config={tmp_path}/vm1.xml --force")
    assert shell("resource check add vm1 tcp://192.0.2.9:25").err == ""
    shell.must("resource meta vm1 pcsx-reboot-time=0")
    assert (
        "vm1 might be powered off if you reboot it from inside"
        in shell("resource check add vm1 tcp://192.0.2.9:22").err
    )
    assert shell("resource check add vm1 tcp://192.0.2.9:80 interval=10s misses=9").err == ""
