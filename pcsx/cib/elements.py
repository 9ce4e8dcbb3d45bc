"""The element types of the CIB: one table, from which all other tables of tags are derived.

Add new elements here. This module has no imports of its own, because shell completion uses it and
must start quickly.
"""

from typing import Final


class ElementKind:
    """Facts about the elements with one tag."""

    __slots__ = (
        "is_named",
        "is_reference",
        "is_resource",
        "members",
        "needs_id",
        "resource_attributes",
        "section",
        "word",
    )

    def __init__(
        self,
        section: str = "",
        word: str = "",
        *,
        is_resource: bool = False,
        is_reference: bool = False,
        is_named: bool = False,
        needs_id: bool = False,
        members: tuple[str, ...] = (),
        resource_attributes: tuple[str, ...] = (),
    ) -> None:
        self.section = section
        """The section that contains it; empty if it is inside another element."""
        self.word = word
        """The name that messages and completion use."""
        self.is_resource = is_resource
        self.is_reference = is_reference
        """Its id refers to another element."""
        self.is_named = is_named
        """Users choose its id. Ids of other elements are generated."""
        self.needs_id = needs_id
        self.members = members
        """The tags of the resources that it can contain."""
        self.resource_attributes = resource_attributes
        """The attributes that refer to a resource."""


_Kind = ElementKind
_REFERENCE: Final = _Kind(is_reference=True)
_WITH_ID: Final = _Kind(needs_id=True)


def _resource(word: str, *members: str) -> ElementKind:
    return _Kind("resources", word, is_resource=True, is_named=True, needs_id=True, members=members)


def _constraint(word: str, *attributes: str) -> ElementKind:
    return _Kind("constraints", word, is_named=True, needs_id=True, resource_attributes=attributes)


ELEMENTS: Final[dict[str, ElementKind]] = {
    "primitive": _resource("primitive"),
    "group": _resource("group", "primitive"),
    "clone": _resource("clone", "primitive", "group"),
    "master": _resource("clone", "primitive", "group"),
    "bundle": _resource("bundle", "primitive"),
    "template": _Kind("resources", "template", is_named=True, needs_id=True),
    "op": _Kind(word="operation", needs_id=True),
    "rsc_location": _constraint("location", "rsc"),
    "rsc_colocation": _constraint("colocation", "rsc", "with-rsc"),
    "rsc_order": _constraint("order", "first", "then"),
    "rsc_ticket": _constraint("ticket", "rsc"),
    "resource_set": _WITH_ID,
    "resource_ref": _REFERENCE,
    "rule": _Kind(word="rule", needs_id=True),
    "expression": _WITH_ID,
    "date_expression": _WITH_ID,
    "meta_attributes": _Kind(word="set", needs_id=True),
    "instance_attributes": _WITH_ID,
    "utilization": _WITH_ID,
    "cluster_property_set": _Kind("crm_config", "set", needs_id=True),
    "nvpair": _WITH_ID,
    "node": _Kind("nodes", "node", is_named=True),
    "fencing-level": _Kind("fencing-topology", needs_id=True),
    "tag": _Kind("tags", "tag", is_named=True, needs_id=True),
    "obj_ref": _REFERENCE,
    "alert": _Kind("alerts", "alert", is_named=True, needs_id=True),
    "recipient": _Kind(word="recipient", needs_id=True),
    "acl_role": _Kind("acls", "role", is_named=True, needs_id=True),
    "acl_permission": _Kind(word="permission", needs_id=True),
    "acl_target": _Kind("acls", "user", is_named=True),
    "acl_user": _Kind("acls", "user", is_named=True),
    "acl_group": _Kind("acls", "usergroup", is_named=True),
    "role": _REFERENCE,
    "role_ref": _REFERENCE,
    "lrm_resource": _REFERENCE,
}

RESOURCES: Final = tuple(tag for tag, kind in ELEMENTS.items() if kind.is_resource)
"""The tags of resources."""

COLLECTIVES: Final = tuple(tag for tag in RESOURCES if ELEMENTS[tag].members)
"""The tags of resources that contain others."""

REFERENCES: Final = frozenset(tag for tag, kind in ELEMENTS.items() if kind.is_reference)
"""The tags whose `id` refers to another element."""

CONSTRAINTS: Final = {
    tag: kind.resource_attributes for tag, kind in ELEMENTS.items() if kind.resource_attributes
}
"""The attributes that refer to a resource, for each kind of constraint."""

NAMED: Final = frozenset(tag for tag, kind in ELEMENTS.items() if kind.is_named)
"""The tags of elements whose ids users choose."""

WORDS: Final = {tag: kind.word for tag, kind in ELEMENTS.items() if kind.word}
"""Names of elements in messages and completion, by tag."""

SECTION_OF: Final = {tag: kind.section for tag, kind in ELEMENTS.items() if kind.section}
"""The section that contains the elements with a tag."""
