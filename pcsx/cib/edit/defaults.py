"""Edit resource and operation defaults: sets of meta attributes, each with an optional rule.

*kind* is the section to edit, `RESOURCES` or `OPERATIONS`.
"""

from collections.abc import Sequence
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.edit.missing import no_such
from pcsx.cib.edit.rules import Part, set_rule_element
from pcsx.cib.edit.tree import (
    Element,
    Pairs,
    edited,
    free_id,
    put_pairs,
    refuse,
    remove,
    require_new_id,
    section,
)

RESOURCES: Final = "rsc_defaults"
OPERATIONS: Final = "op_defaults"


def create(
    cib: Cib, kind: str, values: Pairs, *, id: str = "", score: str = "", rule: Part | None = None
) -> Cib:
    """Return *cib* with a new set of defaults of *kind*."""

    def change(conf: Element) -> None:
        parent = section(conf, kind)
        if id:
            require_new_id(conf, id, "id")
        name = id or free_id(conf, f"{kind}-meta_attributes")
        meta_set = etree.SubElement(parent, "meta_attributes", id=name)
        if score:
            meta_set.set("score", score)
        if rule is not None:
            meta_set.append(set_rule_element(conf, rule, name))
        put_pairs(conf, meta_set, values, as_given=True)

    return edited(cib, change)


def update(cib: Cib, kind: str, values: Pairs) -> Cib:
    """Return *cib* with *values* in the only set of *kind*. An empty value removes an option."""

    def change(conf: Element) -> None:
        sets = conf.findall(f"{kind}/meta_attributes")
        if len(sets) > 1:
            raise refuse(
                "several-sets",
                kind,
                "Several options sets exist, please use the 'pcsx resource defaults set update' "
                "command and specify an option set ID",
            )
        meta_set = sets[0] if sets else None
        if meta_set is None:
            if not any(values.values()):
                return
            meta_set = etree.SubElement(
                section(conf, kind),
                "meta_attributes",
                id=free_id(conf, f"{kind}-meta_attributes"),
            )
        put_pairs(conf, meta_set, values, as_given=True)

    return edited(cib, change)


def update_set(cib: Cib, kind: str, id: str, values: Pairs) -> Cib:
    """Return *cib* with *values* in the set *id*. An empty value removes an option."""

    def change(conf: Element) -> None:
        meta_set = _find_set(conf, kind, id)
        if meta_set is None:
            raise no_such(conf, "set", id)
        put_pairs(conf, meta_set, values, as_given=True)

    return edited(cib, change)


def delete_sets(cib: Cib, kind: str, ids: Sequence[str]) -> Cib:
    """Return *cib* without the sets *ids*."""

    def change(conf: Element) -> None:
        missing = [id for id in ids if _find_set(conf, kind, id) is None]
        if missing:
            raise no_such(conf, "set", *sorted(set(missing)))
        for id in dict.fromkeys(ids):
            meta_set = _find_set(conf, kind, id)
            assert meta_set is not None
            remove(meta_set)

    return edited(cib, change)


def _find_set(conf: Element, kind: str, id: str) -> Element | None:
    for meta_set in conf.iterfind(f"{kind}/meta_attributes"):
        if meta_set.get("id") == id:
            return meta_set
    return None
