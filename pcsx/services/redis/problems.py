"""Explain for which node the stock agent of Redis waits, which it only writes to its log."""

from collections.abc import Collection
from typing import Final

from pcsx.cib.edit.properties import properties
from pcsx.common.status_model import PromotionWait
from pcsx.pe.health.replicas import progress_of, replica_state
from pcsx.pe.model import Primitive, WorkingSet
from pcsx.pe.read.parameters import params_of
from pcsx.services.problem_hooks import ServiceProblems
from pcsx.values import parse_bool


def _explain_wait(
    work: WorkingSet, first: Primitive, present: Collection[str]
) -> PromotionWait | None:
    """With `wait_last_known_master`, a server that has just started waits for the last primary."""
    name = f"{first.base_id}_REPL_INFO"
    last_primary = properties(work.cib.cib).get(name, "")
    waits = parse_bool(params_of(work, first, first.active[0]).get("wait_last_known_master", ""))
    if not waits or not last_primary or last_primary in present:
        return None
    states = {node: replica_state(first.base_id, work.node_of(node)) for node in sorted(present)}
    # Without all positions, any name could be the one whose promotion discards the most writes.
    is_comparable = len(states) == 1 or all(s and s.get("position") for s in states.values())
    best = max(states, key=lambda node: progress_of(states[node])) if is_comparable else "NODE"
    choice = "" if is_comparable else ". NODE should have the highest master_repl_offset"
    return PromotionWait(
        nodes=[last_primary],
        reason="the last primary. If you continue without it, any writes that the new primary does "
        f"not have will be lost{choice}",
        force=[f"pcsx property set {name}={best}"],
    )


PROBLEMS: Final = ServiceProblems(promotion_waits={"ocf:heartbeat:redis": _explain_wait})
