"""After `--wait`, report how the idle cluster differs from the state that a command asked for.

`core/wanted.py` describes that state: explicit expectations ("running on n2"), the resources that
the command named or changed, and nodes that should be empty. `waiting.py` does the waiting.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from datetime import datetime
from functools import cached_property
from typing import Final

from pcsx.cib.document import Cib, canonical
from pcsx.cib.edit import read
from pcsx.cib.edit.tree import Element
from pcsx.cib.elements import RESOURCES
from pcsx.cib.state import tickets
from pcsx.cib.state.status import bare
from pcsx.common.problem_kinds import NO_DEVICE_HINT
from pcsx.common.status_model import StatusMigration
from pcsx.errors import Finding, Severity
from pcsx.pe.actions.fencing_orders import describe_missing_fencing
from pcsx.pe.assign.leases import lacks_fencing
from pcsx.pe.model import Primitive, Role, WorkingSet
from pcsx.pe.read.working_set import working_set
from pcsx.shell.core.wanted import Expectation, WantedState
from pcsx.shell.output.running import active_nodes, primitives_of, running_on
from pcsx.shell.preview.placement import settled
from pcsx.status.guest_status import describe_migration, migration_objects, next_commands
from pcsx.values import parse_bool
lazy from pcsx.change.impact.verification import Scope, find_scope

_RESOURCE_ATTRIBUTES: Final = ("rsc", "with-rsc", "first", "then")
"""The attributes by which a constraint names resources."""


class Shortfalls:
    """Compares the current cluster with the wanted state. Each finding is about one resource."""

    def __init__(self, wanted: WantedState, after: Cib, now: Cib, wall: datetime) -> None:
        """Compare the current CIB *now* with *wanted*; *after* is the CIB that the command
        committed.
        """
        before = after if wanted.before is None else wanted.before
        self._wanted = wanted
        self._now = now
        self._wall = wall
        self._state_before = working_set(before, wall)
        self._state_now = working_set(now, wall)
        self._before = before
        self._after = after
        self._elements = _elements(now)
        self._names = sorted(wanted.names | changed_ids(before, after))

    def findings(self) -> list[Finding]:
        """Return errors for unreached states, warnings for side effects, and notes on placement."""
        expectations = self._wanted.expectations
        expected = set(self._expand_to_primitives(expectation.id for expectation in expectations))
        named = self._expand_to_primitives([*self._names, *self._newly_failed()])
        implied = [
            *self._check_migrations(),
            *filter(None, (self._check_implied_state(id) for id in named if id not in expected)),
            *self._check_empty_nodes(),
        ]

        is_status_hidden = not self._state_now.cib.states  # by access lists
        if self._wanted.only_warns or is_status_hidden:
            implied = [replace(finding, severity=Severity.WARNING) for finding in implied]

        # Stuck migrations come first, then the explicit expectations, then everything else.
        return [
            *(finding for finding in implied if finding.subject in self._stuck_migrations),
            *(
                finding
                for expectation in expectations
                for finding in self._check_expectation(expectation)
            ),
            *(finding for finding in implied if finding.subject not in self._stuck_migrations),
            *self._side_effects({*expected, *named}),
        ]

    @cached_property
    def scope(self) -> Scope | None:
        """What the command affects, or None for everything. This takes two simulations."""
        wanted = self._wanted
        named = self._expand_to_primitives([*self._names, *(e.id for e in wanted.expectations)])
        if named or bare(self._before).digest != bare(self._after).digest:
            return find_scope(self._before, self._after, named, wanted.empty_nodes, self._wall)
        if wanted.is_repeated:
            return find_scope(self._before, self._after, None, wanted.empty_nodes, self._wall)
        return None

    def awaits_promotion(self) -> bool:
        """Return whether a wanted clone is running without a promoted instance.

        Many agents set their promotion score only in a later monitor, after the cluster is idle.
        """
        named = [*self._names, *(expectation.id for expectation in self._wanted.expectations)]
        return any(self._lacks_promotion(id) for id in self._expand_to_primitives(named))

    def _expand_to_primitives(self, names: Iterable[str]) -> list[str]:
        """Expand *names* to primitives. A bundle without a primitive is returned itself."""
        primitives: list[str] = []
        pending = list(dict.fromkeys(names))
        for name in pending:  # it grows by the ids that constraints and tags refer to
            element = self._elements.get(name)
            if element is None:
                if primitives_of(self._state_now, name):  # deleted, but active
                    primitives.append(name)
            elif element.tag in RESOURCES:
                members = [str(primitive.get("id")) for primitive in element.iter("primitive")]
                primitives += members or [name]
            else:
                pending += [id for id in _references(element) if id not in pending]
        return list(dict.fromkeys(primitives))

    def _check_expectation(self, expectation: Expectation) -> list[Finding]:
        name = expectation.id
        running = expectation.running
        members = self._expand_to_primitives([name])
        enabled = [id for id in members if not _is_stopped_on_purpose(self._instances(id))]
        if running is None:
            running = bool(enabled)
        if running and len(members) > 1:  # operators may have disabled a part of a group
            unblocked = [
                id
                for id in enabled
                if active_nodes(self._instances(id)) or not self._is_blocked_by_operator(id)
            ]
            members = unblocked or members

        findings = (self._failure(id) or self._wrong_state(id, running=running) for id in members)
        if errors := list(filter(None, findings)):
            return errors

        instances = [instance for id in members for instance in self._instances(id)]
        if expectation.promoted:
            instances = [instance for instance in instances if instance.role is Role.PROMOTED]
        nodes = active_nodes(instances)
        verb = "promoted" if expectation.promoted else "running"

        if running and not nodes:
            return [_error(name, f"is not {verb} on any node")]
        if running and expectation.on and expectation.on not in nodes:
            return [
                _error(
                    name, f"is not {verb} on {expectation.on}; it is {verb} on: {', '.join(nodes)}"
                )
            ]
        if expectation.off in nodes:
            return [_error(name, f"is still {verb} on {expectation.off}")]
        location = f"is {verb} on: {', '.join(nodes)}." if nodes else "is not running on any node"
        return [Finding.info("note", name, f"Resource '{name}' {location}")]

    def _instances(self, id: str) -> list[Primitive]:
        return primitives_of(self._state_now, id)

    def _check_implied_state(self, id: str) -> Finding | None:
        instances = self._instances(id)
        if all(_is_unmanaged_by_operator(instance) for instance in instances):
            return None
        if finding := self._failure(id):
            return finding
        if not any(instance.managed for instance in instances):
            return None

        running = not _is_stopped_on_purpose(instances)
        finding = self._wrong_state(id, running=running)
        if finding and running and self._is_blocked_by_operator(id):
            text = (
                f"Resource '{id}' is waiting for a ticket, or depends on resources that are "
                "disabled"
            )
            return Finding.warning("note", id, text, hint=f"pcsx why {id}")
        return finding

    def _failure(self, id: str) -> Finding | None:
        failed = active_nodes(instance for instance in self._instances(id) if instance.failed)
        return _error(id, f"has failed on: {', '.join(failed)}") if failed else None

    def _wrong_state(self, id: str, *, running: bool) -> Finding | None:
        instances = self._instances(id)
        work = self._state_now
        nodes = active_nodes(instances)
        if not running:
            return _error(id, f"is still running on: {', '.join(nodes)}") if nodes else None

        if not nodes and any(lacks_fencing(work, instance) for instance in instances):
            why = f"fencing is required, but {describe_missing_fencing(work)}"
            hint = NO_DEVICE_HINT
            if work.options.watchdog_timeout_ms:
                hint = "To see why, run: pcsx stonith watchdog status"
            return _error(id, f"is not running on any node: {why}", hint)
        if not nodes:
            return _error(id, "is not running on any node")

        is_reachable = any(
            node.online and not node.unclean for instance in instances for node in instance.active
        )
        if not is_reachable:
            return _error(id, f"was running on {', '.join(nodes)}, which is no longer reachable")
        if any(
            (instance.target_role, instance.role) == (Role.UNPROMOTED, Role.PROMOTED)
            for instance in instances
        ):
            return _error(id, "is still promoted")
        return None

    def _lacks_promotion(self, id: str) -> bool:
        active = [
            instance for instance in self._instances(id) if instance.active and instance.managed
        ]
        is_promotion_wanted = any(
            instance.promotable and instance.target_role is not Role.UNPROMOTED
            for instance in active
        )
        is_promoted = any(instance.role is Role.PROMOTED for instance in active)
        return is_promotion_wanted and not is_promoted

    @cached_property
    def _stuck_migrations(self) -> dict[str, StatusMigration]:
        # The guests whose live migration has failed or is blocked, by id.
        return {
            migration["resource"]: migration for migration in migration_objects(self._state_now)
        }

    def _check_migrations(self) -> Iterator[Finding]:
        """Yield an error for each guest that this command should have moved, and could not."""
        moved = {
            expectation.id
            for expectation in self._wanted.expectations
            if expectation.on or expectation.off
        }
        affected = {*self._newly_failed(), *self._expand_to_primitives(moved)}
        for id, migration in self._stuck_migrations.items():
            if id in affected or migration["source"] in self._wanted.empty_nodes:
                text = describe_migration(migration)
                hint = next_commands(migration)
                yield Finding.error("failed", id, text, hint=hint)

    def _check_empty_nodes(self) -> Iterator[Finding]:
        for name in self._wanted.empty_nodes:
            for id in running_on(self._now, name):
                if id not in self._stuck_migrations:
                    yield _error(id, f"is still running on: {name}")

    def _newly_failed(self) -> list[str]:
        """Return the affected resources that failed while the cluster carried out the command."""
        new_failures = _failures(self._state_now) - _failures(self._state_before)
        failed = {id for id, _node, _transition_key in new_failures}
        return sorted(id for id in failed if self.scope is None or id in self.scope.resources)

    def _side_effects(self, checked: set[str]) -> Iterator[Finding]:
        """Yield warnings about resources that recovered, lack a promotion, or have stopped."""
        for id in self._newly_failed():
            if id in self._stuck_migrations:
                continue
            healthy = (instance for instance in self._instances(id) if not instance.failed)
            if nodes := active_nodes(healthy):
                text = f"Resource '{id}' failed and is now running on: {', '.join(nodes)}"
                yield Finding.warning("note", id, text, hint=f"pcsx why --failed {id}")

        for id in filter(self._lacks_promotion, self._expand_to_primitives(self._names)):
            yield Finding.warning(
                "note", id, f"Resource '{id}' has not been promoted on any node yet"
            )

        for id in read.resource_ids(self._now):
            instances = self._instances(id)
            if (
                id not in checked
                and self._elements[id].tag == "primitive"
                and not (active_nodes(instances) or _is_stopped_on_purpose(instances))
                and active_nodes(primitives_of(self._state_before, id))
            ):
                yield Finding.warning("note", id, f"Resource '{id}' has also stopped")

    def _is_blocked_by_operator(self, id: str) -> bool:
        """Return whether *id* would run if no resource were disabled, and no ticket missing."""
        return self._unrestricted is not None and bool(
            active_nodes(primitives_of(self._unrestricted, id))
        )

    @cached_property
    def _unrestricted(self) -> WorkingSet | None:
        """Simulate the cluster with all resources enabled and all tickets granted.

        Return None if that is already the case.
        """

        def enable(tree: Element) -> None:
            for pair in tree.iterfind("configuration//nvpair"):
                if pair.get("name") in ("target-role", "stop-all-resources"):
                    pair.set("name", "")

        cib = self._now.edited(enable)
        for ticket in tickets.dependents_of(cib):
            for word in ("grant", "activate"):
                cib = tickets.changed(cib, tickets.change_of(word, ticket), 0)
        return None if cib == self._now else working_set(settled(cib, self._wall), self._wall)


def _error(id: str, text: str, hint: str = "") -> Finding:
    return Finding.error("failed", id, f"Resource '{id}' {text}", hint=hint)


def _is_unmanaged_by_operator(instance: Primitive) -> bool:
    """Return whether an operator, rather than a failure, has made *instance* unmanaged."""
    return instance.maintenance or parse_bool(instance.meta.get("is-managed", "")) is False


def _is_stopped_on_purpose(instances: list[Primitive]) -> bool:
    return all(instance.removed or instance.target_role is Role.STOPPED for instance in instances)


def _failures(work: WorkingSet) -> set[tuple[str, str, str | None]]:
    return {
        (failure.rsc.base_id, failure.node.name, failure.operation.get("transition-key"))
        for failure in work.failures
    }


def _elements(cib: Cib) -> dict[str, Element]:
    """Return the resources, constraints and tags of *cib* by their ids."""
    elements = [
        *(
            element
            for element in cib.tree.iterfind("configuration/resources//*")
            if element.tag in RESOURCES
        ),
        *cib.tree.iterfind("configuration/constraints/*"),
        *cib.tree.iterfind("configuration/tags/*"),
    ]
    return {str(element.get("id")): element for element in elements}


def _references(element: Element) -> list[str]:
    """Return the ids that the constraint or tag *element* names."""
    listed = (str(reference.get("id")) for reference in element.iter("resource_ref", "obj_ref"))
    return [*(id for name in _RESOURCE_ATTRIBUTES if (id := element.get(name))), *listed]


def changed_ids(before: Cib, after: Cib) -> set[str]:
    """Return the resources and constraints that differ; a group does not if only a member does."""
    old = _elements(before)
    new = _elements(after)
    return {
        id
        for id, element in (old | new).items()
        if element.tag != "tag"
        and (id not in old or id not in new or _own_part(old[id]) != _own_part(new[id]))
    }


def _own_part(element: Element) -> tuple[object, ...]:
    """Return the parts of *element* that affect its state, excluding nested resources."""
    attributes = sorted(item for item in element.items() if item[0] != "description")
    parent = element.getparent()
    inner = [canonical(child) for child in element.iterchildren("*") if child.tag not in RESOURCES]
    return attributes, inner, None if parent is None else parent.get("id")
