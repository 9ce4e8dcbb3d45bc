"""Create, update and delete tags, which give a name to a set of resources."""

from collections.abc import Sequence

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.edit import references
from pcsx.cib.edit.missing import missing, no_such
from pcsx.cib.edit.tree import (
    Element,
    all_ids,
    by_id,
    edited,
    id_fault,
    remove,
    resource,
    section,
)
from pcsx.errors import Finding, Refused


def create(cib: Cib, id: str, ids: Sequence[str]) -> Cib:
    """Return *cib* with the tag *id* on the resources *ids*."""

    def change(conf: Element) -> None:
        faults: list[Finding] = []
        fault = id_fault(id, "id")
        if fault is not None:
            faults.append(fault)
        elif id in all_ids(conf):
            faults.append(Finding.error("id-exists", id, f"'{id}' already exists"))
        faults += _id_faults(conf, ids)
        if faults:
            raise Refused(faults)
        tag = etree.SubElement(section(conf, "tags"), "tag", id=id)
        for name in ids:
            etree.SubElement(tag, "obj_ref", id=name)

    return edited(cib, change)


def _id_faults(conf: Element, ids: Sequence[str]) -> list[Finding]:
    faults = []
    duplicates = sorted({name for name in ids if list(ids).count(name) > 1})
    for name in dict.fromkeys(ids):
        if by_id(conf, name, ("tag",)) is not None:
            faults.append(
                Finding.error("tag-of-tag", name, f"'{name}' is a tag, tags cannot be put in tags")
            )
        elif resource(conf, name) is None:
            faults.append(missing(conf, "resource", name))
    if duplicates:
        listed = ", ".join(f"'{name}'" for name in duplicates)
        faults.append(
            Finding.error(
                "tag-twice", duplicates[0], f"Ids to add must be unique, duplicate ids: {listed}"
            )
        )
    return faults


def _require_tag(conf: Element, id: str) -> Element:
    tag = by_id(conf, id, ("tag",))
    if tag is None:
        raise no_such(conf, "tag", id)
    return tag


def delete(cib: Cib, ids: Sequence[str]) -> Cib:
    """Return *cib* without the tags *ids*. Refuse if constraints refer to them."""

    def change(conf: Element) -> None:
        faults = []
        for id in dict.fromkeys(ids):
            if by_id(conf, id, ("tag",)) is None:
                faults.append(missing(conf, "tag", id))
            elif used := references.of(conf, id):
                listed = ", ".join(f"'{name}'" for name in sorted(used))
                faults.append(
                    Finding.error(
                        "tag-referenced",
                        id,
                        f"Unable to remove tag '{id}' because it is referenced in the constraint: "
                        f"{listed}",
                    )
                )
        if faults:
            raise Refused(faults)
        for id in dict.fromkeys(ids):
            remove(_require_tag(conf, id))

    return edited(cib, change)


def update(
    cib: Cib,
    id: str,
    add: Sequence[str],
    to_remove: Sequence[str],
    *,
    before: str = "",
    after: str = "",
) -> Cib:
    """Return *cib* with *add* added to the tag *id* and *to_remove* removed from it.

    *before* or *after* names the member next to which the ids are inserted.
    """

    def change(conf: Element) -> None:
        tag = _require_tag(conf, id)
        current = [str(ref.get("id")) for ref in tag.findall("obj_ref")]
        faults = _update_faults(conf, id, current, add, to_remove, neighbour=before or after)
        if faults:
            raise Refused(faults)

        # Members that are in *add* move to the new position.
        kept = [name for name in current if name not in add]
        if before:
            index = kept.index(before)
        elif after:
            index = kept.index(after) + 1
        else:
            index = len(kept)
        extended = [*kept[:index], *add, *kept[index:]]

        # Members are removed last, because the neighbour may be one of them.
        names = [name for name in extended if name not in to_remove]

        for child in list(tag):
            tag.remove(child)
        for name in names:
            etree.SubElement(tag, "obj_ref", id=name)

    return edited(cib, change)


def _update_faults(
    conf: Element,
    id: str,
    current: Sequence[str],
    add: Sequence[str],
    to_remove: Sequence[str],
    neighbour: str,
) -> list[Finding]:
    faults = _id_faults(conf, add)

    missing = [name for name in dict.fromkeys(to_remove) if name not in current]
    if missing:
        listed = ", ".join(f"'{name}'" for name in missing)
        faults.append(
            Finding.error("not-in-tag", missing[0], f"Tag '{id}' does not contain ids: {listed}")
        )

    both = sorted(set(add) & set(to_remove))
    if both:
        listed = ", ".join(f"'{name}'" for name in both)
        faults.append(
            Finding.error(
                "tag-both", both[0], f"Ids cannot be added and removed at the same time: {listed}"
            )
        )

    already = [name for name in add if name in current]
    if already and not neighbour:
        listed = ", ".join(f"'{name}'" for name in sorted(already))
        faults.append(
            Finding.error(
                "in-tag", already[0], f"Cannot add ids already in the tag '{id}': {listed}"
            )
        )

    if neighbour and neighbour not in current:
        faults.append(
            Finding.error(
                "not-in-tag",
                neighbour,
                f"'{neighbour}' is not in the tag '{id}'",
            )
        )
    elif neighbour and neighbour in add:
        faults.append(
            Finding.error(
                "tag-beside-itself", neighbour, f"Cannot put id '{neighbour}' next to itself"
            )
        )

    if not add and set(current) <= set(to_remove):
        faults.append(
            Finding.error(
                "tag-empty",
                id,
                f"The tag '{id}' would be left empty; delete the tag instead",
                hint=f"pcsx tag delete {id}",
            )
        )

    return faults
