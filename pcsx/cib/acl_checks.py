"""Checks of the access lists: a permission that selects nothing by mistake is not accepted."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import lru_cache
from typing import Final

from lxml import etree

from pcsx.cib.xpaths import BadXPath, select
from pcsx.errors import Finding

BAD_XPATH: Final = "acl-xpath"


def check_permissions(elements: Iterable[etree._Element]) -> Iterator[Finding]:
    """Yield an error for each permission among *elements* whose XPath is invalid."""
    for each in elements:
        xpath = each.get("xpath") if each.tag == "acl_permission" else None
        if xpath is not None and (fault := xpath_fault(xpath)):
            name = each.get("id", "")
            effect = "denies everything" if each.get("kind") == "deny" else "allows nothing"
            text = f"The XPath of the permission {name} is invalid, so it {effect}: {fault}"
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
        return "its result is a number, a text or a truth value"
    return ""
