"""Validate ACLs: reject a permission whose XPath is invalid and so can never select anything."""

from collections.abc import Iterator
from functools import lru_cache
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.security.xpaths import BadXPath, select
from pcsx.errors import Finding

BAD_XPATH: Final = "acl-xpath"


def check_permissions(cib: Cib, old: Cib | None = None) -> list[Finding]:
    """Return an error for each permission in *cib* with an invalid XPath, unless *old* has it."""
    if old is not None and cib.sections and cib.sections.get("acls") == old.sections.get("acls"):
        return []
    known = set(_find_invalid_permissions(old)) if old is not None else set()
    return [finding for finding in _find_invalid_permissions(cib) if finding not in known]


def _find_invalid_permissions(cib: Cib) -> Iterator[Finding]:
    for permission in cib.tree.iterfind("configuration/acls//acl_permission"):
        xpath = permission.get("xpath")
        if xpath is not None and (fault := xpath_fault(xpath)):
            name = permission.get("id", "")
            effect = "denies everything" if permission.get("kind") == "deny" else "allows nothing"
            text = f"Permission {name} has an invalid XPath, so it {effect}: {fault}"
            hint = "For example: //nvpair[@name='password']"
            yield Finding.error(BAD_XPATH, name, text, hint=hint, force=BAD_XPATH)


@lru_cache(maxsize=1024)
def xpath_fault(xpath: str) -> str:
    """Return why *xpath* selects no element in any CIB; empty if it may select one."""
    root = etree.Element("cib")
    try:
        select(root, xpath)
    except BadXPath as error:
        return str(error)
    try:
        select(root, f"count({xpath})")
    except BadXPath:
        return "its result is a number, a string or a boolean"
    return ""
