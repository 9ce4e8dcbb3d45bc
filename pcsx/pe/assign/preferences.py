"""Preferences of dependents: their scores are added to those of the primary.

The scores of a dependent are multiplied by the score of its constraint and added to those of the
primary. Dependents of the dependent count too, weaker with each constraint between them. A
preference that would leave no node is dropped.
"""

from __future__ import annotations

from typing import Final

from pcsx.pe.assign.colocated import attribute_of, has_influence, host_for, this_with, with_this
from pcsx.pe.model import (
    Colocation,
    FollowedPaths,
    Location,
    Resource,
    ResourceGroup,
    ResourceKind,
    Role,
    Table,
    WorkingSet,
)
from pcsx.pe.notes import note
from pcsx.pe.reasons import Why
from pcsx.pe.scores import (
    NEVER,
    UNUSABLE,
    add_scores,
    add_to,
    factor_of,
    has_usable,
    multiply,
)

NONNEGATIVE: Final = 1
"""Never make a node unusable because of the source."""
NESTED: Final = 2
"""Drop preferences that leave no node. Set for an assignment, or for an indirect source."""
UPWARD: Final = 4
"""Go on to the source's primaries, not to its dependents."""
TURN_MAX: Final = 20_000
"""Maximum number of repeated visits in one turn, and then of colocations looked at."""


def add_dependent(work: WorkingSet, colocation: Colocation, primary: Resource) -> None:
    """Add the preferences of the dependent of *colocation* to the scores of *primary*."""
    if not has_influence(colocation, primary):
        return
    mode = NESTED | NONNEGATIVE if primary.kind == ResourceKind.CLONE else NESTED
    wished = with_wishes(
        work,
        colocation.dependent,
        primary,
        primary.allowed,
        colocation,
        factor_of(colocation.score),
        mode,
    )
    if wished == primary.allowed:
        return
    primary.allowed = wished
    if colocation.explicit:
        note(work, Why.DEPENDENT_WISH, primary, None, colocation.id, colocation.dependent.id)
    else:
        note(work, Why.MEMBER_WISH, primary, None, colocation.dependent.id)


def upward_scores(work: WorkingSet, rsc: Resource) -> Table:
    """Return the scores of *rsc* with those of all resources it depends on.

    For a group, these are the scores of its last member, which depends on all others. The table of
    *rsc* is not changed.
    """
    source: Resource = rsc
    while isinstance(source, ResourceGroup):
        source = source.children[-1]
    table = dict(source.allowed)
    rsc.is_consulted = source.is_consulted = True
    if has_usable(table):
        for colocation in this_with(source):
            factor = factor_of(colocation.score)
            table = with_wishes(
                work, colocation.primary, source, table, colocation, factor, UPWARD | NESTED
            )
    rsc.is_consulted = source.is_consulted = False
    return table


def with_wishes(
    work: WorkingSet,
    source: Resource,
    target: Resource,
    table: Table,
    colocation: Colocation,
    factor: float,
    mode: int,
) -> Table:
    """Return *table* of *target* plus the scores of *source* and of its own dependents.

    *table* is not changed. It is returned itself if the preference is dropped.
    """
    return _Walk(work, target).follow(source, table, colocation, factor, mode)


def begin_turn(work: WorkingSet) -> None:
    """Set how many repeated visits and scans the placement of the next top-level resource may use.

    What one turn does not use remains for later turns, so the cost of a whole run has a limit.
    """
    paths = work.paths
    revisits = max(0, paths.revisits) + paths.revisits_later
    scans = max(0, paths.scans) + paths.scans_later
    now, further = min(TURN_MAX, revisits), min(TURN_MAX, scans)
    work.paths = FollowedPaths(now, further, revisits - now, scans - further, paths.recorded)


class _Walk:
    """One query that follows the colocations from resource to resource, on every path.

    As in Pacemaker, a preference counts once for each path that leads to it. The number of paths
    can grow exponentially. After a turn has used up its `FollowedPaths`, each resource is visited
    only once in a query; in the end, only direct dependents are visited.
    """

    __slots__ = ("paths", "plain", "seen", "target", "up", "work")

    def __init__(self, work: WorkingSet, target: Resource) -> None:
        self.work, self.paths, self.target = work, work.paths, target
        self.seen: set[Resource] = set()
        self.up = {node for node in work.nodes if node.available}
        if work.has_guests is None:
            work.has_guests = any(node.is_guest for node in work.nodes)
        self.plain = not work.has_guests
        """No node is a guest on another one, so each node has only its own name."""

    def follow(
        self, source: Resource, table: Table, colocation: Colocation, factor: float, mode: int
    ) -> Table:
        """Return *table* plus the preferences of *source* and of the resources behind it."""
        if source.is_consulted:
            return table
        if source in self.seen:
            if self.paths.revisits <= 0:
                self._record_reason(source)
                return table
            self.paths.revisits -= 1
        self.seen.add(source)
        source.is_consulted = True
        try:
            if isinstance(source, ResourceGroup):
                return self.follow(source.children[0], table, colocation, factor, mode)
            return self._ask(source, table, colocation, factor, mode)
        finally:
            source.is_consulted = False

    def _record_reason(self, source: Resource) -> None:
        if not self.paths.recorded:
            self.paths.recorded = True
            self.work.notices.append(
                f"Too many colocations around {source.id}: not all preferences of colocated "
                "resources are counted. Remove redundant colocations."
            )

    def _ask(
        self, source: Resource, table: Table, colocation: Colocation, factor: float, mode: int
    ) -> Table:
        wished = self._added(source, table, colocation, factor, mode)
        if self._has_usable(wished):
            upward = mode & UPWARD
            for further in self._onward(source, mode):
                if not upward and not has_influence(further, source):
                    continue
                other = further.primary if upward else further.dependent
                if other.is_consulted:
                    continue
                weight = factor_of(further.score, factor)
                wished = self.follow(other, wished, further, weight, mode | NESTED)
        elif mode & NESTED:
            return table
        if mode & NONNEGATIVE:
            for node, score in wished.items():
                if score == UNUSABLE:
                    wished[node] = 1
        return wished

    def _has_usable(self, table: Table) -> bool:
        up = self.up
        for node, score in table.items():  # noqa: SIM110 - a generator costs more than the loop
            if score >= 0 and node in up:
                return True
        return False

    def _onward(self, source: Resource, mode: int) -> list[Colocation]:
        """Return the colocations to follow from *source*."""
        onward = this_with(source) if mode & UPWARD else with_this(source)
        if self.paths.revisits <= 0:
            self.paths.scans -= len(onward)
            if onward and self.paths.scans < 0:
                self._record_reason(source)
                return []
        return onward

    def _added(
        self, source: Resource, table: Table, colocation: Colocation, factor: float, mode: int
    ) -> Table:
        """Return a copy of *table* plus the weighted scores of *source*."""
        nonnegative = mode & NONNEGATIVE
        if self.plain and factor == 1.0 and not nonnegative and not _speaks_for_group(
            source, colocation
        ) and colocation.attribute == "#uname":  # fmt: skip
            up, here = self.up, source.allowed.get
            return {
                node: old
                if not (score := here(node, NEVER) if node in up else NEVER) and old >= NEVER
                else add_scores(score, old)
                for node, old in table.items()
            }
        best = self._best_scores(source, table, colocation)
        if factor == 1.0 and not nonnegative:
            return {
                node: add_scores(score, old) if score or old < NEVER else old
                for (node, old), score in zip(table.items(), best, strict=True)
            }
        keeps_doubles = _minds_double_negatives(colocation) if factor < 0 else False
        stickiness = colocation.primary.stickiness
        wished: Table = {}
        for (node, old), score in zip(table.items(), best, strict=True):
            wished[node] = old
            if factor < 0 and score < 0 and not (keeps_doubles and stickiness < -score):
                continue
            if nonnegative and old == UNUSABLE:
                continue
            new = add_scores(multiply(factor, score), old)
            if nonnegative and new < 0:
                if old > 0:
                    new = UNUSABLE
                elif old == 0:
                    new = 0
            wished[node] = new
        return wished

    def _best_scores(self, source: Resource, table: Table, colocation: Colocation) -> list[int]:
        """Return for each node of *table* the best score of *source* where the attribute is equal.

        The scores are in the order of *table*.
        """
        scores = _scores_with_group(source, colocation)
        attribute, target = colocation.attribute, self.target
        if attribute == "#uname" and (self.plain or not _goes_by_hosts(source, target, table)):
            up, here = self.up, scores.get
            return [here(node, NEVER) if node in up else NEVER for node in table]
        best: dict[str | None, int] = {}
        for node, score in scores.items():
            if node in self.up:
                value = attribute_of(source, node, attribute)
                if score > best.get(value, NEVER):
                    best[value] = score
        return [best.get(attribute_of(target, node, attribute), NEVER) for node in table]


def _minds_double_negatives(colocation: Colocation) -> bool:
    """Return whether a ban of the dependent from a node attracts the primary to that node.

    It does if only one node is left for the dependent: the primary can leave that node to it.
    """
    usable = sum(1 for score in colocation.dependent.allowed.values() if score >= 0)
    return usable == 1 and has_influence(colocation, colocation.primary)


def _goes_by_hosts(source: Resource, target: Resource, table: Table) -> bool:
    return any(
        host_for(rsc, node) is not node
        for node in table
        if node.is_guest
        for rsc in (source, target)
    )


def _scores_with_group(source: Resource, colocation: Colocation) -> Table:
    """Return the scores of *source*, plus the locations of its group if it represents the group."""
    group = source.parent
    if not isinstance(group, ResourceGroup) or not _speaks_for_group(source, colocation):
        return source.allowed
    table = dict(source.allowed)
    for location in group.locations:
        if applies(location, source):
            for node, score in location.scores.items():
                add_to(table, node, score)
    return table


def _speaks_for_group(source: Resource, colocation: Colocation) -> bool:
    """Return whether *source* is a later member of a group and has the colocation itself."""
    group = source.parent
    return (
        colocation.explicit
        and isinstance(group, ResourceGroup)
        and colocation.dependent is source
        and source is not group.children[0]
    )


def applies(location: Location, rsc: Resource) -> bool:
    """Return whether *location* applies to *rsc*: not if it is for another role."""
    role = location.role
    return role in (Role.UNKNOWN, Role.STARTED, Role.UNPROMOTED) or role == rsc.next_role
