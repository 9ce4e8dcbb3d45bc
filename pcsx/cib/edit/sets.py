"""Constraints on sets of resources: order, colocation and ticket."""

from collections.abc import Iterator, Sequence
from dataclasses import field
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.edit.constraints import (
    KINDS,
    ROLES,
    SCORE,
    duplicate,
    refuse_order_in_group,
    require_constrainable,
    take_constraint_id,
    ticket_faults,
)
from pcsx.cib.edit.operations import choices_text
from pcsx.cib.edit.tree import Element, Pairs, edited, free_id, section
from pcsx.cib.elements import WORDS
from pcsx.common.lean import dataclass
from pcsx.errors import Finding, Refused
from pcsx.values import parse_role

SET_OPTIONS: Final = ("action", "require-all", "role", "sequential")
ACTIONS: Final = ("demote", "promote", "start", "stop")
BOOLEANS: Final = ("false", "true")
OPTIONS: Final = {
    "rsc_order": ("id", "kind", "symmetrical"),
    "rsc_colocation": ("id", "score"),
    "rsc_ticket": ("id", "loss-policy", "ticket"),
}


@dataclass(frozen=True, slots=True)
class SetDraft:
    """The resources of one set, and its options."""

    ids: tuple[str, ...]
    options: Pairs = field(default_factory=dict)


def create(
    cib: Cib, kind: str, new: Sequence[SetDraft], options: Pairs, *, force: bool = False
) -> Cib:
    """Return *cib* with a constraint *kind* (`rsc_order`, …) on the sets *new*."""

    def change(conf: Element) -> None:
        faults = [*_option_faults(kind, options), *_set_faults(new)]
        if faults:
            raise Refused(faults)
        for draft in new:
            for id in draft.ids:
                require_constrainable(conf, id, force=force)
        if kind == "rsc_order":
            refuse_order_in_group(conf, [id for draft in new for id in draft.ids])

        constraint = etree.Element(kind)
        for key, value in options.items():
            if key != "id":
                constraint.set(key, value)

        if options.get("id"):
            take_constraint_id(conf, options["id"])
        # Like pcs, build the default ID from the first and last letters of three resources.
        initials = [f"{id[:1]}{id[-1:]}" for draft in new for id in draft.ids]
        suffix = "".join(initials[:3])
        id = options.get("id") or free_id(conf, f"{WORDS[kind]}_set_{suffix}")
        constraint.set("id", id)
        if kind == "rsc_colocation" and "score" not in options:
            constraint.set("score", "INFINITY")

        if not force:
            _reject_duplicate(conf, kind, new, options)

        section(conf, "constraints").append(constraint)
        for draft in new:
            resource_set = etree.SubElement(constraint, "resource_set", dict(draft.options))
            if role := parse_role(draft.options.get("role", "")):
                resource_set.set("role", role.value)
            resource_set.set("id", free_id(conf, f"{id}_set"))
            for name in draft.ids:
                etree.SubElement(resource_set, "resource_ref", id=name)

    return edited(cib, change)


def _option_faults(kind: str, options: Pairs) -> Iterator[Finding]:
    if kind == "rsc_ticket":
        if "ticket" not in options:
            yield Finding.error("ticket-name", "ticket", "required option 'ticket' is missing")
        ticket = options.get("ticket", "x")
        yield from ticket_faults(ticket, options, allowed=OPTIONS[kind])
        return

    for key in options:
        if key not in OPTIONS[kind]:
            yield Finding.error(
                "constraint-option",
                key,
                f"invalid option '{key}', allowed options are: {choices_text(OPTIONS[kind])}",
            )

    score = options.get("score")
    if score is not None and kind == "rsc_colocation" and not SCORE.fullmatch(score):
        yield Finding.error(
            "score", score, f"invalid score '{score}', use integer or INFINITY or -INFINITY"
        )

    for key, choices in (("kind", KINDS), ("symmetrical", BOOLEANS)):
        value = options.get(key)
        if kind == "rsc_order" and value is not None and value not in choices:
            yield _not_valid(key, value, choices)


def _set_faults(new: Sequence[SetDraft]) -> Iterator[Finding]:
    choices = {
        "action": ACTIONS,
        "require-all": BOOLEANS,
        "role": ROLES,
        "sequential": BOOLEANS,
    }
    for draft in new:
        for key, value in draft.options.items():
            if key not in SET_OPTIONS:
                yield Finding.error(
                    "set-option",
                    key,
                    f"invalid set option '{key}', allowed options are: {choices_text(SET_OPTIONS)}",
                )
            elif value not in choices[key]:
                yield _not_valid(key, value, choices[key])


def _not_valid(key: str, value: str, choices: Sequence[str]) -> Finding:
    return Finding.error(
        "constraint-value",
        key,
        f"'{value}' is not a valid {key} value, use {choices_text(choices)}",
    )


def _reject_duplicate(conf: Element, kind: str, new: Sequence[SetDraft], options: Pairs) -> None:
    wanted = [draft.ids for draft in new]
    duplicates = []
    for old in conf.iterfind(f"constraints/{kind}"):
        sets = [
            tuple(str(ref.get("id")) for ref in resource_set.findall("resource_ref"))
            for resource_set in old.findall("resource_set")
        ]
        if sets == wanted and (kind != "rsc_ticket" or old.get("ticket") == options.get("ticket")):
            words = " ".join(f"set {' '.join(ids)}" for ids in sets)
            duplicates.append(f"{words} (id:{old.get('id')})")
    if duplicates:
        raise duplicate(duplicates)
