"""Propagate action flags (required, runnable, migratable) along links until nothing changes.

A link orders an action *first* before an action *then*, and is processed from *then*. A changed
action may in turn change the actions that depend on it. This terminates because each flag changes
in only one direction. The actions of groups, clones and bundles summarise their members' actions
(`actions/summary.py`), and effects on them are passed on to the members' actions.
"""

from collections.abc import Callable
from typing import Final

from pcsx.pe.actions.base import new_link, newest_action
from pcsx.pe.actions.summary import Summary, instances_of, state_of
from pcsx.pe.constraints.interleave import instance_pairs, interleaves
from pcsx.pe.constraints.stored import is_ancestor
from pcsx.pe.flags import (
    ANTI_COLOCATION,
    ASYMMETRIC,
    COUNTED,
    FIRST_BLOCKS_THEN,
    FIRST_FORCES_THEN_IN,
    FIRST_IMPLIES_SAME_NODE_THEN,
    FIRST_IMPLIES_THEN,
    FORCED_IN,
    FREES_CAPACITY,
    GUEST_ALLOWED,
    MIGRATABLE,
    MIGRATION_CHAIN,
    MIGRATION_FALLBACK,
    MIN_RUNNABLE,
    OPTIONAL,
    ORDERED,
    PROBE_BLOCKS_THEN,
    PROMOTED_THEN_IMPLIES_FIRST,
    PSEUDO,
    RESTART,
    RUNNABLE,
    SAME_NODE_ONLY,
    SERIALIZED,
    THEN_CANCELS_FIRST,
    THEN_FORCES_FIRST_IN,
    THEN_IMPLIES_FIRST,
    UNLESS_FIRST_MIGRATES,
)
from pcsx.pe.model import (
    Action,
    Node,
    OrderLink,
    Resource,
    ResourceGroup,
    ResourceKind,
    Role,
    WorkingSet,
)
from pcsx.values import INFINITY

_PASSIVE_KINDS: Final = (
    ORDERED | SERIALIZED | FREES_CAPACITY | ANTI_COLOCATION | UNLESS_FIRST_MIGRATES | GUEST_ALLOWED
)
"""Kinds of links that never change a flag between single resources."""

IMPLYING: Final = FIRST_IMPLIES_THEN | THEN_IMPLIES_FIRST | RESTART
"""Kinds of links by which one action requires the other: those of mandatory orders."""

_FIRST_CHANGED: Final = 1
_THEN_CHANGED: Final = 2

_COMPLETED: Final = {
    "start": "running",
    "stop": "stopped",
    "promote": "promoted",
    "demote": "demoted",
}


class Propagation:
    """The state of one propagation through all actions of a working set."""

    def __init__(self, work: WorkingSet) -> None:
        self.work = work
        self.summary = Summary()
        self._member_actions_cache: dict[tuple[ResourceGroup, str, Node | None], list[Action]] = {}

    def settle(self, then: Action) -> None:
        """Apply all links in which *then* is the later action, and all changes that follow."""
        old_flags = then.flags
        if old_flags & COUNTED:
            then.runnable_before = 0
            then.flags &= ~RUNNABLE

        changed = 0
        for link in reversed(then.before):
            kind = link.kind
            first = link.first

            # Skip a link that was dropped, or that is passive and does not begin at a collective
            # resource.
            if not kind & ~_PASSIVE_KINDS and (
                not kind or first.rsc is None or first.rsc.kind == ResourceKind.PRIMITIVE
            ):
                continue
            effect = self._apply_link(link, then)
            changed |= effect & _THEN_CHANGED
            if effect & _FIRST_CHANGED:
                self._settle_dependents(first)
                self.settle(first)

        if old_flags & COUNTED:
            changed = then.flags != old_flags

        if changed:
            if old_flags & RUNNABLE and not then.flags & RUNNABLE:
                self.block_colocated(then)
            self.settle(then)
            self._settle_dependents(then)

    def block(self, action: Action, *, because: Action) -> None:
        """Make *action* impossible, and apply the changes that follow."""
        _clear_flag(action, RUNNABLE, because)
        self.summary.changes += 1
        self.block_colocated(action)
        self._settle_dependents(action)

    def _settle_dependents(self, action: Action) -> None:
        for link in reversed(action.after):
            self.settle(link.then)

    def _apply_link(self, link: OrderLink, then: Action) -> int:
        """Apply one link. Return `_FIRST_CHANGED` and `_THEN_CHANGED` as a bit mask."""
        first = link.first
        kind = link.kind
        first_node = _node_of(first)
        then_node = _node_of(then)
        if (
            kind & SAME_NODE_ONLY
            and first_node is not None
            and then_node is not None
            and first_node is not then_node
        ):
            link.kind = 0
            return 0

        if kind & THEN_CANCELS_FIRST and first.rsc is not None and not then.flags & OPTIONAL:
            first.flags |= OPTIONAL
            self.summary.changes += 1
            if first.task == "reload-agent":
                first.rsc.reload = False

        awaited = _awaited_action(first, then)
        if awaited is first:
            flags_seen_from = self.summary.seen_from
            return self._apply_effects(
                link, flags_seen_from(first, then_node), flags_seen_from(then, first_node)
            )
        # *then* waits for the completion instead, so replace the link.
        if new_link(awaited, then, kind):
            link.kind = 0
            return _THEN_CHANGED
        return 0

    def _apply_effects(self, link: OrderLink, first_flags: int, then_flags: int) -> int:
        """Apply the effects of *link*, given the flags of its actions."""
        first = link.first
        then = link.then
        node = then.node
        if link.kind & FIRST_IMPLIES_SAME_NODE_THEN:
            link.kind = (link.kind & ~FIRST_IMPLIES_SAME_NODE_THEN) | FIRST_IMPLIES_THEN
            node = first.node

        kind = link.kind
        changed = 0
        for effect in _EFFECTS:
            if kind & effect:
                changed |= self._apply_effect(effect, link, node, first_flags)

        if kind & FIRST_FORCES_THEN_IN and first_flags & RUNNABLE and not first_flags & OPTIONAL:
            then.flags |= FORCED_IN
        if kind & THEN_FORCES_FIRST_IN and not then_flags & OPTIONAL:
            first.flags |= FORCED_IN

        if kind & IMPLYING and then.flags & RUNNABLE and is_stuck_stop(first):
            then.flags &= ~RUNNABLE
            self.summary.changes += 1
            changed |= _THEN_CHANGED
        return changed

    def _apply_effect(self, effect: int, link: OrderLink, node: Node | None, flags: int) -> int:
        first = link.first
        then = link.then
        if effect == PROBE_BLOCKS_THEN:
            assert first.rsc is not None
            if not flags & RUNNABLE and first.rsc.active:
                link.kind = 0
                return 0
            effect = FIRST_BLOCKS_THEN
        rsc = first.rsc if effect == THEN_IMPLIES_FIRST else then.rsc
        if rsc is None:
            return _effect_without_resource(effect, first, then, flags)
        return self._update(rsc, first, then, node, flags, effect)

    def _update(
        self, rsc: Resource, first: Action, then: Action, node: Node | None, flags: int, effect: int
    ) -> int:
        """Apply *effect* to *rsc*. *flags* are the flags of *first*."""
        if rsc.kind == ResourceKind.PRIMITIVE:
            return self._update_action(first, then, flags, effect)

        if rsc.kind == ResourceKind.GROUP:
            changed = self._update_action(first, then, flags, effect)
            assert isinstance(rsc, ResourceGroup)
            for member_action in self._members_actions(rsc, then.task, node):
                changed |= self._update_action(first, member_action, flags, effect)
            return changed

        if interleaves(first, then):
            return self._update_interleaved(first, then, node, effect)

        changed = self._update_action(first, then, flags, effect)
        for instance in instances_of(rsc):
            action = newest_action(instance, then.task, node)
            if action is None or not self.summary.flags_of(action, node) & RUNNABLE:
                continue
            result = self._update(
                rsc=instance, first=first, then=action, node=node, flags=flags, effect=effect
            )
            changed |= result
            if result & _THEN_CHANGED:
                self._settle_dependents(action)
        return changed

    def _members_actions(self, group: ResourceGroup, task: str, node: Node | None) -> list[Action]:
        """Return the newest action for *task* of each member that has one."""
        actions = self._member_actions_cache.get((group, task, node))
        if actions is None:
            candidates = (newest_action(member, task, node) for member in group.children)
            actions = [action for action in candidates if action is not None]
            self._member_actions_cache[group, task, node] = actions
        return actions

    def _update_interleaved(
        self, first: Action, then: Action, node: Node | None, effect: int
    ) -> int:
        changed = 0
        for pair in instance_pairs(self.work, first, then, effect):
            if pair is None:
                self.summary.changes += 1
                changed |= _THEN_CHANGED
                continue
            instance, first_action, then_action = pair
            if new_link(first_action, then_action, effect):
                changed |= _FIRST_CHANGED | _THEN_CHANGED
            flags = self.summary.flags_of(first_action, node)
            changed |= self._update(
                rsc=instance,
                first=first_action,
                then=then_action,
                node=node,
                flags=flags,
                effect=effect,
            )
        return changed

    def _update_action(self, first: Action, then: Action, flags: int, effect: int) -> int:
        rule = _RULES.get(effect)
        if rule is None:
            return 0
        old_first = first.flags
        old_then = then.flags
        rule(first, then, flags)
        changed = _FIRST_CHANGED if first.flags != old_first else 0
        if then.flags != old_then:
            changed |= _THEN_CHANGED
        if changed:
            self.summary.changes += 1
        if changed & _THEN_CHANGED and then.rsc is not None and then.rsc.parent is not None:
            self.settle(then)
        if changed & _THEN_CHANGED and _loses_prerequisite(first, then, effect):
            self._require(then, "demote", because=first)
        if changed & _THEN_CHANGED and _restarts_promoted(then):
            self._require(then, "promote", because=first)
        return changed

    def _require(self, sibling: Action, task: str, *, because: Action) -> None:
        """Require *task* for the resource of *sibling*, and its monitors on that node."""
        assert sibling.rsc is not None
        for action in sibling.rsc.actions:
            is_monitor = action.interval_ms and action.node is sibling.node
            if (action.task == task or is_monitor) and action.flags & OPTIONAL:
                _clear_flag(action, OPTIONAL, because)
                self.summary.changes += 1
                self.settle(action)
                self._settle_dependents(action)

    # --- Colocations ------------------------------------------------------------------------------

    def block_colocated(self, action: Action) -> None:
        """If *action* cannot run, block the starts or promotions of mandatory dependents.

        This happens only if no instance or member of the primary can start or be promoted.
        """
        if action.flags & RUNNABLE or action.task not in ("start", "promote"):
            return
        assert action.rsc is not None
        primary = action.rsc.topmost
        for child in primary.children:
            child_action = newest_action(child, action.task)
            if child_action is None or child_action.flags & RUNNABLE:
                return
        for colocation in primary.with_this:
            if colocation.score < INFINITY:
                continue
            if action.task == "promote" and colocation.primary_role != Role.PROMOTED:
                continue
            task = "promote" if colocation.dependent_role == Role.PROMOTED else "start"
            self._block(colocation.dependent, task, action.rsc)

    def _block(self, rsc: Resource, task: str, primary: Resource) -> None:
        for action in reversed(rsc.actions_by_key.get(f"{rsc.id}_{task}_0", ())):
            if action.flags & RUNNABLE:
                action.flags &= ~RUNNABLE
                self.summary.changes += 1
                if action.reason is None:
                    action.reason = f"colocation with {primary.id}"
                self.block_colocated(action)
                self.settle(action)
        for child in rsc.children:
            self._block(child, task, primary)


_EFFECTS: Final = (
    FIRST_IMPLIES_THEN,
    RESTART,
    THEN_IMPLIES_FIRST,
    PROMOTED_THEN_IMPLIES_FIRST,
    MIN_RUNNABLE,
    PROBE_BLOCKS_THEN,
    FIRST_BLOCKS_THEN,
    MIGRATION_CHAIN,
    MIGRATION_FALLBACK,
    ORDERED,
    ASYMMETRIC,
)
"""The order in which effects are applied. ORDERED only makes interleaved instances wait."""


def _node_of(action: Action) -> Node | None:
    """Return the node of *action*; for the start of a group, the node assigned to its members."""
    rsc = action.rsc
    if isinstance(rsc, ResourceGroup) and action.task == "start":
        return next((member.assigned for member in rsc.children if member.assigned), None)
    return action.node


def _awaited_action(first: Action, then: Action) -> Action:
    """Return the action that *then* waits for: for a group, clone or bundle, its completion."""
    rsc = first.rsc
    if (
        rsc is None
        or rsc.kind == ResourceKind.PRIMITIVE
        or then.rsc is None
        or then.rsc is rsc
        or first.interval_ms
        or first.task in ("notify", "notified")
        or is_ancestor(rsc, then.rsc)
    ):
        return first
    task = _COMPLETED.get(first.task, first.task)
    if rsc.notify and (rsc.kind == ResourceKind.CLONE or rsc.in_bundle):
        key = f"{rsc.id}_confirmed-post_notify_{task}_0"
    else:
        key = f"{rsc.id}_{task}_0"
    completions = rsc.actions_by_key.get(key)
    return completions[0] if completions else first


def _loses_prerequisite(first: Action, then: Action, effect: int) -> bool:
    """Return whether an instance is promoted, and what its promotion needs stops or restarts.

    Pacemaker leaves it promoted, although the order calls for a demote before that stop.
    """
    rsc = then.rsc
    needed = first.rsc
    if then.task != "promote" or rsc is None or needed is None or rsc.topmost is needed.topmost:
        return False
    if rsc.kind != ResourceKind.PRIMITIVE or rsc.role != Role.PROMOTED or not rsc.managed:
        return False
    # Another instance of a clone can start without interrupting the others.
    is_single = needed.topmost.kind in (ResourceKind.PRIMITIVE, ResourceKind.GROUP)
    return effect == FIRST_BLOCKS_THEN or (
        effect == FIRST_IMPLIES_THEN and is_single and state_of(needed) > Role.STOPPED
    )


def _restarts_promoted(action: Action) -> bool:
    """Return whether *action* restarts an instance that is promoted and should stay so.

    If its promote stayed optional, as in Pacemaker, the monitor of the promoted role would count a
    failure, and dependent resources would start while the instance is still unpromoted.
    """
    rsc = action.rsc
    if action.task != "start" or action.flags & OPTIONAL or rsc is None:
        return False
    return rsc.kind == ResourceKind.PRIMITIVE and rsc.role == rsc.next_role == Role.PROMOTED


def is_stuck_stop(action: Action) -> bool:
    """Return whether *action* is the impossible stop of a blocked or held resource."""
    rsc = action.rsc
    return (
        rsc is not None
        and not rsc.managed
        and (rsc.blocked or rsc.held_in_place)
        and action.task == "stop"
        and not action.flags & RUNNABLE
    )


# --- The effects on single actions ----------------------------------------------------------------


def _effect_without_resource(effect: int, first: Action, then: Action, flags: int) -> int:
    """Apply *effect* to an action that has no resource."""
    if effect == FIRST_IMPLIES_THEN and not flags & OPTIONAL and then.flags & OPTIONAL:
        then.flags &= ~OPTIONAL
        return _THEN_CHANGED
    if effect == FIRST_BLOCKS_THEN and not flags & RUNNABLE and then.flags & RUNNABLE:
        then.flags &= ~RUNNABLE
        return _THEN_CHANGED
    if effect == MIN_RUNNABLE and flags & RUNNABLE:
        then.runnable_before += 1
        if then.runnable_before >= then.needs:
            then.flags |= RUNNABLE
    if (
        effect == THEN_IMPLIES_FIRST
        and flags & (RUNNABLE | OPTIONAL) == RUNNABLE
        and first.flags & RUNNABLE
    ):
        first.flags &= ~RUNNABLE
        return _FIRST_CHANGED
    return 0


_REASON_WORDS: Final = {OPTIONAL: "required", RUNNABLE: "unrunnable", MIGRATABLE: "unmigrateable"}


def _clear_flag(action: Action, flag: int, because: Action) -> None:
    """Remove *flag* from *action*. Record the reason if another resource caused it."""
    if not action.flags & flag:
        return
    action.flags &= ~flag
    if action.rsc is not because.rsc and action.reason is None:
        owner = f"{because.rsc.id} " if because.rsc is not None else ""
        action.reason = f"{_REASON_WORDS[flag]} {owner}{because.task}"


def _first_implies_then(first: Action, then: Action, flags: int) -> None:
    if not flags & OPTIONAL and not first.flags & MIGRATABLE:
        _clear_flag(then, OPTIONAL, first)


def _restart(first: Action, then: Action, flags: int) -> None:
    assert then.rsc is not None
    is_required = not then.flags & OPTIONAL
    is_stuck = not then.flags & RUNNABLE and first.rsc is then.rsc and then.rsc.managed
    if not (is_required or is_stuck):
        return
    if is_required or first.flags & RUNNABLE:
        _clear_flag(first, OPTIONAL, then)
    if not then.flags & MIGRATABLE:
        _clear_flag(first, MIGRATABLE, then)
    if not first.flags & (OPTIONAL | RUNNABLE):  # it is required, but cannot run
        _clear_flag(then, RUNNABLE, first)


def _then_implies_first(first: Action, then: Action, flags: int) -> None:
    if not then.flags & OPTIONAL:
        if not flags & OPTIONAL:
            _clear_flag(first, OPTIONAL, then)
        if flags & MIGRATABLE and not then.flags & MIGRATABLE:
            _clear_flag(first, MIGRATABLE, then)


def _promoted_then_implies_first(first: Action, then: Action, flags: int) -> None:
    assert then.rsc is not None
    if then.rsc.role == Role.PROMOTED and not then.flags & OPTIONAL:
        _clear_flag(first, OPTIONAL, then)
        if not then.flags & MIGRATABLE:
            _clear_flag(first, MIGRATABLE, then)


def _block(first: Action, then: Action, flags: int) -> None:
    if not flags & RUNNABLE:
        _clear_flag(then, RUNNABLE, first)
        _clear_flag(then, MIGRATABLE, first)


def _migration_chain(first: Action, then: Action, flags: int) -> None:
    if not (then.flags & MIGRATABLE and then.flags & RUNNABLE):
        _clear_flag(first, RUNNABLE, then)
    if not then.flags & OPTIONAL:
        _clear_flag(first, OPTIONAL, then)


def _fall_back_from_migration(first: Action, then: Action, flags: int) -> None:
    if not flags & RUNNABLE:
        _clear_flag(then, MIGRATABLE, first)
        then.flags &= ~PSEUDO


def _asymmetric(first: Action, then: Action, flags: int) -> None:
    """Block *then* if *first* cannot run, unless it is optional and has nothing left to do."""
    rsc = then.rsc
    if first.flags & RUNNABLE or rsc is None:
        return
    if then.flags & OPTIONAL:
        role = state_of(rsc)
        if then.task == "stop" and role <= Role.STOPPED:
            return
        if then.task == "start" and role >= Role.STARTED and rsc.active == [then.node]:
            return
    _clear_flag(then, OPTIONAL, first)
    _clear_flag(then, RUNNABLE, first)


_RULES: Final[dict[int, Callable[[Action, Action, int], None]]] = {
    FIRST_IMPLIES_THEN: _first_implies_then,
    RESTART: _restart,
    THEN_IMPLIES_FIRST: _then_implies_first,
    PROMOTED_THEN_IMPLIES_FIRST: _promoted_then_implies_first,
    FIRST_BLOCKS_THEN: _block,
    MIGRATION_CHAIN: _migration_chain,
    MIGRATION_FALLBACK: _fall_back_from_migration,
    ASYMMETRIC: _asymmetric,
}
