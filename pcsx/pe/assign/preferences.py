"""Let dependent resources influence the placement of their primary, as Pacemaker does.

A dependent's node scores are multiplied by the score of its colocation and added to those of the
primary. The dependents of that dependent contribute too, more weakly with each constraint in
between. A preference that would leave no node is dropped.

The work is limited per *turn*, which is the placement of one top-level resource.
"""

from typing import Final

from pcsx.pe.assign.colocated import attribute_of, has_influence, host_for, this_with, with_this
from pcsx.pe.explain.notes import note
from pcsx.pe.model import (
    Colocation,
    FollowedPaths,
    Location,
    Resource,
    ResourceGroup,
    ResourceKind,
    Role,
    ScoreTable,
    WorkingSet,
)
from pcsx.pe.reasons import Why
from pcsx.pe.scores import NEVER, UNUSABLE, add_to, factor_of, has_usable, multiply
from pcsx.values import add_scores

NONNEGATIVE: Final = 1
"""Never make a node unusable because of the source."""
NESTED: Final = 2
"""Drop preferences that leave no node. Set for an assignment, or for an indirect source."""
UPWARD: Final = 4
"""Go on to the source's primaries, not to its dependents."""
TURN_MAX: Final = 20_000
"""Maximum number of repeated visits per turn, and of colocations scanned after that."""


def add_dependent(work: WorkingSet, colocation: Colocation, primary: Resource) -> None:
    """Add the preferences of the dependent of *colocation* to the scores of *primary*."""
    if not has_influence(colocation, primary):
        return
    mode = NESTED | NONNEGATIVE if primary.kind == ResourceKind.CLONE else NESTED
    merged = merge_colocated_scores(
        work,
        source=colocation.dependent,
        target=primary,
        table=primary.allowed,
        colocation=colocation,
        factor=factor_of(colocation.score),
        mode=mode,
    )
    if merged == primary.allowed:
        return
    primary.allowed = merged
    if colocation.explicit:
        note(work, Why.DEPENDENT_WISH, primary, None, colocation.id, colocation.dependent.id)
    else:
        note(work, Why.MEMBER_WISH, primary, None, colocation.dependent.id)


def upward_scores(work: WorkingSet, rsc: Resource) -> ScoreTable:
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
            table = merge_colocated_scores(
                work,
                source=colocation.primary,
                target=source,
                table=table,
                colocation=colocation,
                factor=factor,
                mode=UPWARD | NESTED,
            )
    rsc.is_consulted = source.is_consulted = False
    return table


def merge_colocated_scores(
    work: WorkingSet,
    source: Resource,
    target: Resource,
    table: ScoreTable,
    colocation: Colocation,
    factor: float,
    mode: int,
) -> ScoreTable:
    """Return *target*'s *table* plus the scores of *source* and of its own dependents.

    *table* is not modified. If the preference is dropped, the same object is returned.
    """
    return _ColocationWalk(work, target).follow(source, table, colocation, factor, mode)


def begin_turn(work: WorkingSet) -> None:
    """Set the budget of repeated visits and scans for placing the next top-level resource.

    What one turn does not use is left for later turns, so the cost of a whole run is bounded.
    """
    paths = work.paths
    revisits = max(0, paths.revisits) + paths.revisits_later
    scans = max(0, paths.scans) + paths.scans_later
    turn_revisits = min(TURN_MAX, revisits)
    turn_scans = min(TURN_MAX, scans)
    work.paths = FollowedPaths(
        turn_revisits, turn_scans, revisits - turn_revisits, scans - turn_scans, paths.recorded
    )


class _ColocationWalk:
    """One traversal that follows colocations from resource to resource, along every path.

    As in Pacemaker, a preference is counted once for each path that leads to it, and the number of
    paths can grow exponentially. Once a turn has used up its budget (`FollowedPaths`), each
    resource is visited only once per traversal, and finally only direct dependents are visited.
    """

    __slots__ = ("available", "has_no_guests", "paths", "seen", "target", "work")

    def __init__(self, work: WorkingSet, target: Resource) -> None:
        self.work = work
        self.paths = work.paths
        self.target = target
        self.seen: set[Resource] = set()
        self.available = {node for node in work.nodes if node.available}
        if work.has_guests is None:
            work.has_guests = any(node.is_guest for node in work.nodes)
        self.has_no_guests = not work.has_guests
        """True if there are no guest nodes, so that `#uname` identifies a single node."""

    def follow(
        self, source: Resource, table: ScoreTable, colocation: Colocation, factor: float, mode: int
    ) -> ScoreTable:
        """Return *table* plus the preferences of *source* and of the resources behind it."""
        if source.is_consulted:
            return table
        if source in self.seen:
            if self.paths.revisits <= 0:
                self._report_limit(source)
                return table
            self.paths.revisits -= 1
        self.seen.add(source)
        source.is_consulted = True
        try:
            if isinstance(source, ResourceGroup):
                return self.follow(source.children[0], table, colocation, factor, mode)
            return self._merge_preferences(source, table, colocation, factor, mode)
        finally:
            source.is_consulted = False

    def _report_limit(self, source: Resource) -> None:
        if not self.paths.recorded:
            self.paths.recorded = True
            self.work.notices.append(
                f"Too many colocations involve {source.id}, so some preferences of colocated "
                "resources are ignored. Remove redundant colocations."
            )

    def _merge_preferences(
        self, source: Resource, table: ScoreTable, colocation: Colocation, factor: float, mode: int
    ) -> ScoreTable:
        merged = self._add_weighted_scores(source, table, colocation, factor, mode)
        if self._has_usable(merged):
            upward = mode & UPWARD
            for next_colocation in self._next_colocations(source, mode):
                if not upward and not has_influence(next_colocation, source):
                    continue
                other = next_colocation.primary if upward else next_colocation.dependent
                if other.is_consulted:
                    continue
                weight = factor_of(next_colocation.score, factor)
                merged = self.follow(other, merged, next_colocation, weight, mode | NESTED)
        elif mode & NESTED:
            return table
        if mode & NONNEGATIVE:
            for node, score in merged.items():
                if score == UNUSABLE:
                    merged[node] = 1
        return merged

    def _has_usable(self, table: ScoreTable) -> bool:
        available = self.available
        for node, score in table.items():  # noqa: SIM110 - a generator costs more than the loop
            if score >= 0 and node in available:
                return True
        return False

    def _next_colocations(self, source: Resource, mode: int) -> list[Colocation]:
        """Return the colocations to follow from *source*."""
        onward = this_with(source) if mode & UPWARD else with_this(source)
        if self.paths.revisits <= 0:
            self.paths.scans -= len(onward)
            if onward and self.paths.scans < 0:
                self._report_limit(source)
                return []
        return onward

    def _add_weighted_scores(
        self, source: Resource, table: ScoreTable, colocation: Colocation, factor: float, mode: int
    ) -> ScoreTable:
        """Return a copy of *table* plus the weighted scores of *source*."""
        nonnegative = mode & NONNEGATIVE

        # A shortcut for the most frequent case, which needs no table of best scores. Each node gets
        # `add_scores(score, old)`, but the call is skipped where it would return *old*.
        if (
            self.has_no_guests
            and factor == 1.0
            and not nonnegative
            and not _represents_group(source, colocation)
            and colocation.attribute == "#uname"
        ):
            available = self.available
            score_on = source.allowed.get
            return {
                node: old
                if not (score := score_on(node, NEVER) if node in available else NEVER)
                and old >= NEVER
                else add_scores(score, old)
                for node, old in table.items()
            }

        best = self._best_scores(source, table, colocation)
        if factor == 1.0 and not nonnegative:
            return {
                node: add_scores(score, old) if score or old < NEVER else old
                for (node, old), score in zip(table.items(), best, strict=True)
            }

        counts_double_negatives = _counts_double_negatives(colocation) if factor < 0 else False
        stickiness = colocation.primary.stickiness
        merged: ScoreTable = {}
        for (node, old), score in zip(table.items(), best, strict=True):
            merged[node] = old

            # In a negative colocation, a node that the source avoids normally gains nothing.
            if factor < 0 and score < 0 and not (counts_double_negatives and stickiness < -score):
                continue
            if nonnegative and old == UNUSABLE:
                continue

            new = add_scores(multiply(factor, score), old)

            # Instead of becoming negative, a positive score becomes `UNUSABLE`, and 0 stays 0.
            # `_merge_preferences` turns `UNUSABLE` into 1 at the end.
            if nonnegative and new < 0:
                if old > 0:
                    new = UNUSABLE
                elif old == 0:
                    new = 0
            merged[node] = new

        return merged

    def _best_scores(
        self, source: Resource, table: ScoreTable, colocation: Colocation
    ) -> list[int]:
        """Return for each node of *table* the best score of *source* where the attribute is equal.

        The scores are in the order of *table*.
        """
        scores = _scores_with_group(source, colocation)
        attribute = colocation.attribute
        target = self.target
        if attribute == "#uname" and (
            self.has_no_guests or not _uses_host_attributes(source, target, table)
        ):
            available = self.available
            score_on = scores.get
            return [score_on(node, NEVER) if node in available else NEVER for node in table]
        best: dict[str | None, int] = {}
        for node, score in scores.items():
            if node in self.available:
                value = attribute_of(source, node, attribute)
                if score > best.get(value, NEVER):
                    best[value] = score
        return [best.get(attribute_of(target, node, attribute), NEVER) for node in table]


def _counts_double_negatives(colocation: Colocation) -> bool:
    """Return whether a ban of the dependent from a node attracts the primary to that node.

    It does if only one node is left for the dependent: the primary can leave that node to it.
    """
    usable = sum(1 for score in colocation.dependent.allowed.values() if score >= 0)
    return usable == 1 and has_influence(colocation, colocation.primary)


def _uses_host_attributes(source: Resource, target: Resource, table: ScoreTable) -> bool:
    return any(
        host_for(rsc, node) is not node
        for node in table
        if node.is_guest
        for rsc in (source, target)
    )


def _scores_with_group(source: Resource, colocation: Colocation) -> ScoreTable:
    """Return the scores of *source*, plus the locations of its group if it represents the group."""
    group = source.parent
    if not isinstance(group, ResourceGroup) or not _represents_group(source, colocation):
        return source.allowed
    table = dict(source.allowed)
    for location in group.locations:
        if applies(location, source):
            for node, score in location.scores.items():
                add_to(table, node, score)
    return table


def _represents_group(source: Resource, colocation: Colocation) -> bool:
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
