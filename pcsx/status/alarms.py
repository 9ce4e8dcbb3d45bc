"""Select the problems in the cluster status that trigger an alert."""

from collections.abc import Iterator
from typing import Final, NamedTuple

from pcsx.common.problem_kinds import KINDS
from pcsx.common.problems import Problem
from pcsx.common.status_model import Status, leaves
from pcsx.status.check_status import is_cut_off

_READINESS: Final = "readiness"


class Alarm(NamedTuple):
    """A problem described by *text*, during which the resources *services* are unavailable."""

    subject: str
    """Its code and its first resource or node, which stay the same if it spreads or worsens."""
    text: str
    identity: str
    """Its kind, and all of its nodes and resources."""
    services: tuple[str, ...] = ()
    released_subject: str = ""
    """The subject under which releases up to 0.5 have recorded it, if that differs."""


def alarms_of(status: Status) -> Iterator[Alarm]:
    """Yield an alarm for each problem whose kind alerts, and for a failed drill.

    A standby to which failover would fail also counts. A complete loss of failover readiness is
    reported by a separate event.
    """
    unavailable = {check["resource"] for check in status["checks"] if is_cut_off(check)}
    unavailable |= {rsc["name"] for rsc in leaves(status["resources"]) if rsc.get("why")}
    for problem in status["problems"]:
        if KINDS[problem["kind"]].alerts:
            yield _alarm(problem, unavailable if problem["severity"] == "critical" else set())
    if drill := status["failed_drill"]:
        yield Alarm("drill", f"The failover drill failed: {drill['reason']}", drill["at"])
    readiness = status["reserve"]
    # "whole" means that any node can fail, because another standby still works.
    if readiness["state"] == "whole" and readiness["answer"] == "will-fail":
        standbys = (standby for service in readiness["services"] for standby in service["standbys"])
        broken = sorted(
            {standby["node"] for standby in standbys if standby["answer"] == "will-fail"}
        )
        yield Alarm(_READINESS, f"{readiness['text']}: {readiness['why']}", " ".join(broken))


def undecided_subjects(status: Status) -> list[str]:
    """Return the subjects that cannot be evaluated now, so their alarms must not be cleared."""
    return [] if status["reserve"]["state"] == "whole" else [_READINESS]


def _alarm(problem: Problem, unavailable: set[str]) -> Alarm:
    subjects = [*problem["resources"], *problem["nodes"]]
    return Alarm(
        subject=" ".join((problem["code"], *subjects[:1])),
        text=problem["text"],
        identity=" ".join((problem["kind"], *sorted(subjects))),
        services=tuple(sorted(unavailable.intersection(problem["resources"]))),
        released_subject=problem["next"].partition("\n")[0],
    )
