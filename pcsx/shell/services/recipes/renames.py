"""Keep a recipe from creating its resources a second time after a rename."""

from __future__ import annotations

import re
from collections.abc import Iterator

from pcsx.cib.document import Cib
from pcsx.errors import Finding


def check_renamed_groups(text: str, cib: Cib) -> Iterator[Finding]:
    """Yield an error for each group of the recipe *text* that has other names in *cib*."""
    for id, words in re.findall(r"^group (\S+) (.*)", text, re.MULTILINE):
        wanted = set(words.partition(" meta ")[0].split())
        for group in cib.tree.iterfind("configuration/resources//group"):
            members = {member.get("id", "") for member in group.iterfind("primitive")}
            # The replaced members would keep running outside the group, beside the new ones.
            is_replacing = bool(members - wanted and wanted - members)
            if is_replacing if group.get("id") == id else members & wanted:
                message = (
                    f"the recipe expects the group {id} with {', '.join(sorted(wanted))}, but "
                    f"found {group.get('id')} with {', '.join(sorted(members))}"
                )
                hint = (
                    "If they were renamed, restore the names with pcsx configure rename, or change "
                    "the service with pcsx resource update."
                )
                yield Finding.error("recipe-value", id, message, hint=hint, force="recipe-value")
