"""Plans a scenario again and again until nothing is left to do, and checks each plan."""

from collections.abc import Callable

from pcsx.pe.schedule import schedule
from tests.pe.mandatory.checker import act_out, changes_of, violations
from tests.pe.mandatory.scenarios import as_cib, draw
from tests.pe.small import NOON

ROUNDS_MAX = 6


def first_violations(seed: int, show: Callable[..., None] | None = None) -> list[str]:
    """Return the violations of the first plan of *seed* that has any. *show* gets each step."""
    scenario = draw(seed)
    if show is not None:
        show(*scenario.services, *scenario.constraints, sep="\n")
        show(scenario.standby, scenario.lost, scenario.exhausted, scenario.failed)
    for _ in range(ROUNDS_MAX):
        transition = schedule(as_cib(scenario), NOON)
        changes = changes_of(transition)
        if show is not None:
            show("running:", *(f"{m}@{n}{'*' * p}" for (m, n), p in scenario.running.items()))
            show("plan:", ", ".join(f"{a.task} {a.resource} {a.node}" for a in changes))
        act_out(scenario, transition)
        if (broken := list(violations(scenario, transition))) or not changes:
            return broken
    return []
