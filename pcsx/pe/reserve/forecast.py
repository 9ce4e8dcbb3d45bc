"""Plans the loss of each node on paper, and lists the services that would stay down.

It assumes that quorum holds and that the node is fenced; `verdict` knows about both. One forecast
takes a run of the scheduler for each node, so the DC makes it ahead, at low priority.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from datetime import datetime
from typing import Any, Final

from pcsx.cib.document import Cib
from pcsx.pe.hints import first_reason, reasons_of_idle
from pcsx.pe.injections import Wishes
from pcsx.pe.model import Bundle, Node, Primitive, Resource, Role, WorkingSet
from pcsx.pe.read.working_set import working_set
from pcsx.pe.schedule import decide
from pcsx.pe.whatif import with_bans, with_wishes
from pcsx.pe.why import Explainer, is_held
from pcsx.values import parse_bool

NEEDS_RESERVE: Final = "pcsx-reserve"
"""The meta attribute that is false for a service that may stay down when its node fails."""
DOWN_MAX: Final = 20
"""Most services that are named for one node."""
IDLE_MAX: Final = 100
"""Most resources that are named as stopped already."""

_Part = tuple[str, str, bool]
"""A part of a service: the top-level resource, the primitive's id, and whether it is promoted."""
Unfit = Collection[tuple[str, str]]
"""(primitive, node) for each start that is known to fail."""


def forecast(cib: Cib, wall: datetime, unfit: Unfit = ()) -> dict[str, Any]:
    """Return `down`, `idle` as in `hints`, and `failed_devices`, which run nowhere.

    `down` has a list for each online machine: the `service`s that stay down without it, each with
    the `resource` at fault and the scheduler's reason `why`. If *unfit* is the cause, `why` is
    empty and `resource` is the one that cannot start.
    """
    work = _decided(cib, wall)
    running = [*dict.fromkeys(part for part, one in _parts(work) if _runs(part, one))]
    machines = [node for node in work.nodes if node.online and not node.is_guest]
    failed = {failure.rsc.base_id for failure in work.failures if failure.rsc.is_fence_device}
    return {
        "down": {node.name: _down(cib, work, node, running, unfit) for node in machines},
        "idle": reasons_of_idle(work, IDLE_MAX),
        "failed_devices": sorted(
            id for id in failed if not any(one.assigned for one in work.by_base_id.get(id, ()))
        ),
    }


def needs_reserve(resource: Resource) -> bool:
    """Return whether the administrator wants *resource* to outlive any node."""
    return parse_bool(resource.meta.get(NEEDS_RESERVE, "")) is not False


def _decided(cib: Cib, wall: datetime) -> WorkingSet:
    work = working_set(cib, wall)
    decide(work)
    return work


def _parts(work: WorkingSet) -> Iterator[tuple[_Part, Primitive]]:
    """Yield each part of each service with its instances. One instance is enough for a part."""
    for top in work.resources:
        if isinstance(top, Bundle):
            found = [(top.id, replica.child or replica.container) for replica in top.replicas]
        else:
            found = [(one.base_id, one) for one in top.primitives() if not one.internal]
        for id, one in found:
            if (
                not (one.removed or one.is_fence_device)
                and needs_reserve(top)
                and needs_reserve(one)
            ):
                yield (top.id, id, False), one
                if one.promotable:
                    yield (top.id, id, True), one


def _runs(part: _Part, one: Primitive) -> bool:
    """Return whether the plan leaves *one* running, in the role of *part*."""
    if not one.managed:
        return bool(one.active) and (one.role == Role.PROMOTED or not part[2])
    if one.assigned is None or one.next_role <= Role.STOPPED or is_held(one):
        return False
    return one.next_role == Role.PROMOTED or not part[2]


def _down(
    cib: Cib, work: WorkingSet, node: Node, running: list[_Part], unfit: Unfit
) -> list[dict[str, str]]:
    """Return the services of *running* that stay down without *node*."""
    if all(one.is_fence_device for one in node.running):
        return []
    without = _without(cib, work, node)
    after = _decided(without, work.wall)
    missing = _missing(after, running)
    explainer = Explainer(after) if missing else None
    down = {
        service: {"service": service, "resource": part[1], "why": _why(explainer, part, one)}
        for service, (part, one) in list(missing.items())[:DOWN_MAX]
        if explainer is not None
    }
    bans = [pair for pair in unfit if pair[1] != node.name and not _is_active(work, *pair)]
    if bans:
        after = _decided(_with_bans(without, work, bans), work.wall)
        for service in _missing(after, running):
            cause = _unfit_cause(after, service, [id for id, _ in bans])
            down.setdefault(service, {"service": service, "resource": cause, "why": ""})
    return list(down.values())[:DOWN_MAX]


def _without(cib: Cib, work: WorkingSet, node: Node) -> Cib:
    """Return *cib* after the fencing of *node*.

    An instance of a promotable clone gets a promotion score from its agent once it has started.
    """
    scores = tuple(
        f"master-{id}=1@{other.name}"
        for id, instances in work.by_base_id.items()
        if isinstance(instances[0], Primitive) and instances[0].promotable
        for other in work.nodes
        if other.online and other is not node and not _is_active(work, id, other.name)
    )
    if node.is_pcmk_remote:  # its connection would bring it online again
        wishes = Wishes(attributes=(*scores, f"standby=on@{node.name}"))
    else:
        wishes = Wishes(nodes_down=(node.name,), attributes=scores)
    return with_wishes(cib, wishes, work.wall, start_is_fatal=True).cib


def _is_active(work: WorkingSet, id: str, name: str) -> bool:
    return any(node.name == name for one in work.by_base_id.get(id, ()) for node in one.active)


def _with_bans(cib: Cib, work: WorkingSet, bans: Unfit) -> Cib:
    """Return *cib* with a ban for each start in *bans*, which is what a failed start leads to."""
    first = ((one, node) for id, node in bans for one in work.by_base_id.get(id, ())[:1])
    return with_bans(cib, [(one.id if one.instance is None else one.top.id, n) for one, n in first])


def _missing(after: WorkingSet, running: list[_Part]) -> dict[str, tuple[_Part, Primitive]]:
    """Return the first part of each service in *running* that does not run *after* the loss."""
    parts = list(_parts(after))
    left = {part for part, one in parts if _runs(part, one)}
    first = dict(reversed(parts))
    missing: dict[str, tuple[_Part, Primitive]] = {}
    for part in running:
        if part not in left and part in first:
            missing.setdefault(part[0], (part, first[part]))
    return missing


def _why(explainer: Explainer, part: _Part, one: Primitive) -> str:
    if not one.managed:
        return f"{part[1]} is not managed"
    if part[2]:
        return f"no other instance of {part[1]} may be promoted"
    return first_reason(explainer, one, only_online=True) or "no other node may run it"


def _unfit_cause(work: WorkingSet, service: str, unfit: list[str]) -> str:
    """Return the resource in *unfit* that is part of *service*, or else one that stays down."""
    instances = [one for id in unfit for one in work.by_base_id.get(id, ())]
    own = (one for one in instances if one.topmost.id == service)
    stopped = (one for one in instances if one.assigned is None)
    return next((one.base_id for found in (own, stopped) for one in found), unfit[0])
