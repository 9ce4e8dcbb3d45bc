"""Compare what recipes have built."""

import re

from pcsx.cib.document import Cib
from pcsx.cib.editable import Element, unseal
from pcsx.cib.properties.options import REVISIONS
from pcsx.shell.crm.printing import show

_RANDOM = r'(name=x-)[0-9a-f]{6}|(password=|private_key=)"?[\w+/=]{40,}"?'


def without_revisions(cib: Cib) -> Element:
    root = unseal(cib)
    for element in root.walk():
        for block in element.all("meta_attributes"):
            block.children = [pair for pair in block.children if pair.get("name") != REVISIONS]
            if not block.children:
                element.children.remove(block)
    return root


def describe(cib: Cib) -> str:
    """Return the configuration in crm syntax, which shows any id that is not the usual one."""
    text = show(without_revisions(cib), lambda element: element.tag != "node")
    return re.sub(_RANDOM, lambda match: f"{match[1] or match[2]}RANDOM", text)


def list_settings(cib: Cib) -> set[tuple[object, ...]]:
    """Return each element with its parent and, for a group's member, its predecessor."""
    settings = set()
    for parent in without_revisions(cib).walk():
        previous = ""
        for child in parent.children:
            attributes = tuple(sorted(child.attributes.items()))
            is_member = parent.tag == "group" and child.tag == "primitive"
            settings.add((parent.id, child.tag, attributes, previous if is_member else ""))
            previous = child.id if is_member else previous
    return settings
