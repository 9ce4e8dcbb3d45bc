"""A compatibility command exits with 0 only if it has the effect of the peer's command."""

import pickle
from dataclasses import replace

import pytest
from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.evaluate import moment_of
from pcsx.tools.call import followed
from pcsx.tools.local.files import facts_of
from tests.tools.peer_names import peer, primitive, values
from tests.tools.support import answer

__all__ = ["peer"]

STARTED = primitive("a", values("a", "target-role", "Started"))
GROUP = f"<group id='g'>{STARTED}{primitive('b')}</group>"
CLONE = f"<clone id='c'>{STARTED}</clone>"
CLONED_GROUP = f"<clone id='c'>{GROUP}</clone>"
UNIT = "class='systemd' type='cron'"
LOCATION = "<rsc_location id='near' rsc='a' node='n1' score='5'/>"


@pytest.mark.parametrize(
    ("resources", "words", "stopped"),
    [
        (GROUP, "-r g", "a g"),
        (GROUP, "-r b", "b"),
        (GROUP, "-r g --force", "g"),
        (CLONE, "-r c", "a"),
        (CLONED_GROUP, "-r c", "c"),
        (CLONED_GROUP, "-r g", "c"),
    ],
)
def test_meta_attribute_reaches_members_with_their_own_value(peer, resources, words, stopped):
    peer.write(resources)
    peer.must(f"crm_resource {words} --meta -p target-role -v Stopped")
    roles = peer.owners("target-role")
    assert sorted(id for id, role in roles.items() if role == "Stopped") == stopped.split()


@pytest.mark.parametrize(("resources", "id"), [(GROUP, "g"), (CLONE, "c")])
def test_deleting_a_meta_attribute_reaches_members(peer, resources, id):
    peer.write(resources)
    peer.must(f"crm_resource -r {id} --meta -d target-role")
    assert not peer.owners("target-role")


def test_parameter_with_the_name_of_a_meta_attribute_is_refused(peer):
    peer.write(STARTED)
    assert "--meta" in peer("crm_resource -r a -p target-role -v Stopped").err
    assert not peer.select("//instance_attributes")


@pytest.mark.parametrize(
    ("resources", "line"),
    [(CLONE, "stop c"), (CLONED_GROUP, "stop c"), (GROUP, "meta g set target-role Stopped")],
)
def test_crm_stop_leaves_no_member_started(peer, resources, line):
    peer.write(resources)
    peer.must(f"crm resource {line}")
    assert set(peer.owners("target-role").values()) == {"Stopped"}


@pytest.mark.parametrize("line", ["resource maintenance a off", "maintenance off a"])
def test_maintenance_of_a_cloned_resource_ends_on_the_clone(peer, line):
    peer.write(f"<clone id='c'>{primitive('a')}{values('c', 'maintenance', 'true')}</clone>")
    peer.must(f"crm {line}")
    assert peer.owners("maintenance") == {"c": "false"}


def test_crm_param_of_a_clone_is_a_parameter(peer):
    peer.write(CLONE)
    peer.must("crm resource param c set size 7")
    assert peer.select("//clone/instance_attributes/nvpair/@value") == ["7"]
    peer.must("crm resource param c delete size")
    assert not peer.owners("size")


def test_unclone_of_a_group_member_leaves_the_others_cloned(peer):
    peer.write(CLONED_GROUP)
    peer.must("pcs resource unclone b")
    assert peer.select("//clone//primitive/@id") == ["a"]
    peer.must("pcs resource unclone a")
    assert sorted(peer.select("//resources/*/@id")) == ["a", "b"]


def test_old_master_element_stops_being_promotable(peer):
    peer.write(f"<master id='c'>{STARTED}</master>")
    peer.must("pcs resource update c meta promotable=")
    assert (peer.select("//clone/@id"), peer.owners("promotable")) == (["c"], {})


def test_unmanage_marks_the_bundle_itself(peer):
    engine = "<podman image='web'/><network control-port='3121'/>"
    peer.write(f"<bundle id='box'>{engine}{primitive('a')}</bundle>")
    peer.must("pcs resource unmanage box")
    assert peer.owners("is-managed") == {"box": "false", "a": "false"}


@pytest.mark.parametrize(
    ("line", "script"),
    [
        ("crm -F", "resource stop a"),
        ("crm -FR -D plain", "resource\nstop a"),
        ("crm -f - -F", "resource stop a"),
        ("crm resource", "stop a"),
        ("crm -F resource", "meta a set target-role Stopped"),
    ],
)
def test_crm_reads_commands_from_standard_input(peer, line, script):
    peer.write(STARTED)
    peer.must(line, stdin=f"{script}\n")
    assert peer.owners("target-role") == {"a": "Stopped"}


@pytest.mark.parametrize(
    "line", ["resource param a show size", "resource meta a get target-role", "node show n1"]
)
def test_line_of_a_script_prints_what_the_arguments_print(peer, line):
    peer.write(primitive("a", values("a", "size", "7", "instance_attributes")))
    expected = peer.must(f"crm {line}")
    assert peer.must("crm -F -f -", stdin=f"{line}\n") == expected
    assert peer.must("crm", stdin=line.replace(" ", "\n", 1)) == expected


@pytest.mark.parametrize("in_script", [False, True])
def test_crm_with_a_shadow_changes_only_the_shadow(peer, in_script):
    peer.write(STARTED)
    shadow = peer.path.with_name("shadow.plan")
    shadow.write_text(before := peer.path.read_text())
    line = "resource meta a set target-role Stopped"
    peer.must("crm -c plan" if in_script else f"crm -c plan {line}", stdin=line)
    assert "Stopped" in shadow.read_text()
    assert peer.path.read_text() == before


@pytest.mark.parametrize(
    ("line", "script"),
    [
        ("crm -F", "configure\ngroup g a\nlocation later a 1: n2\ncommit"),
        ("crm -F", "configure clone g a\nconfigure location later a 1: n2"),
        ("crm -F configure load update -", "location later a 1: n2\ngroup g a"),
    ],
)
def test_new_container_takes_over_only_earlier_constraints(peer, line, script):
    peer.write(primitive("a"), constraints=LOCATION)
    peer.must(line, stdin=f"{script}\n")
    assert peer.select("//rsc_location/@rsc") == ["g", "a"]


def test_filter_removes_the_properties_and_defaults_that_its_output_lacks(peer):
    defaults = f"<rsc_defaults>{values('d', 'priority', '3')}</rsc_defaults>"
    peer.write(sections=defaults)
    peer.must("crm configure property batch-limit=9")
    ids = peer.select("//nvpair/@id")
    peer.must("crm configure filter cat")
    assert peer.select("//nvpair/@id") == ids
    peer.must("crm configure filter", "sed -e s/batch-limit=9// -e s/priority/failure-timeout/")
    assert peer.select("//nvpair/@name") == ["stonith-enabled", "failure-timeout"]


@pytest.mark.parametrize(
    "member",
    [primitive("u", agent=UNIT), f"<group id='g'>{primitive('u', agent=UNIT)}</group>"],
)
def test_promotable_clone_of_a_unit_is_an_error(peer, member):
    peer.write(f"<clone id='c'>{member}</clone>")
    peer.must("crm_verify -L")
    assert "promot" in peer("pcs resource meta c promotable=true").err
    assert not peer.owners("promotable")
    peer.must("pcs resource meta c promotable=true --force")
    assert peer("crm_verify -L").status == 78
    peer.must("pcs resource meta c priority=1")


@pytest.mark.parametrize("command", ["--commit", "--delete"])
def test_shadow_other_than_the_active_one_needs_force(peer, monkeypatch, command):
    monkeypatch.setenv("CIB_shadow", "new")
    assert "not the active shadow" in peer(f"crm_shadow {command} old").err


def test_digests_follow_the_interval_and_timeout_of_a_monitor(peer):
    peer.write(STARTED)
    line = "crm_resource --digests -r a -N n1"
    outputs = {
        peer.must(line),
        peer.must(line, "CRM_meta_interval=10000", "CRM_meta_timeout=20000"),
        peer.must(line, "CRM_meta_interval=10000", "CRM_meta_timeout=30000"),
    }
    assert len(outputs) == 3
    assert peer(line, "CRM_meta_interval=10000").status == 3


@pytest.mark.parametrize(
    "resources",
    [
        primitive("a", values("a", "target-role", "Promoted")),
        primitive("a", values("a", "requires", "fencing")),
        primitive("a", "<operations><op id='o' name='start' interval='10s'/></operations>"),
        f"<clone id='c'>{primitive('u', agent=UNIT)}{values('c', 'globally-unique', '1')}</clone>",
    ],
)
def test_verify_fails_for_a_setting_that_is_ignored(peer, resources):
    peer.write(resources)
    assert peer("crm_verify -L").status == 78


def test_crm_erase_nodes_keeps_the_resources(peer):
    peer.write(STARTED)
    peer.must("crm -F configure erase nodes")
    assert (peer.select("//node"), peer.select("//primitive/@id")) == ([], ["a"])


def test_crm_traces_and_untraces_one_operation_at_a_time(peer):
    traced = values("o", "trace_ra", "1", "instance_attributes")
    operations = f"<operations><op id='o' name='start' interval='0'>{traced}</op></operations>"
    peer.write(primitive("a", operations))
    peer.must("crm resource", stdin="trace a stop\ntrace a start\nuntrace a start\n")
    assert peer.owners("pcsx-trace") == {"a": "stop"}
    assert not peer.select("//op")


def test_cib_on_standard_input_is_read_and_never_changed(peer, monkeypatch, tmp_path):
    monkeypatch.setenv("CIB_file", "-")
    monkeypatch.chdir(tmp_path)
    text = peer.path.read_text()
    assert "n2" in peer.must("crmadmin -N", stdin=text)
    ran = peer("crm_attribute -n batch-limit -v 3", stdin=text)
    assert ran.status != 0
    assert "standard input" in ran.err
    assert not (tmp_path / "-").exists()


@pytest.mark.parametrize("line", ["cibadmin -Q", "pcs resource config", "crm configure show"])
def test_call_for_a_remote_cib_is_refused(peer, monkeypatch, line):
    monkeypatch.delenv("CIB_file")
    monkeypatch.setenv("CIB_port", "1234")
    ran = peer(line)
    assert ran.status != 0
    assert "CIB_port" in ran.err


@pytest.mark.parametrize(
    ("text", "moment"),
    [
        ("2006-W01-7 00Z", "2006-01-08T00:00:00+00:00"),
        ("2024-03-01T09+02:00", "2024-03-01T09:00:00+02:00"),
        ("2024-01-123", None),
    ],
)
def test_date_with_only_an_hour(text, moment):
    parsed = moment_of(text, None)
    assert (parsed and parsed.isoformat()) == moment


def test_report_for_sos_is_a_directory_without_the_matching_values(peer, tmp_path):
    peer.write(primitive("a", values("a", "pin", "secret-8231", "instance_attributes")))
    place = tmp_path / "sos/crm_report"
    peer.must(f"crm_report --sos-mode -p pi.* -S -d --dest {place} --from", "2020-01-01 00:00:00")
    assert "pin" in (place / "configuration.xml").read_text()
    assert not any("8231" in path.read_text() for path in place.iterdir())


def test_status_has_maintenance_expected_scores_and_tagged_nodes(peer):
    hosts = values("ping", "host_list", "a b c", "instance_attributes")
    agent = "class='ocf' provider='pacemaker' type='ping'"
    start = (
        "<lrm_rsc_op id='ping_last_0' operation='start' call-id='1' rc-code='0' op-status='0' "
        "interval='0' transition-key='1:1:0:x' transition-magic='0:0;1:1:0:x'/>"
    )
    peer.write(
        primitive("ping", hosts + values("ping", "maintenance", "true"), agent),
        sections="<tags><tag id='even'><obj_ref id='2'/></tag></tags>",
        status="<node_state id='2' uname='n2' in_ccm='true' crmd='online' join='member' "
        "expected='member'><transient_attributes id='2'>"
        f"{values('status', 'pingd', '1', 'instance_attributes')}</transient_attributes>"
        f"<lrm id='2'><lrm_resources><lrm_resource id='ping' {agent}>{start}</lrm_resource>"
        "</lrm_resources></lrm></node_state>",
    )
    status = etree.fromstring(peer.must("crm_mon --output-as=xml --node=even"))
    assert status.xpath("nodes/node/@name") == ["n2"]
    assert status.xpath("resources/resource/@maintenance") == ["true"]
    assert status.xpath("//attribute/@expected") == ["3"]
    assert "Connectivity is degraded (Expected=3)" in peer.must("crm_mon -1 -A")


@pytest.mark.parametrize(
    ("option", "task", "output"),
    [("-Q", "status", ""), ("-s", "list", "n1\nplug2\n2 fence targets found\n")],
)
def test_stonith_admin_asks_the_device(peer, option, task, output):
    action = values("ipmi", "pcmk_monitor_action", "status", "instance_attributes")
    peer.write(primitive("ipmi", action, "class='stonith' type='fence_ipmilan'"))
    facts = facts_of(Cib.from_bytes(peer.path.read_bytes()), moment_of("2024-01-01Z", None))
    facts = replace(facts, devices=lambda target: ("ipmi",))
    # The daemon gets the result from a child process.
    result = pickle.loads(pickle.dumps(answer("stonith_admin", [option, "ipmi"], {}, facts)))
    assert (result.then.agent, result.then.task) == ("stonith:fence_ipmilan", task)
    reply = {"rc": 0, "status": 0, "reason": "", "stdout": "n1,\nplug2 on\n"}
    assert (followed(result, reply).status, followed(result, reply).stdout) == (0, output)
    assert followed(result, reply | {"rc": 1}).status == 1
    assert followed(result, reply | {"status": 2}).status == 1
