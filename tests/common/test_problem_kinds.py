"""The table of problem kinds decides order, identity and explanation."""

from typing import get_args

from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import new_problem, order_by_cause
from pcsx.status.alarms import alarms_of
from pcsx.status.build import status_object
from tests.pe.small import NOON, cluster, primitive, started
from tests.shell.support import Shell, shell

__all__ = ["shell"]


def test_explain_knows_every_code_and_kind(shell: Shell):
    names = {*get_args(kinds.ProblemCode), *kinds.KINDS}
    meanings = shell.bare("--json", "explain", *names).json["data"]
    assert meanings.keys() == names
    for kind in kinds.KINDS.values():
        assert kind.meaning in meanings[kind.name] and kind.meaning in meanings[kind.code]


def test_cause_is_listed_once_and_before_its_consequences():
    lost = new_problem(kinds.NODE_LOST, "", nodes=["n3"])
    stuck = new_problem(kinds.STANDBY_STUCK, "", resources=["db"])
    db, web = (new_problem(kinds.BLOCKED, "", resources=[id]) for id in ("db", "web"))
    latent = new_problem(kinds.FENCING_OFF, "")
    assert order_by_cause([latent, db, web, web, stuck, lost]) == [lost, stuck, web, latent]


def test_missing_primary_is_listed_before_the_services_that_wait_for_it():
    stopped = new_problem(kinds.NOT_RUNNING, "", resources=["shop-ip"])
    unpromoted = new_problem(kinds.UNPROMOTED, "", resources=["shop-volume"])
    assert order_by_cause([stopped, unpromoted]) == [unpromoted, stopped]


def test_alarm_is_identified_by_kind_and_subjects():
    status = status_object(cluster(primitive("db"), histories={"a": started("db")}), None, NOON)[0]

    def identify(kind, text, node):
        problem = new_problem(kind, text, nodes=[node], resources=["db"]) | {"next": text}
        (alarm,) = alarms_of(status | {"problems": [problem]})
        return alarm.subject, alarm.identity

    first = identify(kinds.NOT_SERVING, "one wording", "a")
    assert identify(kinds.NOT_SERVING, "another wording", "a") == first
    assert identify(kinds.NOT_SERVING, "one wording", "b") != first
    assert identify(kinds.REPLICAS_SPLIT, "one wording", "a") != first
