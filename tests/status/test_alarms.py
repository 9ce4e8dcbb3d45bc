"""The problems of a status that raise an alert."""

from pcsx.cib.edit import nodes, procedures
from pcsx.status.alarms import alarms_of, undecided_subjects
from pcsx.status.build import status_object
from tests.pe.assign.network_checks_support import checked
from tests.pe.small import NOON, cluster, primitive, started

HEALTHY = cluster(primitive("web"), histories={"a": started("web")})


def alarms(cib):
    return list(alarms_of(status_object(cib, None, NOON)[0]))


def test_standby_and_an_update_in_progress_raise_no_alarm():
    drained = nodes.set_attributes(HEALTHY, "b", {"standby": "on"})
    assert (
        alarms(procedures.with_turn(drained, procedures.Turn("b", procedures.RUNNING, "noon")))
        == []
    )


def test_failed_update_and_failed_drill_raise_an_alarm():
    cib = procedures.with_turn(
        HEALTHY, procedures.Turn("b", procedures.FAILED, "noon", reason="no space")
    )
    update, drill = alarms(procedures.with_failed_drill(cib, "noon", "no answer"))
    assert "no space" in update.text and "no answer" in drill.text


def test_dead_link_stays_one_subject_while_it_spreads():
    (standby,), (everywhere,) = (alarms(checked(f"{a} fails holds")) for a in ("holds", "fails"))
    assert standby.subject == everywhere.subject and standby.identity != everywhere.identity
    assert (standby.services, everywhere.services) == ((), ("vip",))


def test_broken_standby_raises_an_alarm_that_an_unknown_forecast_does_not_end():
    status = status_object(HEALTHY, None, NOON)[0]
    broken = {"state": "whole", "answer": "will-fail", "text": "failover to b will fail"}
    (alarm,) = alarms_of(status | {"reserve": status["reserve"] | broken})
    assert alarm.subject in undecided_subjects(status)


def test_alarm_lists_every_stopped_service_although_its_text_does_not():
    names = tuple(f"web{number}" for number in range(5))
    (alarm,) = alarms(cluster("".join(map(primitive, names)), options="symmetric-cluster=false"))
    assert "and 2 more" in alarm.text and alarm.services == names
