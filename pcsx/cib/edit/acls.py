"""Edit ACLs: roles with their permissions, and the users and groups that have those roles."""

from collections.abc import Sequence
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.edit.missing import missing, no_such
from pcsx.cib.edit.tree import (
    Element,
    all_ids,
    by_id,
    clean_id,
    edited,
    free_id,
    refuse,
    remove,
    require_new_id,
    section,
)
from pcsx.cib.elements import REFERENCES, WORDS
from pcsx.cib.nodes.remote import implied_nodes
from pcsx.cib.security.access import holder_of
from pcsx.common.lean import dataclass
from pcsx.errors import Finding, Refused

KINDS: Final = ("read", "write", "deny")
SCOPES: Final = ("xpath", "id")
TARGETS: Final = {"user": "acl_target", "group": "acl_group"}


@dataclass(frozen=True, slots=True)
class Permission:
    """A permission of a role. *query* is an XPath or an id, depending on *scope*."""

    kind: str
    scope: str
    query: str


def create_role(cib: Cib, id: str, permissions: Sequence[Permission], description: str = "") -> Cib:
    """Return *cib* with the new role *id*."""

    def change(conf: Element) -> None:
        _validate_permissions(conf, permissions)
        require_new_id(conf, id, "ACL role")
        role = etree.SubElement(section(conf, "acls"), "acl_role", id=id)
        if description:
            role.set("description", description)
        _append_permissions(conf, role, permissions)

    return edited(cib, change)


def _validate_permissions(conf: Element, permissions: Sequence[Permission]) -> None:
    known = all_ids(conf)
    errors = []
    for permission in permissions:
        if permission.scope == "id" and permission.query not in known:
            errors.append(missing(conf, "id", permission.query))
    if errors:
        raise Refused(errors)


def _append_permissions(conf: Element, role: Element, permissions: Sequence[Permission]) -> None:
    for permission in permissions:
        element = etree.SubElement(
            role,
            "acl_permission",
            id=free_id(conf, clean_id(f"{role.get('id')}-{permission.kind}")),
            kind=permission.kind,
        )
        element.set("xpath" if permission.scope == "xpath" else "reference", permission.query)


def add_permissions(cib: Cib, id: str, permissions: Sequence[Permission]) -> Cib:
    """Return *cib* with *permissions* added to the role *id*, which is created if needed."""

    def change(conf: Element) -> None:
        _validate_permissions(conf, permissions)
        role = by_id(conf, id, ("acl_role",))
        if role is None:
            require_new_id(conf, id, "ACL role")
            role = etree.SubElement(section(conf, "acls"), "acl_role", id=id)
        _append_permissions(conf, role, permissions)

    return edited(cib, change)


def missing_permissions(cib: Cib, id: str, permissions: Sequence[Permission]) -> list[Permission]:
    """Return those of *permissions* that the role *id* does not have."""
    role = by_id(cib.tree, id, ("acl_role",))
    present = [] if role is None else [dict(existing.items()) for existing in role]
    return [
        wanted
        for wanted in permissions
        if not any(
            existing.get("kind") == wanted.kind
            and existing.get("xpath" if wanted.scope == "xpath" else "reference") == wanted.query
            for existing in present
        )
    ]


def delete_permission(cib: Cib, id: str) -> Cib:
    """Return *cib* without the permission *id*."""

    def change(conf: Element) -> None:
        permission = by_id(conf, id, ("acl_permission",))
        if permission is None:
            raise no_such(conf, "permission", id)
        remove(permission)

    return edited(cib, change)


def delete_role(cib: Cib, id: str, *, and_empty: bool = False) -> Cib:
    """Return *cib* without the role *id*.

    With *and_empty*, also delete the users and groups that had no other role.
    """

    def change(conf: Element) -> None:
        definition = by_id(conf, id, ("acl_role",))
        if definition is None:
            raise no_such(conf, "role", id)
        for tag in TARGETS.values():
            for target in list(conf.iterfind(f"acls/{tag}")):
                assignments = [role for role in target.findall("role") if role.get("id") == id]
                for role in assignments:
                    target.remove(role)
                if assignments and and_empty and target.find("role") is None:
                    remove(target)
        remove(definition)

    return edited(cib, change)


def create_target(cib: Cib, kind: str, id: str, roles: Sequence[str]) -> Cib:
    """Return *cib* with the user or group (*kind*) *id*, which has *roles*."""

    def change(conf: Element) -> None:
        errors = [
            missing(conf, "role", role)
            for role in roles
            if by_id(conf, role, ("acl_role",)) is None
        ]
        # The connection to a remote node has the node's name as its id.
        is_node = kind == "user" and id in implied_nodes(cib)
        is_taken = _is_id_taken(conf, id)
        if _find_target(conf, kind, id) is not None or (is_taken and not is_node):
            errors.append(Finding.error("id-exists", id, f"'{id}' already exists"))
        if errors:
            raise Refused(errors)
        target = etree.SubElement(section(conf, "acls"), TARGETS[kind], id=id)
        if is_taken:
            target.attrib.update({"id": free_id(conf, f"{id}-user"), "name": id})
        for role in roles:
            etree.SubElement(target, "role", id=role)

    return edited(cib, change)


def _is_id_taken(conf: Element, id: str) -> bool:
    """Return whether *id* is used by another element. A user and a group may have the same name."""
    for element in conf.iter(etree.Element):
        has_id = element.get("id") == id and element.tag not in REFERENCES
        if has_id and element.tag not in TARGETS.values():
            return True
    return False


def delete_target(cib: Cib, kind: str, id: str) -> Cib:
    """Return *cib* without the user or group *id*."""

    def change(conf: Element) -> None:
        remove(_require_target(conf, kind, id))

    return edited(cib, change)


def _find_target(conf: Element, kind: str, id: str) -> Element | None:
    """Return the entry of the user or group *id*, or else the entry that has this id."""
    entries = conf.findall(f"acls/{TARGETS[kind]}")
    by_name = (entry for entry in entries if holder_of(entry) == id)
    return next(by_name, next((entry for entry in entries if entry.get("id") == id), None))


def _require_target(conf: Element, kind: str, id: str) -> Element:
    if (entry := _find_target(conf, kind, id)) is not None:
        return entry
    raise no_such(conf, WORDS[TARGETS[kind]], id, code=f"no-such-{kind}")


def _require_user_or_group(conf: Element, kind: str, id: str) -> Element:
    """Return the user or group *id*. Without *kind*, users are searched first."""
    if kind:
        return _require_target(conf, kind, id)
    for target_kind in TARGETS:
        if (entry := _find_target(conf, target_kind, id)) is not None:
            return entry
    raise no_such(conf, "user", id)


def assign(cib: Cib, role: str, kind: str, id: str) -> Cib:
    """Return *cib* with *role* assigned to the user or group *id*."""

    def change(conf: Element) -> None:
        target = _require_user_or_group(conf, kind, id)
        if by_id(conf, role, ("acl_role",)) is None:
            raise no_such(conf, "role", role)
        if any(assignment.get("id") == role for assignment in target.findall("role")):
            raise refuse("role-assigned", role, f"Role '{role}' is already assigned to '{id}'")
        etree.SubElement(target, "role", id=role)

    return edited(cib, change)


def unassign(cib: Cib, role: str, kind: str, id: str, *, and_empty: bool = False) -> Cib:
    """Return *cib* without *role* for *id*; with *and_empty*, delete *id* if it has no other."""

    def change(conf: Element) -> None:
        target = _require_user_or_group(conf, kind, id)
        assignment = [old for old in target.findall("role") if old.get("id") == role]
        if not assignment:
            raise refuse("role-assigned", role, f"Role '{role}' is not assigned to '{id}'")
        for old in assignment:
            target.remove(old)
        if and_empty and target.find("role") is None:
            remove(target)

    return edited(cib, change)
