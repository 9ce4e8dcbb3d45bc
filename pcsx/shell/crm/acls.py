"""Read and print ACL roles, users and groups.

    role ID (read|write|deny) what... ...
        what := xpath:PATH | ref:ID | type:TAG | tag:TAG | attribute:NAME | a shortcut
    acl_target ID ROLE...     acl_group ID ROLE...
    user ID (role:ROLE | (read|write|deny) what...)...      the older form of acl_target

Shortcuts stand for paths: cib, status, meta:RSC[:NAME], params:RSC[:NAME], utilization:RSC,
location:RSC, property[:NAME], node[:NAME], nodeattr[:NAME], nodeutil[:NAME].
"""

import re
from typing import Final

from pcsx.cib.editable import Element
from pcsx.shell.crm.cursor import Cursor
from pcsx.shell.crm.definition import Definition, FindAgent, MergeMode
from pcsx.shell.crm.formatter import CrmFormatter, Inexpressible, join_clauses
from pcsx.shell.crm.lexer import quote

_PERMISSION_KINDS: Final = ("read", "write", "deny")
_NAME_PATTERN: Final = r"([^'\[\]]+)"
_SHORTCUTS: Final = (
    ("cib", "/cib"),
    ("status", "/cib/status"),
    ("meta:@", "//primitive[@id='@']/meta_attributes"),
    ("meta:@:@", "//primitive[@id='@']/meta_attributes/nvpair[@name='@']"),
    ("params:@", "//primitive[@id='@']/instance_attributes"),
    ("params:@:@", "//primitive[@id='@']/instance_attributes/nvpair[@name='@']"),
    ("utilization:@", "//primitive[@id='@']/utilization"),
    ("location:@", "//rsc_location[@id='cli-prefer-@' and @rsc='@']"),
    ("property", "//crm_config/cluster_property_set"),
    ("property:@", "//crm_config/cluster_property_set/nvpair[@name='@']"),
    ("node", "//nodes/node"),
    ("node:@", "//nodes/node[@uname='@']"),
    ("nodeattr", "//nodes/node/instance_attributes"),
    ("nodeattr:@", "//nodes/node/instance_attributes/nvpair[@name='@']"),
    ("nodeutil", "//nodes/node/utilization"),
    ("nodeutil:@", "//nodes/node/utilization/nvpair[@name='@']"),
)
"""Shortcuts and their paths; `@` stands for a name in the shortcut."""

_SELECTOR_ATTRIBUTES: Final = {
    "xpath": "xpath",
    "ref": "reference",
    "reference": "reference",
    "tag": "object-type",
    "type": "object-type",
    "object-type": "object-type",
    "attribute": "attribute",
    "attr": "attribute",
}


def _expand_shortcut(word: str) -> str | None:
    """Return the path of the shortcut *word*, or None if it is not a shortcut."""
    name, *values = word.split(":")
    for shortcut, path in _SHORTCUTS:
        if shortcut.split(":")[0] == name and shortcut.count("@") == len(values) and all(values):
            if name == "location":
                values = values * 2
            for value in values:
                path = path.replace("='@'", f"='{value}'", 1).replace("-@'", f"-{value}'", 1)
            if name == "location":
                path = f"//rsc_location[@id='cli-prefer-{values[0]}' and @rsc='{values[0]}']"
            return path
    return None


def _find_shortcut(path: str) -> str | None:
    """Return the shortcut for *path*, or None if there is none."""
    for shortcut, pattern in _SHORTCUTS:
        # Each `@` before a closing quote stands for a name; the others belong to XPath.
        regex = re.escape(pattern).replace("@'", f"{_NAME_PATTERN}'")
        match = re.fullmatch(regex, path)
        if match is None:
            continue

        values = list(match.groups())
        if shortcut.startswith("location") and values[0] != values[1]:
            continue
        if any(":" in value for value in values):
            continue

        for value in values[: shortcut.count("@")]:
            shortcut = shortcut.replace("@", value, 1)
        return shortcut
    return None


def read_role(cursor: Cursor, _: FindAgent) -> Definition:
    """Return the role that the line defines."""
    cursor.take()
    role = Element("acl_role", {"id": cursor.take_id()})
    if cursor.peek().startswith("description="):
        role.attributes["description"] = cursor.take().partition("=")[2]

    while not cursor.is_at_end:
        kind = cursor.take().lower()
        if kind not in _PERMISSION_KINDS:
            cursor.back()
            cursor.fail("expected read, write or deny")
        permission = role.add("acl_permission", kind=kind)
        _read_selectors(cursor, permission)

    if not role.children:
        cursor.fail("expected read, write or deny", at_end=True)
    return Definition(role, "acls", cursor.line_number)


def _read_selectors(cursor: Cursor, permission: Element) -> None:
    initial_attribute_count = len(permission.attributes)
    while not cursor.is_at_end and cursor.keyword() not in _PERMISSION_KINDS:
        word = cursor.take()
        prefix, colon, value = word.partition(":")
        if word.startswith("$id="):
            permission.attributes["id"] = word.partition("=")[2]
        elif word.startswith("description="):
            permission.attributes["description"] = word.partition("=")[2]
        elif colon and value and prefix.lower() in _SELECTOR_ATTRIBUTES:
            permission.attributes[_SELECTOR_ATTRIBUTES[prefix.lower()]] = value
        elif (path := _expand_shortcut(word)) is not None:
            permission.attributes["xpath"] = path
        else:
            cursor.back()
            cursor.fail(f"{word!r} is not a valid selector, such as xpath:PATH or ref:ID")

    if len(permission.attributes) == initial_attribute_count:
        cursor.fail("expected a selector, such as xpath:PATH or ref:ID", at_end=cursor.is_at_end)


def read_subject(cursor: Cursor, _: FindAgent) -> Definition:
    """Return the user or group that the line defines, with its roles."""
    tag = cursor.take().lower()
    element = Element(tag, {"id": cursor.take("the name of a user or group")})
    while not cursor.is_at_end:
        element.add("role", id=cursor.take_id("a role"))
    if not element.children:
        cursor.fail("expected a role", at_end=True)
    return Definition(element, "acls", cursor.line_number)


def read_user(cursor: Cursor, _: FindAgent) -> Definition:
    """Return a user from the older form; its own permissions become the role `auto-USER`."""
    cursor.take()
    user = Element("acl_target", {"id": cursor.take("the name of a user")})
    auto_role = Element("acl_role", {"id": f"auto-{user.id}"})

    while not cursor.is_at_end:
        word = cursor.take()
        if word.startswith("role:") and len(word) > 5:
            user.add("role", id=word[5:])
        elif word.lower() in _PERMISSION_KINDS:
            _read_selectors(cursor, auto_role.add("acl_permission", kind=word.lower()))
        else:
            cursor.back()
            cursor.fail("expected role:ROLE, read, write or deny")

    if not auto_role.children:
        return Definition(user, "acls", cursor.line_number)
    user.add("role", id=auto_role.id)
    user_and_role = Element("acls", {}, [auto_role, user])
    return Definition(user_and_role, "acls", cursor.line_number, mode=MergeMode.CHILDREN)


# --- printing ----------------------------------------------------------------------------------


def format_role(formatter: CrmFormatter, role: Element) -> str:
    """Return the definition of a role."""
    formatter.allow_attributes(role, ("id", "description"))
    parts = []
    if "description" in role.attributes:
        parts.append(f"description={quote(role.get('description'))}")
    for child in role.children:
        if (
            child.tag != "acl_permission"
            or child.get("kind") not in _PERMISSION_KINDS
            or child.children
        ):
            raise Inexpressible
        parts.append(" ".join([child.get("kind"), *_format_selectors(formatter, child)]))
    return join_clauses(f"role {role.id}", parts)


def _format_selectors(formatter: CrmFormatter, permission: Element) -> list[str]:
    formatter.allow_attributes(
        permission,
        ("id", "kind", "xpath", "reference", "object-type", "attribute", "description"),
    )
    words = [f"$id={quote(permission.id)}"] if formatter.is_explicit(permission) else []
    if "xpath" in permission.attributes:
        path = permission.get("xpath")
        words.append(_find_shortcut(path) or f"xpath:{_always_quote(path)}")
    if "reference" in permission.attributes:
        words.append(f"ref:{quote(permission.get('reference'))}")
    if "attribute" in permission.attributes:
        words.append(f"attr:{quote(permission.get('attribute'))}")
    if "object-type" in permission.attributes:
        words.append(f"type:{quote(permission.get('object-type'))}")
    if "description" in permission.attributes:
        words.append(f"description={quote(permission.get('description'))}")
    return words


def _always_quote(text: str) -> str:
    quoted = quote(text)
    return quoted if quoted.startswith('"') else f'"{text}"'


def format_subject(formatter: CrmFormatter, element: Element) -> str:
    """Return the definition of a user or group."""
    formatter.allow_attributes(element, ("id",))
    if not element.children or any(child.tag != "role" for child in element.children):
        raise Inexpressible
    return join_clauses(
        f"{element.tag} {quote(element.id)}", [child.id for child in element.children]
    )
