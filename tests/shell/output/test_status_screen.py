"""The short screen of `pcsx status`: 5 nodes and 40 resources, well and not."""

from datetime import UTC, datetime

import pytest

from pcsx.cib.document import Cib
from pcsx.shell.output.status import labelled_readiness, screen
from pcsx.status.build import status_object
from pcsx.status.resource_problems import failure_problems

NODES = ("n1", "n2", "n3", "n4", "n5")
SIGNS = {"critical": "x", "warning": "!"}
LIVE = {"cluster": {"name": "demo", "quorate": True, "votes": 5, "needed_votes": 3, "dc": "n1"}}


def operation(id: str, task: str, code: int, *, interval: int = 0, reason: str = "") -> str:
    key = f"1:1:0:{id}"
    return (
        f'<lrm_rsc_op id="{id}_{task}_{interval}" operation="{task}" call-id="{5 + interval}" '
        f'rc-code="{code}" op-status="0" interval="{interval}" transition-key="{key}" '
        f'transition-magic="0:{code};{key}" last-rc-change="1700000000" exit-reason="{reason}"/>'
    )


def cluster(*, offline: str = "", failed: dict[str, str] | None = None, back: bool = True) -> dict:
    """Return the state of 5 nodes with 40 resources, of which those in *failed* failed there.

    *back*: they were started again.
    """
    failed = failed or {}
    ids = [f"service-{number}" for number in range(40)]
    resources = "".join(
        f'<primitive id="{id}" class="ocf" provider="test" type="Service"><operations>'
        f'<op id="{id}-m" name="monitor" interval="10s"/></operations></primitive>'
        for id in ids
    )
    states = ""
    for number, node in enumerate(NODES):
        history = ""
        if node != offline:
            for id in ids[number::5]:
                steps = operation(id, "start", 0)
                if id in failed:
                    steps += operation(id, "monitor", 7, interval=10000, reason=failed[id])
                    if back:
                        steps = steps.replace('call-id="5"', 'call-id="20000"')
                history += (
                    f'<lrm_resource id="{id}" class="ocf" provider="test" type="Service">{steps}'
                    "</lrm_resource>"
                )
        up = node != offline
        states += (
            f'<node_state id="{number + 1}" uname="{node}" in_ccm="{str(up).lower()}" '
            f'crmd="{"online" if up else "offline"}" join="{"member" if up else "down"}" '
            f'expected="{"member" if up else "down"}"><lrm id="{number + 1}"><lrm_resources>'
            f"{history}</lrm_resources></lrm></node_state>"
        )
    nodes = "".join(f'<node id="{n + 1}" uname="{name}"/>' for n, name in enumerate(NODES))
    text = (
        '<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" '
        'admin_epoch="0" have-quorum="1"><configuration><crm_config><cluster_property_set id="o">'
        '<nvpair id="f" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>'
        f"<nodes>{nodes}</nodes><resources>{resources}</resources><constraints/></configuration>"
        f"<status>{states}</status></cib>"
    )
    return status_object(Cib.from_bytes(text.encode()), {**LIVE, "nodes": []}, datetime.now(UTC))[0]


def shown(value: dict) -> list[str]:
    value["problems"] = [each for each in value["problems"] if "Fencing is off" not in each["text"]]
    return screen(value, signs=SIGNS, width=100)


def test_all_is_well_on_twelve_lines():
    lines = shown(cluster())
    assert lines[0] == ("demo: 5 of 5 nodes online, all 40 resources running")
    assert len(lines) <= 12
    assert max(map(len, lines)) <= 100
    assert lines[2].startswith("n1 ")
    assert "service-0, service-5" in lines[2]


def test_a_restarted_service_is_reported_in_plain_words():
    lines = shown(cluster(failed={"service-3": "no such device"}))
    assert "service-3 was found stopped on n4 at " in lines[2]
    assert lines[2].endswith("(no such device) and was restarted there.")
    assert lines[3].strip() == "pcsx why --failed service-3"


def test_a_failed_service_is_not_called_running():
    lines = shown(cluster(failed={"service-3": "no such device"}, back=False))
    assert "1 resource is down" in lines[0]
    assert lines[2].startswith("x service-3 was found stopped") and lines[2].endswith(
        "has not been recovered yet."
    )
    assert any("service-3 (failed)" in line for line in lines)


def test_recovery_after_a_failure_is_shown_with_the_resource():
    failure = {"node": "n1", "at": "", "reason": "full", "exit_code": 1, "resource": "db"}
    failure |= {"interval_ms": 10_000, "outcome": "restarted"}
    db = {"id": "db", "nodes": ["n1"], "failed": False, "pending": ""}
    value = {"resources": [db], "migrations": []}
    for task, followed in (
        ("monitor", "check failed on n1 (full); it was restarted there."),
        ("start", "start failed on n1 (full); it is now running there."),
    ):
        [problem] = failure_problems(
            {**value, "at": failure["at"], "failures": [{**failure, "task": task}]}
        )
        assert problem["text"] == f"db: its {followed}"


def test_resources_of_a_lost_node_are_down():
    lines = shown(cluster(offline="n5"))
    assert lines[0].startswith("demo: 4 of 5 nodes online, 8 resources are down")
    assert any("n5" in line and "offline" in line for line in lines)


@pytest.mark.parametrize("count", [0, 1])
def test_many_problems_are_counted(count: int):
    value = cluster(failed={f"service-{n}": "x" for n in range(12 * count)})
    assert any("2 more: pcsx status --full" in line for line in shown(value)) is bool(count)


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("failover readiness unknown", "unknown"),
        ("failover unverified", "unverified"),
        ("failover to n3 will fail", "failover to n3 will fail"),
    ],
)
def test_readiness_line_does_not_repeat_its_label(text: str, shown: str) -> None:
    assert labelled_readiness({"reserve": {"text": text}}) == f"Failover readiness: {shown}"
