"""Merge a service's newly built elements into the configuration, three ways.

For each setting there is the *base* that the previous revision built, the *new* value, and the
*live* one. Where live and base differ, an administrator has been at work. What neither base nor
new has, such as a further parameter or group member, is never touched.

Operations, failure limits and the options of health checks are *tuning*. The recipe's are only
defaults, so the administrator's always stay.
"""

from collections.abc import Sequence
from dataclasses import replace
from enum import Enum
from typing import Final

from pcsx.apps.configured import ResourceIndex, agent_of, read_pairs, walk_resources, write_pair
from pcsx.apps.elements import META, PARAMS, REFERENCE
from pcsx.apps.keys import invalid_value
from pcsx.cib.document import COMMENTS
from pcsx.cib.editable import Element
from pcsx.cib.elements import RESOURCES
from pcsx.cib.resources import health_checks as checks
from pcsx.errors import Finding, Refused
from pcsx.values import parse_duration_ms, parse_role

_TUNABLE_META: Final = ("failure-timeout", "migration-threshold", "resource-stickiness")
_AGENT_ATTRIBUTES: Final = ("class", "provider", "type", "template")


class ManualChanges(Enum):
    """What becomes of a setting that was changed by hand, unless it is tuning."""

    KEEP = "keep"
    """It stays. If the new value is a change too, that is a conflict."""
    OVERWRITE = "overwrite"
    OVERWRITE_EXCEPT_CHECKS = "overwrite except checks"
    """It is overwritten, but a health check that is missing is not added."""


class ThreeWayMerge:
    """The merge of one service, whose previous revision has built the *base* elements."""

    def __init__(
        self, configured: ResourceIndex, base: Sequence[Element], manual: ManualChanges
    ) -> None:
        self._configured = configured
        self._base = {element.id: element for element in walk_resources(base)}
        self._manual = manual
        self._overwrites = manual is not ManualChanges.KEEP

        self.kept: list[str] = []
        self.conflicts: list[str] = []
        """Descriptions of the manual changes that stay, and of those in the way."""
        self.has_added = False
        self.has_altered = False
        """Whether there are new elements, and whether existing ones have changed."""
        self.obsolete: list[str] = []
        """The elements that are no longer built. The caller deletes them, with their references."""

    @property
    def has_changed(self) -> bool:
        return self.has_added or self.has_altered

    def apply(self, elements: Sequence[Element]) -> None:
        """Merge the new *elements* into the configuration."""
        for element in elements:
            self._merge(element, None, ())

        wanted = {element.id for element in walk_resources(elements)}
        self.obsolete = [id for id in self._base if id not in wanted and self._configured.has(id)]
        self.has_altered |= bool(self.obsolete)

    def _choose[Setting](self, subject: str, base: Setting, new: Setting, live: Setting) -> Setting:
        if live in (base, new) or self._overwrites:
            return new
        (self.kept if new == base else self.conflicts).append(subject)
        return live

    # Elements

    def _merge(self, new: Element, container: Element | None, siblings: Sequence[str]) -> None:
        """Merge *new*, which belongs in the live *container* among the built *siblings*."""
        live = self._configured.find(new.id)
        if new.tag == REFERENCE:
            self._use_existing(new, live, container)
            return

        if live is None:
            live = self._create(new, container, siblings)
        elif new.tag in RESOURCES:
            self._require_same_kind(new, live)
            self._move(live, container, siblings)
            self._merge_resource(new, live)
        else:
            self._require_same_kind(new, live)
            self._merge_constraint(new, live)

        if live is not None:
            members = new.all(*RESOURCES, REFERENCE)
            for member in members:
                self._merge(member, live, [sibling.id for sibling in members])

    def _create(
        self, new: Element, container: Element | None, siblings: Sequence[str]
    ) -> Element | None:
        """Add *new* without its members, unless an administrator has deleted it."""
        base = self._base.get(new.id)
        if base is not None and not self._overwrites:
            (self.kept if _content(new) == _content(base) else self.conflicts).append(new.id)
            return None

        live = new.copy()
        live.children = [
            child for child in live.children if child.tag not in (*RESOURCES, REFERENCE)
        ]
        self._configured.add(live, container, _find_position(new.id, container, siblings))

        self.has_added = True
        self.has_altered |= container is not None and container.id in self._base
        return live

    def _require_same_kind(self, new: Element, live: Element) -> None:
        """Refuse to turn somebody's element into the service's, merely because of its id."""
        is_same_tag = live.tag == new.tag or {live.tag, new.tag} == {"clone", "master"}
        if not is_same_tag or (new.id not in self._base and agent_of(live) != agent_of(new)):
            text = f"the recipe needs the id {new.id}, but it is in use"
            raise invalid_value("id", text, f"pcsx configure rename {new.id} NEW-ID")

    def _move(self, live: Element, container: Element | None, siblings: Sequence[str]) -> None:
        """Put the resource *live* into *container*. One without a container may be anywhere."""
        present = self._configured.container(live.id)
        if container is None or present == container.id:
            return

        # Its group would be torn apart, or run a second time under the old name.
        if present:
            text = f"{live.id} belongs in {container.id}, but is in {present}"
            hint = f"If that was renamed, run: pcsx configure rename {present} {container.id}"
            raise invalid_value("id", text, hint)

        if self._overwrites:
            self._configured.add(live, container, _find_position(live.id, container, siblings))
            self.has_altered = True
        else:
            (self.kept if live.id in self._base else self.conflicts).append(f"{live.id}'s place")

    def _use_existing(self, new: Element, live: Element | None, container: Element | None) -> None:
        if live is None or live.tag not in RESOURCES:
            known = [resource.id for resource in self._configured.list_resources()]
            raise Refused([Finding.no_such("no-such-resource", "resource", new.id, known)])

        was_altered = self.has_altered
        self._move(live, container, ())
        for name, value in read_pairs(new, META).items():
            self._write(live, META, name, value)

        # To arrange the resource is what the recipe is for, so it is no update.
        self.has_added |= self.has_altered
        self.has_altered = was_altered

    def _merge_constraint(self, new: Element, live: Element) -> None:
        base = self._base.get(new.id)
        content = _content(live)
        if self._choose(new.id, base and _content(base), _content(new), content) != content:
            comments = {COMMENTS: live.get(COMMENTS)} if live.get(COMMENTS) else {}
            live.attributes = new.attributes | comments
            live.children = new.copy().children
            self._mark_altered(live)

    def _mark_altered(self, live: Element) -> None:
        self._configured.mark_edited(live)
        self.has_altered = True

    # The settings of a resource

    def _merge_resource(self, new: Element, live: Element) -> None:
        base = self._base.get(new.id, Element(new.tag))

        agent = agent_of(live)
        is_same_agent = agent == self._choose(
            f"the agent of {new.id}", agent_of(base), agent_of(new), agent
        )
        if not is_same_agent:
            others = (item for item in live.attributes.items() if item[0] not in _AGENT_ATTRIBUTES)
            live.attributes = new.attributes | dict(others)
            self._mark_altered(live)

        # Another agent or unit might fail with the timeouts and limits of the previous one.
        for tag in (PARAMS, META):
            self._merge_pairs(tag, base, new, live, keeps_tuning=is_same_agent)
        for operation in _list_operations(new):
            self._merge_operation(operation, base, live, keeps_tuning=is_same_agent)

    def _merge_pairs(
        self, tag: str, base: Element, new: Element, live: Element, *, keeps_tuning: bool
    ) -> None:
        base_pairs = read_pairs(base, tag)
        new_pairs = read_pairs(new, tag)
        live_pairs = read_pairs(live, tag)

        for name in base_pairs | new_pairs:
            subject = f"{name} of {live.id}"
            values = (base_pairs.get(name), new_pairs.get(name), live_pairs.get(name))
            is_tuned = keeps_tuning and live_pairs.get(name) not in (None, base_pairs.get(name))

            if tag == META and name.startswith(checks.PREFIX):
                self._write(live, tag, name, self._merge_check(subject, *values))
            elif not (tag == META and name in _TUNABLE_META and is_tuned):
                self._write(live, tag, name, self._choose(subject, *values))

    def _write(self, live: Element, tag: str, name: str, value: str | None) -> None:
        if read_pairs(live, tag).get(name) != value:
            write_pair(live, tag, name, value)
            self._mark_altered(live)

    def _merge_check(
        self, subject: str, base_text: str | None, new_text: str | None, live_text: str | None
    ) -> str | None:
        """Return the health check to store: the chosen target, with the tuned options."""
        if live_text is None and self._manual is ManualChanges.OVERWRITE_EXCEPT_CHECKS:
            return None

        base, new, live = map(_parse_check, (base_text, new_text, live_text))
        if live is None or live_text == base_text:
            return self._choose(subject, base_text, new_text, live_text)

        targets = (check and (check.target, check.command) for check in (base, new, live))
        target = self._choose(subject, *targets)
        if new is None or target != (new.target, new.command):
            return live_text if target else None

        merged = replace(new, options=_merge_options(base or new, new, live))
        return live_text if merged == live else merged.text

    def _merge_operation(
        self, new: Element, base: Element, live: Element, *, keeps_tuning: bool
    ) -> None:
        base_operation = _find_operation(base, new)
        live_operation = _find_operation(live, new)

        if live_operation is None:
            block = live.find("operations") or live.add("operations")
            if (base_operation is None or self._overwrites) and not block.get("id-ref"):
                block.children.append(new.copy())
                self._mark_altered(live)
        elif not keeps_tuning:
            live_operation.attributes = dict(new.attributes)
        elif base_operation is not None and _timeout_ms(new) != _timeout_ms(base_operation):
            # A stop that has less time than the new values need would fence the node.
            is_tuned = _timeout_ms(live_operation) != _timeout_ms(base_operation)
            if not is_tuned or _timeout_ms(new) > _timeout_ms(live_operation):
                live_operation.attributes["timeout"] = new.get("timeout")
                self._mark_altered(live)


def _content(element: Element) -> list[object]:
    """Return what *element* says, without ids and comments."""
    return [
        (part.tag, {name: part.get(name) for name in part.attributes.keys() - {"id", COMMENTS}})
        for part in element.walk()
    ]


def _find_position(id: str, container: Element | None, siblings: Sequence[str]) -> int:
    """Return where the new member *id* goes. Existing members keep their order, or they restart."""
    if container is None or id not in siblings:
        return -1

    present = [child.id for child in container.children]
    index = siblings.index(id)
    if not any(later in present for later in siblings[index + 1 :]):
        return -1

    earlier = [present.index(other) for other in siblings[:index] if other in present]
    return max(earlier) + 1 if earlier else present.index(container.all(*RESOURCES)[0].id)


def _parse_check(text: str | None) -> checks.Check | None:
    try:
        return checks.parse(text) if text else None
    except Refused:  # an invalid check has no options worth keeping
        return None


def _merge_options(
    base: checks.Check, new: checks.Check, live: checks.Check
) -> tuple[tuple[str, str], ...]:
    """Return the live options that *new* supports, except where the recipe has changed its own."""
    options = {}
    for name in checks.KINDS[new.kind].options:
        is_changed = new.option(name) != base.option(name)
        options[name] = (new if is_changed else live).option(name)
    return tuple(sorted((name, value) for name, value in options.items() if value))


def _list_operations(resource: Element) -> list[Element]:
    return [operation for block in resource.all("operations") for operation in block.children]


def _find_operation(resource: Element, wanted: Element) -> Element | None:
    """Return the operation with the action and role of *wanted*, preferably with its interval."""
    candidates = [
        operation
        for operation in _list_operations(resource)
        if operation.get("name") == wanted.get("name")
        and parse_role(operation.get("role", "Started"))
        == parse_role(wanted.get("role", "Started"))
    ]
    candidates.sort(key=lambda operation: operation.get("interval") != wanted.get("interval"))
    return next(iter(candidates), None)


def _timeout_ms(operation: Element) -> int:
    return parse_duration_ms(operation.get("timeout", "0")) or 0
