"""Explain for which node a volume waits, and how a node without a copy gets one."""

from collections.abc import Collection
from datetime import datetime
from typing import Final

from pcsx.catalog.volume import AGENT
from pcsx.cib.document import Cib
from pcsx.cib.edit.read import node_names
from pcsx.common.status_model import PromotionWait
from pcsx.pe.model import Primitive, WorkingSet
from pcsx.services.problem_hooks import ServiceProblems
from pcsx.services.volume.configured import find_volumes, list_known_ids


def _explain_wait(
    work: WorkingSet, first: Primitive, present: Collection[str]
) -> PromotionWait | None:
    volumes = {volume.primitive: volume for volume in find_volumes(work.cib.cib)}
    volume = volumes.get(first.base_id)
    if volume is None or volume.record is None or not volume.record.current.isdisjoint(present):
        return None

    stale = min(volume.record.nodes & {*present}, default="NODE")
    return PromotionWait(
        nodes=sorted(volume.record.current),
        reason="where the latest data is. If you continue without it, the latest writes are lost",
        force=[f"pcsx volume promote {volume.id} {stale}"],
    )


def _advise_move(cib: Cib, wall: datetime, id: str, target: str) -> str:
    for volume in find_volumes(cib):
        if volume.record is None:
            continue

        spares = sorted({*node_names(cib)} - volume.record.nodes)
        command = f"pcsx volume relocate {volume.id}"
        if target in spares and id in list_known_ids(cib, volume, wall):
            return (
                f"{target} has no copy of the data. To bring one there: {command} {target} --wait"
            )
        if spares and not target and id == volume.id:
            node = spares[0] if len(spares) == 1 else "NODE"
            return f"To bring a copy of the data to another node first: {command} {node} --wait"
    return ""


PROBLEMS: Final = ServiceProblems(
    promotion_waits={AGENT.name: _explain_wait}, advise_move=_advise_move
)
