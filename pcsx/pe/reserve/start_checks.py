"""Lists what a node checks to find out whether it could start each service that it may take over.

`daemon/io/start_checks.py` carries the checks out.
"""

from __future__ import annotations

from datetime import datetime
from typing import Final, NamedTuple

from pcsx.cib.document import Cib
from pcsx.lean import dataclass
from pcsx.pe.describe import inherited_meta
from pcsx.pe.model import Node, Primitive, Role, WorkingSet
from pcsx.pe.read.parameters import params_of
from pcsx.pe.reserve.candidates import Candidates
from pcsx.pe.reserve.forecast import needs_reserve

SKIP: Final = "pcsx-skip-checks"
"""The meta attribute with the checks to leave out: agent, unit, files."""

Pairs = tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class StartCheck:
    """A resource as one node would start it, and what other resources bring along for it."""

    resource: str
    agent: tuple[str, str, str]
    params: Pairs = ()
    meta: Pairs = ()
    is_clone: bool = False
    skipped: tuple[str, ...] = ()
    addresses: tuple[str, ...] = ()
    """The addresses that move with the resource."""
    mounts: tuple[str, ...] = ()
    """The mount points of the file systems that move with it."""
    providers: tuple[str, ...] = ()
    """The other resources that start before it. They may provide anything."""


class Passed(NamedTuple):
    """The names of the checks that have passed on this node: *lately*, and *ever* in this boot."""

    lately: frozenset[str] = frozenset()
    ever: frozenset[str] = frozenset()


def start_checks(cib: Cib, wall: datetime, name: str) -> list[StartCheck]:
    """Return a check for each resource of *cib* that should run, and may run on the node *name*.

    Standby and failures do not count, because they pass. In maintenance, no agent is called.
    """
    candidates = Candidates(cib, wall)
    work = candidates.work
    if (node := work.nodes_by_name.get(name.lower())) is None or node.in_maintenance:
        return []
    return [
        _check(work, primitive, node, candidates.prerequisites(primitive))
        for primitive in candidates.primitives.values()
        if _is_wanted(primitive) and node in candidates.allowed_nodes(primitive)
    ]


def _is_wanted(one: Primitive) -> bool:
    is_plain = not (one.internal or one.in_bundle or one.is_connection or one.is_fence_device)
    should_run = one.managed and not one.removed and one.target_role != Role.STOPPED
    return is_plain and should_run and needs_reserve(one) and needs_reserve(one.top)


def _check(work: WorkingSet, one: Primitive, node: Node, needed: list[Primitive]) -> StartCheck:
    addresses, mounts, providers = [], [], []
    for each in needed:
        params, kind = params_of(work, each, node), each.agent[2]
        if kind in ("IPaddr", "IPaddr2", "IPv6addr"):
            addresses.append(params.get("ip") or params.get("ipv6addr", ""))
        elif kind == "Filesystem":
            mounts.append(params.get("directory", ""))
        else:
            providers.append(each.base_id)
    return StartCheck(
        one.base_id,
        one.agent,
        tuple(sorted(params_of(work, one, node).items())),
        tuple(sorted((one.meta | inherited_meta(one)).items())),
        is_clone=one.instance is not None,
        skipped=tuple(one.meta.get(SKIP, "").replace(",", " ").split()),
        addresses=tuple(sorted(filter(None, addresses))),
        mounts=tuple(sorted(filter(None, mounts))),
        providers=tuple(sorted(providers)),
    )
