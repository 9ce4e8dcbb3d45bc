"""Create and delete location, order, colocation and ticket constraints, and detect duplicates.

Ids and error messages are the same as pcs's. Resource sets are in `sets.py`.
"""

import re
from collections.abc import Iterator, Sequence
from itertools import combinations
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.edit import operations, rules
from pcsx.cib.edit.missing import no_such
from pcsx.cib.edit.operations import choices_text
from pcsx.cib.edit.tree import (
    CLONES,
    Element,
    Pairs,
    all_ids,
    by_id,
    clean_id,
    edited,
    free_id,
    id_fault,
    parent_resource,
    refuse,
    remove,
    resource,
    section,
)
from pcsx.cib.resources.resource_structure import same_group
from pcsx.common.lean import dataclass
from pcsx.errors import FORCE_ADVICE, Finding, Refused
from pcsx.values import parse_role

SCORE: Final = re.compile(r"[+-]?(\d+|INFINITY)")
ROLES: Final = operations.ROLES
KINDS: Final = ("Mandatory", "Optional", "Serialize")
LOSS_POLICIES: Final = ("demote", "fence", "freeze", "stop")
DISCOVERY: Final = ("always", "exclusive", "never")
TICKET: Final = re.compile(r"[A-Za-z0-9_-]{1,63}")


@dataclass(frozen=True, slots=True)
class LocationSubject:
    """The subject of a location constraint: a resource, or all that match a pattern."""

    id: str = ""
    pattern: str = ""

    @classmethod
    def parse(cls, text: str) -> LocationSubject:
        """Parse a subject: ID, %ID, resource%ID or regexp%PATTERN."""
        kind, percent, rest = text.partition("%")
        if not percent:
            return cls(id=text)
        if kind == "regexp":
            return cls(pattern=rest)
        if kind in ("", "resource"):
            return cls(id=rest)
        raise refuse(
            "subject-kind",
            text,
            f"'{kind}' is not an allowed type for '{text}', use regexp, resource",
        )

    @property
    def attributes(self) -> dict[str, str]:
        """Return the attributes of the constraint that name the subject."""
        return {"rsc-pattern": self.pattern} if self.pattern else {"rsc": self.id}

    @property
    def text(self) -> str:
        """Return the id or the pattern."""
        return self.pattern or self.id


def require_score(score: str) -> str:
    """Return *score*, or raise if it is invalid."""
    if not SCORE.fullmatch(score):
        raise refuse(
            "score", score, f"invalid score '{score}', use integer or INFINITY or -INFINITY"
        )
    return score


def take_constraint_id(conf: Element, id: str) -> str:
    """Return *id*, or raise if it is invalid or in use."""
    fault = id_fault(id, "constraint id")
    if fault is not None:
        raise Refused([fault])
    if id in all_ids(conf):
        raise refuse("id-exists", id, f"id '{id}' is already in use, please specify another one")
    return id


def require_constrainable(conf: Element, id: str, *, force: bool) -> None:
    """Raise if *id* is not a resource, or if the constraint should name its clone or bundle."""
    element = resource(conf, id)
    if element is None:
        raise no_such(conf, "resource", id)
    outer = parent_resource(element)
    while outer is not None and outer.tag == "group":
        outer = parent_resource(outer)
    if outer is None or element.tag in CLONES or force:
        return
    kind = "bundle" if outer.tag == "bundle" else "clone"
    name = outer.get("id")
    raise refuse(
        "inside-a-clone",
        id,
        f"{id} is a {kind} resource, you should use the {kind} id: {name} when adding constraints",
        force="inside-a-clone",
    )


# --- location


def locate(
    cib: Cib,
    subject: LocationSubject,
    node: str,
    score: str,
    *,
    id: str = "",
    options: Pairs | None = None,
    force: bool = False,
) -> Cib:
    """Return *cib* with the preference *score* of *subject* for *node*.

    It replaces an existing preference of this subject for this node, or the constraint *id*.
    """

    def change(conf: Element) -> None:
        require_score(score)
        if subject.id:
            require_constrainable(conf, subject.id, force=force)
        if id:
            fault = id_fault(id, "constraint id")
            if fault is not None:
                raise Refused([fault])

        constraints = section(conf, "constraints")
        wanted = {**subject.attributes, "node": node, "score": score, **(options or {})}

        # The new constraint takes the place of those with the same ID, or the same subject and
        # node.
        replaced = [
            old
            for old in constraints.findall("rsc_location")
            if old.get("id") == id
            or (old.get("node") == node and subject.attributes.items() <= dict(old.items()).items())
        ]
        if len(replaced) == 1:
            existing = dict(replaced[0].items())
            if existing == {"id": id or replaced[0].get("id"), **wanted}:
                return  # nothing changes

        index = constraints.index(replaced[0]) if replaced else len(constraints)
        for old in replaced:
            constraints.remove(old)

        name = id or free_id(conf, clean_id(f"location-{subject.text}-{node}-{score}"))
        if id in all_ids(conf):
            raise refuse(
                "id-exists", id, f"id '{id}' is already in use, please specify another one"
            )

        constraint = etree.Element("rsc_location", id=name)
        for key, value in subject.attributes.items():
            constraint.set(key, value)
        constraint.set("node", node)
        constraint.set("score", score)
        for key, value in sorted((options or {}).items()):
            constraint.set(key, value)
        constraints.insert(index, constraint)

    return edited(cib, change)


def unlocate(cib: Cib, id: str) -> Cib:
    """Return *cib* without the location constraint *id*."""

    def change(conf: Element) -> None:
        matching = [old for old in conf.iterfind("constraints/rsc_location") if old.get("id") == id]
        if not matching:
            raise no_such(conf, "location", id, code="no-such-constraint")
        for old in matching:
            remove(old)

    return edited(cib, change)


def locate_by_rule(
    cib: Cib,
    subject: LocationSubject,
    part: rules.Part,
    *,
    id: str = "",
    rule_id: str = "",
    options: Pairs,
    attributes: dict[str, str],
    force: bool = False,
) -> Cib:
    """Return *cib* with a location constraint that applies where the parsed rule *part* is true."""

    def change(conf: Element) -> None:
        if subject.id:
            require_constrainable(conf, subject.id, force=force)
        if id:
            take_constraint_id(conf, id)
        name = id or free_id(conf, clean_id(f"location-{subject.text}"))
        constraint = etree.Element("rsc_location", dict(options))
        constraint.set("id", name)
        for key, value in subject.attributes.items():
            constraint.set(key, value)
        constraint.append(_build_rule(conf, part, rule_id, f"{name}-rule", attributes))
        if not force:
            _reject_duplicate_rule(conf, constraint)
        section(conf, "constraints").append(constraint)

    return edited(cib, change)


def _build_rule(
    conf: Element, part: rules.Part, id: str, default_id: str, attributes: dict[str, str]
) -> Element:
    if id:
        fault = id_fault(id, "rule id")
        if fault is not None:
            raise Refused([fault])
        if id in all_ids(conf):
            raise refuse(
                "id-exists", id, f"id '{id}' is already in use, please specify another one"
            )
    return rules.rule_element(conf, part, id or free_id(conf, clean_id(default_id)), attributes)


def _normalized_condition(part: Element) -> str:
    """Return the condition of the rule or expression *part*, without order and ids.

    The role and the score of a rule are not part of it: two rules with the same condition are
    duplicates.
    """
    attributes = {key: value for key, value in part.attrib.items() if key != "id"}
    if part.tag == "rule":
        attributes = {"boolean-op": attributes.get("boolean-op") or "or"}
    elif part.tag == "expression" and "value" in attributes:
        attributes.setdefault("type", "string")
    children = sorted(map(_normalized_condition, part.iterchildren(etree.Element)))
    return f"{part.tag!s}{sorted(attributes.items())}({','.join(children)})"


def _reject_duplicate_rule(conf: Element, constraint: Element) -> None:
    wanted = [_normalized_condition(rule) for rule in constraint.findall("rule")]
    for old in conf.iterfind("constraints/rsc_location"):
        same_subject = all(old.get(key) == constraint.get(key) for key in ("rsc", "rsc-pattern"))
        if old is constraint or not same_subject:
            continue
        if [_normalized_condition(rule) for rule in old.findall("rule")] == wanted:
            raise duplicate([f"location with the same rule (id:{old.get('id')})"])


def add_rule(
    cib: Cib,
    constraint_id: str,
    part: rules.Part,
    *,
    rule_id: str = "",
    attributes: dict[str, str],
    force: bool = False,
) -> Cib:
    """Return *cib* with another rule in the location constraint *constraint_id*."""

    def change(conf: Element) -> None:
        constraint = by_id(conf, constraint_id, ("rsc_location",))
        if constraint is None:
            raise no_such(conf, "location", constraint_id, code="no-such-constraint")
        rule = _build_rule(conf, part, rule_id, f"{constraint_id}-rule", attributes)
        for name in ("node", "score"):
            constraint.attrib.pop(name, "")
        constraint.append(rule)
        if not force:
            _reject_duplicate_rule(conf, constraint)

    return edited(cib, change)


def delete_rule(cib: Cib, id: str) -> tuple[Cib, str]:
    """Return *cib* without the rule *id*, or without its constraint if that was the last rule."""
    notes: list[str] = []

    def change(conf: Element) -> None:
        for constraint in list(conf.iterfind("constraints/rsc_location")):
            for rule in constraint.findall("rule"):
                if rule.get("id") == id:
                    _drop_rule(constraint, rule, notes)
                    return
        raise no_such(conf, "rule", id)

    return edited(cib, change), "".join(notes)


def _drop_rule(constraint: Element, rule: Element, notes: list[str]) -> None:
    constraint.remove(rule)
    if constraint.find("rule") is None:
        remove(constraint)
        notes.append(f"Removing Constraint: {constraint.get('id')}")
    else:
        notes.append(f"Removing Rule: {rule.get('id')}")


def duplicate(lines: Sequence[str]) -> Refused:
    """Return the error for a constraint that already exists, shown as *lines* with its id."""
    return refuse(
        "constraint-duplicate",
        lines[0].rpartition("(id:")[2].removesuffix(")"),
        f"duplicate constraint already exists{FORCE_ADVICE}\n"
        + "\n".join(f"  {line}" for line in lines),
    )


# --- order


def order(
    cib: Cib, first: str, then: str, options: Pairs, *, id: str = "", force: bool = False
) -> Cib:
    """Return *cib* with an order of *first* before *then*. *options* has actions and kind."""

    def change(conf: Element) -> None:
        for name in (first, then):
            require_constrainable(conf, name, force=force)
        check.validate(conf)
        refuse_order_in_group(conf, (first, then))
        if id:
            take_constraint_id(conf, id)
        kind = options.get("kind")
        suffix = options.get("score") or kind or "mandatory"
        default_id = clean_id(f"order-{first}-{then}-{suffix}")
        constraint = etree.SubElement(
            section(conf, "constraints"), "rsc_order", first=first, then=then
        )
        for key, value in options.items():
            if value != "":
                constraint.set(key, value)
        constraint.set("id", id or free_id(conf, default_id))

    check = _OrderCheck(first, then, options, force)
    return edited(cib, change)


def refuse_order_in_group(conf: Element, ids: Sequence[str]) -> None:
    """Refuse an order between members of the same group, which has its own order."""
    if any(
        same_group(conf, first, second) for first, second in combinations(ids, 2) if first != second
    ):
        text = "Cannot create an order constraint for resources in the same group"
        raise refuse("same-group", " ".join(ids), text)


@dataclass(frozen=True, slots=True)
class _OrderCheck:
    first: str
    then: str
    options: Pairs
    force: bool

    def validate(self, conf: Element) -> None:
        faults = list(self.faults())
        if faults:
            raise Refused(faults)
        if self.force:
            return
        duplicates = []
        for old in conf.iterfind("constraints/rsc_order"):
            is_duplicate = (
                old.get("first") == self.first
                and old.get("then") == self.then
                and old.get("first-action", "start") == self.options.get("first-action", "start")
                and old.get("then-action", "start") == self.options.get("then-action", "start")
            )
            if is_duplicate:
                duplicates.append(order_line(old))
        if duplicates:
            raise duplicate(duplicates)

    def faults(self) -> Iterator[Finding]:
        allowed = {"first-action", "kind", "require-all", "score", "symmetrical", "then-action"}
        for key in self.options:
            if key not in allowed:
                yield Finding.error(
                    "constraint-option",
                    key,
                    f"invalid order option '{key}', allowed options are: 'id', 'kind', "
                    "'require-all', 'symmetrical'",
                )

        kind = self.options.get("kind")
        if kind is not None and kind not in KINDS:
            yield Finding.error(
                "constraint-kind",
                kind,
                f"'{kind}' is not a valid kind value, use {choices_text(KINDS)}",
            )

        for key in ("symmetrical", "require-all"):
            value = self.options.get(key)
            if value is not None and value.lower() not in ("true", "false"):
                yield Finding.error(
                    "constraint-value",
                    key,
                    f"invalid {key} value '{value}', allowed values are: true, false",
                )

        score = self.options.get("score")
        if score is not None and not SCORE.fullmatch(score):
            yield Finding.error(
                "score", score, f"invalid score '{score}', use integer or INFINITY or -INFINITY"
            )


def order_line(element: Element) -> str:
    """Return an order constraint as one line, with its id."""
    kind = element.get("kind") or ("" if element.get("score") else "Mandatory")
    what = f"kind:{kind}" if kind else f"score:{element.get('score')}"
    return (
        f"{element.get('first-action', 'start')} {element.get('first')} then "
        f"{element.get('then-action', 'start')} {element.get('then')} ({what}) "
        f"(id:{element.get('id')})"
    )


def delete_orders(cib: Cib, ids: Sequence[str]) -> Cib:
    """Return *cib* without order constraints on the resources *ids*, also in resource sets."""

    def change(conf: Element) -> None:
        removed_any = False
        for constraint in list(conf.iterfind("constraints/rsc_order")):
            if constraint.get("first") in ids or constraint.get("then") in ids:
                remove(constraint)
                removed_any = True
                continue
            removed_any |= _drop_from_sets(constraint, ids)
        if not removed_any:
            raise refuse(
                "no-such-constraint",
                ",".join(ids),
                f"no order constraint contains {' or '.join(ids)}",
            )

    return edited(cib, change)


def _drop_from_sets(constraint: Element, ids: Sequence[str]) -> bool:
    removed_any = False
    for resource_set in constraint.findall("resource_set"):
        for ref in resource_set.findall("resource_ref"):
            if ref.get("id") in ids:
                resource_set.remove(ref)
                removed_any = True
        if removed_any and resource_set.find("resource_ref") is None:
            constraint.remove(resource_set)
    if removed_any and constraint.find("resource_set") is None:
        remove(constraint)
    return removed_any


# --- colocation


def colocate(
    cib: Cib,
    first: str,
    other: str,
    options: Pairs,
    *,
    score: str = "",
    id: str = "",
    force: bool = False,
) -> Cib:
    """Return *cib* with a colocation of *first* with *other*. *options* has roles and more."""
    options = {
        key: _normalize_role(value) if key in ("rsc-role", "with-rsc-role") else value
        for key, value in options.items()
    }

    def change(conf: Element) -> None:
        for name in (first, other):
            require_constrainable(conf, name, force=force)
        faults = list(_colocation_faults(options, score))
        if faults:
            raise Refused(faults)

        if id:
            take_constraint_id(conf, id)
        if not force:
            duplicates = [
                colocation_line(old)
                for old in conf.iterfind("constraints/rsc_colocation")
                if _is_same_colocation(old, first, other, options)
            ]
            if duplicates:
                raise duplicate(duplicates)

        constraint = etree.SubElement(
            section(conf, "constraints"), "rsc_colocation", {"rsc": first, "with-rsc": other}
        )
        suffix = score or "INFINITY"
        constraint.set("score", options.get("score") or suffix)
        for key, value in options.items():
            if key != "score":
                constraint.set(key, value)
        default_id = clean_id(f"colocation-{first}-{other}-{suffix}")
        constraint.set("id", id or free_id(conf, default_id))

    return edited(cib, change)


def _normalize_role(role: str) -> str:
    """Return *role* as spelled in the schema. A later check refuses invalid roles."""
    return next((known for known in ROLES if known.lower() == role.strip().lower()), role)


_INFLUENCE_VALUES: Final = ("true", "false", "on", "off", "yes", "no", "y", "n", "1", "0")


def _colocation_faults(options: Pairs, score: str) -> Iterator[Finding]:
    allowed = ("influence", "node-attribute", "rsc-role", "score", "with-rsc-role")
    for key in options:
        if key not in allowed:
            yield Finding.error(
                "constraint-option",
                key,
                f"invalid colocation option '{key}', allowed options are: 'id', 'influence', "
                "'node-attribute', 'score'",
            )

    for value in (score, options.get("score", "")):
        if value and not SCORE.fullmatch(value):
            yield Finding.error(
                "score", value, f"invalid score '{value}', use integer or INFINITY or -INFINITY"
            )

    influence = options.get("influence")
    if influence is not None and influence.lower() not in _INFLUENCE_VALUES:
        yield Finding.error(
            "constraint-value",
            "influence",
            f"'{influence}' is not a valid influence value, use 'true', 'false'",
        )


def _is_same_colocation(old: Element, first: str, other: str, options: Pairs) -> bool:
    return (
        old.get("rsc") == first
        and old.get("with-rsc") == other
        and all(
            parse_role(old.get(key, "Started")) is parse_role(options.get(key, "Started"))
            for key in ("rsc-role", "with-rsc-role")
        )
    )


def colocation_line(element: Element) -> str:
    """Return a colocation constraint as one line, with its id."""
    return (
        f"{element.get('rsc')} with {element.get('with-rsc')} "
        f"(score:{element.get('score', 'INFINITY')}) (id:{element.get('id')})"
    )


def delete_colocations(cib: Cib, first: str, other: str) -> Cib:
    """Return *cib* without colocation constraints between the two, in either direction."""

    def change(conf: Element) -> None:
        matching = [
            old
            for old in conf.iterfind("constraints/rsc_colocation")
            if {old.get("rsc"), old.get("with-rsc")} == {first, other}
        ]
        if not matching:
            raise refuse(
                "no-such-constraint",
                first,
                f"no colocation constraint contains both {first} and {other}",
            )
        for old in matching:
            remove(old)

    return edited(cib, change)


# --- tickets


def ticket(
    cib: Cib,
    ticket: str,
    id: str,
    *,
    role: str = "",
    options: Pairs,
    constraint_id: str = "",
    force: bool = False,
) -> Cib:
    """Return *cib* with a constraint: *id* (in *role*) runs only if this site holds *ticket*."""

    def change(conf: Element) -> None:
        faults = list(ticket_faults(ticket, options, allowed=("id", "loss-policy")))
        if role and role.lower() not in [known.lower() for known in ROLES]:
            faults.append(
                Finding.error(
                    "role", role, f"'{role}' is not a valid role value, use {choices_text(ROLES)}"
                )
            )
        if faults:
            raise Refused(faults)

        require_constrainable(conf, id, force=force)
        if constraint_id:
            take_constraint_id(conf, constraint_id)

        role_name = operations.current_role_name(role) if role else ""
        if not force:
            duplicates = [
                f"{old.get('rsc')} ticket={ticket} (id:{old.get('id')})"
                for old in conf.iterfind("constraints/rsc_ticket")
                if old.get("ticket") == ticket
                and old.get("rsc") == id
                and old.get("rsc-role", "") == role_name
            ]
            if duplicates:
                raise duplicate(duplicates)

        constraint = etree.SubElement(section(conf, "constraints"), "rsc_ticket", dict(options))
        if role_name:
            constraint.set("rsc-role", role_name)
        constraint.set("ticket", ticket)
        constraint.set("rsc", id)
        suffix = f"-{role_name}" if role_name else ""
        default_id = clean_id(f"ticket-{ticket}-{id}{suffix}")
        constraint.set("id", constraint_id or free_id(conf, default_id))

    return edited(cib, change)


def ticket_faults(ticket: str, options: Pairs, *, allowed: Sequence[str]) -> Iterator[Finding]:
    """Yield the errors in a ticket constraint."""
    if not TICKET.fullmatch(ticket):
        yield Finding.error(
            "ticket-name",
            ticket,
            f"booth ticket name '{ticket}' is not valid, use up to 63 alphanumeric characters or "
            "dash",
        )

    for key in options:
        if key not in allowed:
            yield Finding.error(
                "constraint-option",
                key,
                f"invalid option '{key}', allowed options are: {choices_text(allowed)}",
            )

    policy = options.get("loss-policy")
    if policy is not None and policy not in LOSS_POLICIES:
        yield Finding.error(
            "constraint-value",
            policy,
            f"'{policy}' is not a valid loss-policy value, use {choices_text(LOSS_POLICIES)}",
        )


def delete_tickets(cib: Cib, ticket: str, id: str) -> Cib:
    """Return *cib* without the constraints of *id* on *ticket*, also in resource sets."""

    def change(conf: Element) -> None:
        removed_any = False
        for constraint in list(conf.iterfind("constraints/rsc_ticket")):
            if constraint.get("ticket") != ticket:
                continue
            if constraint.get("rsc") == id:
                remove(constraint)
                removed_any = True
            else:
                removed_any |= _drop_from_sets(constraint, [id])
        if not removed_any:
            raise refuse(
                "no-such-constraint", ticket, f"no ticket constraint links {ticket} to {id}"
            )

    return edited(cib, change)


# --- all kinds


def delete(cib: Cib, ids: Sequence[str]) -> Cib:
    """Return *cib* without the constraints or rules *ids*."""

    def change(conf: Element) -> None:
        missing = []
        for id in ids:
            matching = [old for old in section(conf, "constraints") if old.get("id") == id]
            if matching:
                remove(matching[0])
                continue

            # The ID can also be that of a rule in a location constraint.

            rule = next(
                (
                    rule
                    for rule in conf.iterfind("constraints/rsc_location/rule")
                    if rule.get("id") == id
                ),
                None,
            )
            if rule is None:
                missing.append(id)
                continue

            parent = rule.getparent()
            assert parent is not None
            _drop_rule(parent, rule, [])

        if missing:
            raise no_such(conf, "constraint", *missing)

    return edited(cib, change)
