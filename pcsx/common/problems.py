"""A problem that `pcsx status` reports, whether the scheduler or failover readiness found it."""

from collections.abc import Iterable
from typing import Literal, NotRequired, TypedDict

from pcsx.common.problem_kinds import KINDS, ProblemCode, ProblemKind, ProblemSeverity

StopCode = Literal["failed", "suspended", "other"]
"""Whether the reason why a resource is stopped is a failure, or its suspension after failures."""


class Problem(TypedDict):
    """Something that needs attention. Programs use its codes and subjects, and never `text`."""

    severity: ProblemSeverity
    text: str
    """What is wrong, as sentences for people. The wording can change in any release."""
    next: str
    """The commands to run next, one on each line."""
    code: ProblemCode
    kind: str
    """More specific than `code`. `pcsx explain` describes both."""
    nodes: list[str]
    """The nodes that it is about."""
    resources: list[str]
    brief: NotRequired[str]
    """A shorter text, if there is one."""


def new_problem(
    kind: ProblemKind,
    text: str,
    *,
    nodes: Iterable[str] = (),
    resources: Iterable[str] = (),
    **fields: str,
) -> Problem:
    """Return a problem about *nodes* and *resources*.

    The advice can refer to the first `node` and `resource`, to all `resources`, and to *fields*.
    """
    nodes = [*nodes]
    resources = [*resources]
    advice = kind.advice.format(
        node=nodes[0] if nodes else "",
        resource=resources[0] if resources else "",
        resources=" ".join(resources),
        **fields,
    )
    return Problem(
        severity=kind.severity,
        text=text,
        next=advice,
        code=kind.code,
        kind=kind.name,
        nodes=nodes,
        resources=resources,
    )


def order_by_cause(problems: Iterable[Problem]) -> list[Problem]:
    """Return *problems* with causes first, and without those that only repeat another."""
    reported: set[tuple[str, ...]] = set()
    distinct: dict[str, Problem] = {}
    for problem in sorted(problems, key=lambda problem: KINDS[problem["kind"]].rank):
        causes = KINDS[problem["kind"]].causes
        if not any((cause, *problem["resources"]) in reported for cause in causes):
            distinct.setdefault(repr(problem), problem)  # a clone's instances can report the same
        reported.add((problem["kind"], *problem["resources"]))
    return [*distinct.values()]
