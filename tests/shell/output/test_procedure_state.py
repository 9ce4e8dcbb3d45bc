"""Stopped members, pending undos, health checks, drills and alerts in status and metrics."""

from pcsx.cib.edit import procedures
from pcsx.shell.monitor.metrics import metrics
from pcsx.shell.output.status import screen
from pcsx.status.build import status_object
from tests.pe.assign.network_checks_support import checked
from tests.pe.small import NOON, cluster, group, primitive, started

SIGNS = {"warning": "!", "critical": "x"}


def test_stopped_member_of_a_group_is_named():
    shop = group("shop", primitive("vip"), primitive("web", meta="target-role=Stopped"))
    status = status_object(cluster(shop, histories={"a": started("vip")}), None, NOON)[0]
    lines = [" ".join(line.split()) for line in screen(status, signs=SIGNS)]
    assert "1 resource running, 1 disabled" in lines[0]
    assert {"a (DC) shop (partly stopped)", "stopped web (disabled)"} <= {*lines}


def test_pending_undo_is_shown():
    status = status_object(cluster(primitive("web")), None, NOON)[0]
    status["cluster"]["unconfirmed"] = [{"change": "0.7", "undo_at_s": 1}]
    assert any(line.endswith("pcsx config keep 0.7") for line in screen(status, signs=SIGNS))


def test_metrics_cover_checks_drills_updates_and_alerts():
    cib = procedures.with_turn(
        checked("holds fails -"), procedures.Turn("b", procedures.FAILED, "noon")
    )
    status = status_object(cib, None, NOON)[0]
    status["failed_drill"] = {"at": "1970-01-01T00:01:00Z", "reason": "no answer"}
    status["cluster"] |= {"alert_faults": [{"alert": "ops", "node": "a"}], "alerts_waiting": 2}
    assert {
        'pcsx_check_passing{resource="vip",check="1",kind="link",node="a"} 1',
        'pcsx_check_failing{resource="vip",check="1",kind="link",node="a"} 0',
        'pcsx_check_failing{resource="vip",check="1",kind="link",node="b"} 1',
        "pcsx_drill_failed 1",
        'pcsx_last_drill_timestamp_seconds{result="failed"} 60',
        'pcsx_rolling_update{node="b",phase="failed"} 1',
        'pcsx_alert_failing{alert="ops",node="a"} 1',
        "pcsx_alert_messages_waiting 2",
    } <= {*metrics(status).splitlines()}
