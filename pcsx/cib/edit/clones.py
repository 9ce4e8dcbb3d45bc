"""Turn a resource into a clone, and back."""

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.edit.missing import no_such
from pcsx.cib.edit.tree import (
    CLONES,
    Element,
    Pairs,
    clean_id,
    edited,
    free_id,
    make_set,
    members,
    parent_resource,
    put_pairs,
    refuse,
    remove,
    replace,
    require_new_id,
    resource,
    section,
)
lazy from pcsx.cib.edit import references


def clone(cib: Cib, id: str, clone_id: str, meta: Pairs) -> Cib:
    """Return *cib* with a clone of the primitive or group *id*. Constraints then name the clone."""

    def change(conf: Element) -> None:
        element = resource(conf, id)
        if element is None:
            raise no_such(conf, "resource", id)
        if element.tag in CLONES:
            raise refuse("already-a-clone", id, f"'{id}' is already a clone resource")
        if element.tag == "bundle":
            raise refuse("no-such-resource", id, f"'{id}' is a bundle, which cannot be cloned")

        parent = parent_resource(element)
        container = (
            parent_resource(parent) if parent is not None and parent.tag == "group" else parent
        )
        if container is not None and container.tag in CLONES:
            text = f"{id} is already a clone resource"
            if element.tag == "group":
                text = "cannot clone a group that has already been cloned"
            raise refuse("already-cloned", id, text)
        if parent is not None and parent.tag == "bundle":
            raise refuse(
                "resource-inside", id, f"cannot clone a resource inside bundle '{parent.get('id')}'"
            )
        if element.get("class") == "stonith":
            raise refuse(
                "stonith-clone", id, "fence devices cannot be cloned", force="stonith-clone"
            )

        if clone_id:
            require_new_id(conf, clone_id)

        # A member leaves its group before it is cloned, and an empty group must not remain.
        is_only_member = parent is not None and parent.tag == "group" and len(members(parent)) == 1
        if parent is not None and is_only_member:
            replace(parent, element)
        elif parent is not None:
            remove(element)
            section(conf, "resources").append(element)

        new_clone = wrap(conf, element, clone_id, meta)
        references.point_to(conf, id, str(new_clone.get("id")))

    return edited(cib, change)


def wrap(conf: Element, element: Element, clone_id: str, meta: Pairs) -> Element:
    """Put *element* into a new clone at its place, and return the clone."""
    id = clone_id or free_id(conf, clean_id(f"{element.get('id')}-clone"))
    new_clone = etree.Element("clone", id=id)
    replace(element, new_clone)
    new_clone.append(element)
    if meta:
        put_pairs(conf, make_set(conf, new_clone, "meta_attributes"), meta, keep_empty=False)
    return new_clone


def unclone(cib: Cib, id: str) -> Cib:
    """Return *cib* without the clone *id*, or that of the resource *id*, but with its content.

    As in pcs, a member of a cloned group leaves the group, and the other members stay cloned.
    """

    def change(conf: Element) -> None:
        element = resource(conf, id)
        if element is None:
            raise no_such(conf, "resource", id)
        outer = element if element.tag in CLONES else parent_resource(element)
        if outer is not None and outer.tag == "group":
            outer = parent_resource(outer)
        if outer is None or outer.tag not in CLONES:
            raise refuse("not-a-clone", id, f"'{id}' is not a clone resource")
        content = members(outer)[0]
        if content.tag == "group" and element.tag == "primitive":
            remove(element)
            if members(content):
                section(conf, "resources").append(element)
                return
            references.drop(conf, str(content.get("id")))
            content = element
        replace(outer, content)
        references.drop(conf, str(outer.get("id")))

    return edited(cib, change)
