"""Incremental scheduling: after a small change, schedule only the resources that it affects.

`Replanner.plan` returns exactly the same transition as `schedule`. From the last run it caches the
cells (sets of resources that can influence each other, see `components.py`), how many primitives
each resource placed on each node, and all reasons. If only histories and fail counts have changed,
it schedules a reduced CIB with the affected cells and those that still have actions.

That result is used only if the nodes end up in the same state as without any resources, and each
resource places as many primitives on each node as before, because then nothing else can have
changed. Otherwise, or if the configuration uses a feature that `local_features.py` does not list,
the whole CIB is scheduled.
"""

import re
from collections.abc import Iterable
from dataclasses import field, replace
from datetime import datetime
from typing import Any, Final

from pcsx.cib.changes.patch import BOOKKEEPING
from pcsx.cib.document import Cib
from pcsx.cib.objects.constraints import Constraint
from pcsx.cib.objects.document import Document
from pcsx.cib.objects.resources import Template
from pcsx.cib.objects.status import NodeState, ResourceOperations
from pcsx.cib.pacemaker.upgrade import upgraded
from pcsx.cib.state.start_failures import START_FAILURES
from pcsx.common.lean import dataclass
from pcsx.pe.incremental.components import (
    Member,
    ResourcePartition,
    join_related,
    referenced_members,
    top_level_ids,
    unsettled_members,
)
from pcsx.pe.incremental.local_features import uses_only_local_features
from pcsx.pe.model import Node, WorkingSet
from pcsx.pe.probing.reprobe_scopes import DUE
from pcsx.pe.probing.reprobes import held_scopes, held_scopes_among, unmanaged_scopes
from pcsx.pe.read.working_set import read
from pcsx.pe.reasons import Reason, Why
from pcsx.pe.schedule import decide
from pcsx.pe.transition import Busy, Transition

_FAIL_COUNT_NAME: Final = re.compile(
    rf"(?:fail-count|last-failure)-(.+?)(?::[0-9]+)?#.+_[0-9]+|{START_FAILURES}(.+)"
)
_SIMPLE_NAME: Final = re.compile(r"[A-Za-z0-9_:-]+")
"""Matches names without special characters, which matter because fail counts are found by regex."""
_INSTANCE_NAME: Final = re.compile(r"(.*):\d+")
_PARTIAL_SHARE_MAX: Final = 0.5
"""If more than this share of the resources is affected, a partial run saves no time."""


class _NotLocalError(Exception):
    """The change may affect all resources."""


@dataclass(slots=True)
class _ParsedCib:
    """The CIB of the last run, with its parsed node states and histories."""

    cib: Cib
    document: Document
    states: dict[str, NodeState]
    histories: dict[str, dict[str, ResourceOperations]]


@dataclass(slots=True)
class _CachedRun:
    """The stored results of the last run."""

    wall: datetime
    devices: bool
    cluster_state: tuple[Any, ...]
    """The state of the nodes and of the cluster as a whole."""
    placed_counts: dict[str, tuple[int, ...]]
    state_unmanaged: frozenset[str]
    """The resources that are unmanaged because of their state, as `reprobe_scopes` names them."""
    cells: ResourcePartition = field(default_factory=ResourcePartition)
    names: dict[str, Member] = field(default_factory=dict)
    """The top-level resource that contains each resource, by lowercase name."""
    history_names: dict[Member, set[str]] = field(default_factory=dict)
    """The names of the histories of each top-level resource."""
    constraint_members: list[tuple[Constraint, frozenset[Member]]] = field(default_factory=list)
    unsettled: set[Member] = field(default_factory=set)
    """The members that have actions, are blocked or depend on the time. Always replanned."""
    reasons: dict[str, tuple[Reason, ...]] = field(default_factory=dict)


class Replanner:
    """Schedules one CIB after another. Not thread-safe."""

    def __init__(self) -> None:
        self._parsed: _ParsedCib | None = None
        self._cache: _CachedRun | None = None
        self.was_incremental = False
        """Whether the last run scheduled only part of the CIB."""
        self.unmanaged: frozenset[str] = frozenset()
        """The scopes that were unmanaged in the last run. Changing them always causes a full run.
        """

    def plan(
        self,
        cib: Cib,
        wall: datetime,
        *,
        changed: frozenset[str] | None,
        busy: tuple[Busy, ...] = (),
    ) -> Transition:
        """Return the same as `schedule(cib, wall, busy)`.

        *changed* are the names of the nodes whose state may differ from the previous CIB; None
        means any change. Everything else in the CIB must be unchanged. *cib* may use the tree of
        the previous CIB, changed in place.
        """
        parsed = self._parsed
        cache = self._cache
        self.was_incremental = False
        self._parsed = self._cache = None  # so that an exception leaves no stale cache

        if parsed is None or changed is None or upgraded(cib) is not cib:
            return self._plan_all(cib, wall, _parse_cib(cib), busy)

        new, touched = _parse_changes(parsed, cib, changed)
        if cache is not None and wall >= cache.wall:
            try:
                touched |= _changed_fail_counts(cache, parsed, new)
                touched |= {(node, name) for name, node in busy if name}
                transition = _plan_part(cache, new, wall, touched, busy)
            except _NotLocalError:
                pass
            else:
                self._parsed = new
                self._cache = cache
                self.was_incremental = True
                return transition

        return self._plan_all(cib, wall, new, busy)

    def _plan_all(
        self, cib: Cib, wall: datetime, parsed: _ParsedCib | None, busy: tuple[Busy, ...]
    ) -> Transition:
        work = read(parsed.document if parsed else Document(upgraded(cib)), wall)
        transition = decide(work, busy)
        self.unmanaged = unmanaged_scopes(work)
        if parsed is not None:
            self._parsed = parsed
            self._cache = _cache_run(work, transition, parsed, wall)
        return transition


# --- The CIB ------------------------------------------------------------------------------------


def _parse_cib(cib: Cib) -> _ParsedCib | None:
    """Return the parsed CIB, or None if two node states have the same name."""
    document = Document(cib)
    if upgraded(cib) is not cib:
        return None
    states = {state.uname: state for state in document.states if state.uname}
    if len(states) != len(document.states):
        return None
    return _index_histories(cib, document, states, {})


def _index_histories(
    cib: Cib,
    document: Document,
    states: dict[str, NodeState],
    known: dict[str, dict[str, ResourceOperations]],
) -> _ParsedCib:
    """Index the histories by node and name, and reuse the objects in *known*."""
    histories = {}
    for uname, state in states.items():
        if uname in known:
            histories[uname] = known[uname]
            continue
        node_histories = tuple(state.histories)
        histories[uname] = {history.id: history for history in node_histories}
        if state.lrm is not None:
            states[uname] = replace(state, lrm=state.lrm.choosing(node_histories))
    return _ParsedCib(cib, document.narrowed(states=tuple(states.values())), states, histories)


def _parse_changes(
    old: _ParsedCib, cib: Cib, changed: frozenset[str]
) -> tuple[_ParsedCib, set[tuple[str, str]]]:
    """Parse *cib*, and return it with the histories (node, name) that differ from *old*."""
    document = Document(cib)
    same_tree = cib.tree is old.cib.tree
    states: dict[str, NodeState] = {}
    known: dict[str, dict[str, ResourceOperations]] = {}
    touched: set[tuple[str, str]] = set()

    for state in document.states:
        uname = state.uname or ""
        before = old.histories.get(uname)
        if same_tree and uname not in changed and before is not None:
            states[uname] = old.states[uname]
            known[uname] = before
            continue

        histories = []
        for history in state.histories:
            last = before.get(history.id) if before is not None else None
            if last is None or not last.has_same_text(history):
                touched.add((uname, history.id))
            elif same_tree:
                history = last
            histories.append(history)

        known[uname] = {history.id: history for history in histories}
        if len(known[uname]) != len(histories):
            touched.add((uname, ""))  # a duplicate name; "" has no owner, which forces a full run
        touched |= {(uname, name) for name in (before or {}) if name not in known[uname]}

        if state.lrm is not None:
            state = replace(state, lrm=state.lrm.choosing(tuple(histories)))
        states[uname] = state

    document = document.narrowed(
        states=tuple(states.values()),
        resources=old.document.resources,
        constraints=old.document.constraints,
    )
    return _ParsedCib(cib, document, states, known), touched


def _changed_fail_counts(
    cache: _CachedRun, old: _ParsedCib, new: _ParsedCib
) -> set[tuple[str, str]]:
    """Return the resources whose fail counts differ. Raise if the nodes differ in anything else."""
    if _significant_attributes(old) != _significant_attributes(new):
        raise _NotLocalError
    if list(old.states) != list(new.states):
        raise _NotLocalError

    changed: set[tuple[str, str]] = set()
    for uname, state in new.states.items():
        last = old.states[uname]
        if last is state:
            continue
        if replace(last, transient=(), lrm=None) != replace(state, transient=(), lrm=None):
            raise _NotLocalError

        old_values = _transient_values(last)
        new_values = _transient_values(state)
        for name in old_values.keys() | new_values.keys():
            if old_values.get(name) != new_values.get(name):
                match = _FAIL_COUNT_NAME.fullmatch(name)
                if match is None:
                    raise _NotLocalError
                changed.add((uname, match[1] or match[2]))

    return changed


def _significant_attributes(parsed: _ParsedCib) -> dict[str, str]:
    return {
        name: value for name, value in parsed.document.attributes.items() if name not in BOOKKEEPING
    }


def _transient_values(state: NodeState) -> dict[str, str | None]:
    """Return the node's attributes. Raise if rules or references could matter."""
    values: dict[str, str | None] = {}
    for holder in state.transient:
        for block in holder.attributes:
            if block.rule is not None or block.id_ref is not None:
                raise _NotLocalError
            for pair in block.pairs:
                if pair.name is None or pair.name in values:
                    raise _NotLocalError
                values[pair.name] = pair.value
    return values


# --- Partial runs -------------------------------------------------------------------------------


def _plan_part(
    cache: _CachedRun,
    parsed: _ParsedCib,
    wall: datetime,
    touched: set[tuple[str, str]],
    busy: tuple[Busy, ...],
) -> Transition:
    """Schedule only the affected cells and return the whole transition, or raise."""
    chosen = _cells_of(cache, touched)
    if len(chosen) > _PARTIAL_SHARE_MAX * len(cache.placed_counts):
        raise _NotLocalError

    work = read(_reduce_document(cache, parsed, chosen), wall, devices=cache.devices)
    if work.failed_migrations or work.sized_guests:
        raise _NotLocalError

    work.omitted_counts = _omitted_counts(cache, chosen)
    transition = decide(work, busy)
    counts = work.placed_counts
    if (
        {rsc.id for rsc in work.resources} != chosen
        or _cluster_state_of(work, transition) != cache.cluster_state
        or any(counts[id] != cache.placed_counts[id] for id in chosen)
        or list(counts) != [id for id in cache.placed_counts if id in chosen]
        # A retry needs a full run: its trial placement has not covered the omitted resources.
        or any(reason.why is Why.RETRYING for reason in transition.reasons)
        # So does a change of what is held. Otherwise the DC would not learn that a resource is
        # managed again, and not probe it.
        or held_scopes(work) != held_scopes_among(work, cache.state_unmanaged)
    ):
        raise _NotLocalError

    cache.wall = wall
    _update_cache(cache, work, transition, chosen)
    return replace(transition, reasons=_reasons_of(cache))


def _cells_of(cache: _CachedRun, touched: Iterable[tuple[str, str]]) -> set[Member]:
    """Return the top-level resources in all cells that changed or have actions."""
    roots = {cache.cells.root(member) for member in cache.unsettled}
    for _, name in touched:
        owner = _register_history(cache, name)
        if owner is None:
            raise _NotLocalError
        roots.add(cache.cells.root(owner))
    return {id for id in cache.placed_counts if cache.cells.root(id) in roots}


def _reduce_document(cache: _CachedRun, parsed: _ParsedCib, chosen: set[Member]) -> Document:
    """Return the document reduced to the resources *chosen*."""
    names = {name for top in chosen for name in cache.history_names.get(top, ())}
    states = []
    for uname, state in parsed.states.items():
        if state.lrm is not None:
            known = parsed.histories[uname]
            picked = tuple(history for name, history in known.items() if name in names)
            state = replace(state, lrm=state.lrm.choosing(picked))
        states.append(state)
    return parsed.document.narrowed(
        states=tuple(states),
        resources=tuple(
            rsc
            for rsc in parsed.document.resources
            if rsc.id in chosen or isinstance(rsc, Template)
        ),
        constraints=tuple(
            constraint for constraint, tops in cache.constraint_members if not tops or tops & chosen
        ),
    )


def _register_history(cache: _CachedRun, name: str) -> Member | None:
    """Return the top-level resource of the histories called *name*, and record that."""
    owner = _find_owner(cache, name)
    if owner is not None:
        cache.history_names.setdefault(owner, set()).add(name)
    return owner


def _find_owner(cache: _CachedRun, name: str) -> Member | None:
    owner = cache.names.get(name.lower())
    if owner is None and (match := _INSTANCE_NAME.fullmatch(name)):
        owner = cache.names.get(match[1].lower())
    return owner


def _omitted_counts(cache: _CachedRun, chosen: set[Member]) -> dict[str, tuple[int, ...]]:
    """Return how many primitives omitted resources place on each node before each of *chosen*."""
    counts: dict[str, tuple[int, ...]] = {}
    skipped: list[tuple[int, ...]] = []
    for id, placed in cache.placed_counts.items():
        if id not in chosen:
            if any(placed):
                skipped.append(placed)
        elif skipped:
            counts[id] = tuple(map(sum, zip(*skipped, strict=True)))
            skipped = []
    return counts


# --- Stored results -----------------------------------------------------------------------------


def _cache_run(
    work: WorkingSet, transition: Transition, parsed: _ParsedCib, wall: datetime
) -> _CachedRun | None:
    """Return what the next run needs, or None if the cells cannot be scheduled separately."""
    if not _has_independent_cells(work, parsed):
        return None

    # Cells are independent only if the cluster itself, without any resource, needs no action.
    without_resources = parsed.document.narrowed(
        states=tuple(
            replace(state, lrm=state.lrm.choosing(())) if state.lrm is not None else state
            for state in parsed.states.values()
        ),
        resources=tuple(rsc for rsc in parsed.document.resources if isinstance(rsc, Template)),
        constraints=(),
    )
    empty = read(without_resources, wall, devices=work.has_fencing_hardware)
    cluster_state = _cluster_state_of(empty, decide(empty))
    if empty.actions or cluster_state != _cluster_state_of(work, transition):
        return None

    cache = _CachedRun(
        wall, work.has_fencing_hardware, cluster_state, dict(work.placed_counts), held_scopes(work)
    )

    tops = top_level_ids(work)
    cache.constraint_members = [
        (constraint, referenced_members(work, constraint, tops))
        for constraint in work.cib.constraints
    ]
    for _, members in cache.constraint_members:
        first, *others = members or ("",)
        for other in others:
            cache.cells.join(first, other)

    _update_cache(cache, work, transition, set(cache.placed_counts))
    for name in {name: None for known in parsed.histories.values() for name in known}:
        _register_history(cache, name)
    return cache


def _has_independent_cells(work: WorkingSet, parsed: _ParsedCib) -> bool:
    """Return whether resources of different cells cannot influence each other in this cluster."""
    ids = [rsc.id for rsc in work.resources]
    return (
        uses_only_local_features(parsed.cib, work.options)
        and not work.rule_changes_s
        and not work.sized_guests  # they compete for the memory of the hosts
        and DUE not in parsed.document.attributes
        and not work.unfencing_in_use
        and not any(node.is_pcmk_remote for node in work.nodes)
        and not any(action.rsc is None and action.node is not None for action in work.actions)
        and len(set(ids)) == len(ids) == len(work.placed_counts)
        and all(_SIMPLE_NAME.fullmatch(id) for id in work.by_id)
        and not parsed.document.has_value_with_prefix("fail-count-", "last-failure-")
    )


def _update_cache(
    cache: _CachedRun, work: WorkingSet, transition: Transition, chosen: set[Member]
) -> None:
    """Replace the stored results of *chosen* with new ones."""
    tops = top_level_ids(work)
    join_related(cache.cells, work, tops)

    for rsc, top in tops.items():
        for name in (rsc.id, rsc.base_id, rsc.history_name):
            if name is not None:
                known = cache.names.setdefault(name.lower(), top)
                cache.cells.join(known, top)

    cache.unsettled = {
        id for id in cache.unsettled if id in cache.placed_counts and id not in chosen
    }
    cache.unsettled |= unsettled_members(work, tops)

    if len(chosen) == len(cache.placed_counts):
        cache.reasons = {}
    for id in [id for id in cache.reasons if _find_owner(cache, id) in chosen]:
        del cache.reasons[id]
    by_resource: dict[str, list[Reason]] = {}
    for reason in transition.reasons:
        by_resource.setdefault(reason.resource, []).append(reason)
    cache.reasons |= {id: tuple(reasons) for id, reasons in by_resource.items()}


def _reasons_of(cache: _CachedRun) -> tuple[Reason, ...]:
    return tuple(reason for id in sorted(cache.reasons) for reason in cache.reasons[id])


def _cluster_state_of(work: WorkingSet, transition: Transition) -> tuple[Any, ...]:
    """Return everything that was decided for the nodes and for the cluster as a whole."""
    return (
        tuple(_node_state(node) for node in work.nodes),
        work.quorate,
        tuple(work.notices),
        tuple(reason for reason in transition.reasons if not reason.resource),
    )


def _node_state(node: Node) -> tuple[Any, ...]:
    return (
        node.name,
        node.online,
        node.unclean,
        node.seen,
        node.pending,
        node.standby,
        node.standby_by_failure,
        node.in_maintenance,
        node.shutting_down,
        node.expected_up,
        node.never_probe,
        node.to_be_reset,
        node.base_score,
        node.fence_delayed,
    )
