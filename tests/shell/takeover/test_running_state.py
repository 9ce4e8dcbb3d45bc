"""Both directions of a takeover carry the running state, and predict what the next manager does."""

import shutil
from dataclasses import replace

import pytest

from pcsx.cib.changes import running_state
from pcsx.cib.changes.running_state import NodeValue, RunningState
from pcsx.cib.document import Cib
from pcsx.cib.nodes.members import members_of
from pcsx.cib.pacemaker import takeover
from pcsx.cib.pacemaker.handover import for_pacemaker
from pcsx.errors import Failed, Severity
from pcsx.shell.core.run import Run
from pcsx.shell.takeover import carry, compare, export, pacemaker, preflight
from pcsx.shell.takeover.context import Context
from pcsx.shell.takeover.prediction import as_probed
from pcsx.shell.takeover.progress import TakeoverProgress
from tests.shell.takeover.compare_support import BUNDLE, PROBE, REMOTE, cib, with_resource

NODES = ("n1", "n2")
NEEDS_STATE = {
    "ticket": (
        '<rsc_ticket id="c" rsc="a" ticket="site" loss-policy="stop"/>',
        RunningState(tickets=(("site", (("granted", "true"),)),)),
    ),
    "attribute": (
        '<rsc_location id="c" rsc="a"><rule id="r" score="-INFINITY"><expression id="e" '
        'attribute="#health-link" operation="not_defined"/></rule></rsc_location>',
        RunningState(attributes=(NodeValue("n1", "#health-link", "green"),)),
    ),
    "fail count": (
        '<rsc_location id="c" rsc="a" node="n2" score="INFINITY"/>',
        RunningState(failures=(NodeValue("n2", "fail-count-a#start_0", "INFINITY"),)),
    ),
}
"""Constraints with which a stays on n1 only as long as the state is known."""
with_pacemaker = pytest.mark.skipif(
    not shutil.which("crm_simulate", path="/usr/sbin"), reason="needs Pacemaker's tools"
)


def edited(old: Cib, text: str, replacement: str) -> Cib:
    assert text in old.packed().decode()
    return Cib.from_bytes(old.packed().decode().replace(text, replacement).encode())


def constrained(constraint: str) -> Cib:
    """Return a cluster that runs a on n1 and b on n2, with *constraint* and no running state."""
    running = cib(("n1", "a"), ("n2", "b"))
    return edited(running, "<constraints/>", f"<constraints>{constraint}</constraints>")


def pcsx_actions(old: Cib) -> list[str]:
    predicted = as_probed(takeover.take_over(old)[0], old)
    return [action.resource for action in compare.disruptive_actions(predicted)]


@pytest.mark.parametrize("kind", NEEDS_STATE)
def test_running_state_keeps_a_service_in_place_under_pcsx(kind: str):
    constraint, state = NEEDS_STATE[kind]
    assert "a" in pcsx_actions(constrained(constraint))
    assert pcsx_actions(running_state.with_status(constrained(constraint), state)) == []


@with_pacemaker
@pytest.mark.parametrize("kind", NEEDS_STATE)
def test_running_state_keeps_a_service_in_place_under_pacemaker(kind: str):
    def stops(current: Cib) -> list[str]:
        exported = for_pacemaker(current, cib(), pacemaker.newest_schema())
        return [s.sentence for s in pacemaker.simulate_stops(as_probed(exported, current), NODES)]

    constraint, state = NEEDS_STATE[kind]
    assert "stop a on n1" in stops(constrained(constraint))
    assert stops(running_state.with_status(constrained(constraint), state)) == []


@with_pacemaker
def test_configuration_that_pacemaker_rejects_is_reported():
    with pytest.raises(Failed, match="Pacemaker does not accept"):
        pacemaker.simulate_stops(constrained('<rsc_location id="c" odd="1"/>'), NODES)


@pytest.mark.parametrize(("task", "is_repeated"), [("monitor", True), ("start", False)])
def test_ban_in_the_operation_history_lasts_only_if_a_probe_repeats_it(task, is_repeated):
    preferred = constrained('<rsc_location id="c" rsc="a" node="n2" score="INFINITY"/>')

    def fail(root) -> None:
        operation = root.find("status/node_state[@uname='n2']//lrm_rsc_op[@id='a_last_0']")
        stop = {"id": "a_stop", "operation": "stop", "call-id": "2", "rc-code": "0"}
        stop["transition-key"] = stop["transition-magic"] = "1:2:0:x"
        if task == "start":
            operation.addnext(operation.makeelement(operation.tag, {**operation.attrib, **stop}))
        operation.attrib.update({"operation": task, "operation_key": f"a_{task}_0", "rc-code": "5"})

    old = preferred.edited(fail)
    assert compare.disruptive_actions(old) == []
    assert ("a" not in pcsx_actions(old)) == is_repeated


def test_resource_whose_agent_pcsx_cannot_run_is_predicted_to_be_lost():
    old = edited(cib(("n1", "a")), 'id="a" class="ocf" provider="pcsx"', 'id="a" class="nagios"')
    predicted = as_probed(old, old, takeover.unsupported_resources(old))
    assert compare.resource_locations(predicted) == {}


@pytest.mark.parametrize(
    ("option", "maintenance", "severity"),
    [
        ("force", "", Severity.ERROR),
        ("accept-actions", "", Severity.WARNING),
        ("yes", "true", Severity.WARNING),
    ],
)
def test_actions_are_named_and_force_does_not_allow_them(option, maintenance, severity):
    run = Run([])
    run.take({option: True})
    context = Context(run, TakeoverProgress(maintenance=maintenance), ())
    actions = compare.disruptive_actions(constrained(NEEDS_STATE["ticket"][0]))
    finding, *_ = preflight.check_actions(context, actions)
    assert (finding.severity, finding.force) == (severity, "")
    assert finding.text.startswith("pcsx would stop a")


def test_only_differences_on_online_nodes_are_written():
    pingd = NodeValue("n1", "pingd", "-5")
    score = NodeValue("n1", "master-db", "10")
    wanted = RunningState(attributes=(pingd, score, NodeValue("n3", "pingd", "1")))
    (command,) = carry.commands_to_set(wanted, RunningState(attributes=(score,)), NODES)
    assert command.words == ("--node=n1", "--name=pingd", "--lifetime=reboot", "--update=-5")
    assert carry.lacks_attributes(RunningState(attributes=(score,)), wanted, NODES)
    newer = RunningState(attributes=(pingd._replace(value="7"), score))
    assert not carry.lacks_attributes(newer, wanted, NODES)


def test_state_that_has_ended_since_an_earlier_import_is_deleted():
    earlier = replace(NEEDS_STATE["ticket"][1], failures=NEEDS_STATE["fail count"][1].failures)
    commands = list(carry.commands_to_delete(RunningState(), earlier, NODES))
    assert [command.tool for command in commands] == ["crm_attribute", "crm_ticket"]
    assert not list(carry.commands_to_delete(earlier, earlier, NODES))


def test_exported_configuration_is_the_newest_in_maintenance_with_pacemakers_ids():
    stored = edited(cib(), '<node id="1"', '<node id="11"')
    current = cib(("n1", "a"), options='<nvpair id="u" name="cluster-uuid" value="1"/>')
    exported = for_pacemaker(current, stored, "pacemaker-3.5")
    assert exported.version > stored.version and compare.maintenance_of(exported) == "true"
    assert members_of(exported) == [("11", "n1"), ("2", "n2")]
    assert b"cluster-uuid" not in exported.packed() and b"node_state" not in exported.packed()


CONTAINER = PROBE.format("box-podman-0", 0).replace('"pcsx" type="dummy"', '"x" type="podman"')
CHECKED = """<primitive id="web" class="systemd" type="web"><meta_attributes id="m">
<nvpair id="m1" name="pcsx-check-1" value="http://127.0.0.1/"/></meta_attributes></primitive>"""


@pytest.mark.parametrize(
    ("current", "subjects"),
    [
        (with_resource('<primitive id="x" class="systemd" type="x"/>'), []),
        (with_resource('<template id="t" class="ocf" provider="pcsx" type="vm"/>'), ["t"]),
        (with_resource('<primitive id="f" class="stonith" type="fence_pcsx_ipmi"/>'), ["f"]),
        (with_resource(CHECKED), ["web"]),
        (with_resource(REMOTE), ["far"]),
        (with_resource(BUNDLE), ["inner"]),
        (with_resource(BUNDLE, history=CONTAINER), ["inner", "box"]),
        (
            edited(cib(), "<constraints/>", '<alerts><alert id="m" path="pcsx:mail"/></alerts>'),
            ["m"],
        ),
        (
            cib(options='<nvpair id="w" name="stonith-watchdog-timeout" value="-1"/>'),
            ["stonith-watchdog-timeout"],
        ),
        (edited(cib(), "</nodes>", '<node id="3" uname="n3"/></nodes>'), ["n3"]),
    ],
    ids=lambda value: "-".join(value) if isinstance(value, list) else "",
)
def test_configuration_that_pacemaker_cannot_run_is_refused(current: Cib, subjects: list[str]):
    findings = [f for f in export.check_portable(current, NODES) if f.subject not in ("a", "b")]
    assert [finding.subject for finding in findings] == subjects
    assert all(finding.hint and not finding.force for finding in findings)
