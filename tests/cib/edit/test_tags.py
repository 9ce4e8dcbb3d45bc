"""Updating the members of a tag."""

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.edit import read, tags

PRIMITIVES = "".join(f'<primitive id="{id}" class="systemd" type="{id}"/>' for id in "abcd")
XML = f"<cib><configuration><resources>{PRIMITIVES}</resources></configuration></cib>"


@pytest.mark.parametrize("side", ["before", "after"])
def test_new_member_takes_the_place_of_a_neighbour_that_is_removed(side: str):
    cib = tags.create(Cib.from_bytes(XML.encode()), "web", ["a", "b", "c"])

    updated = tags.update(cib, "web", ["d"], ["b"], **{side: "b"})

    assert list(read.tags(updated)["web"]) == ["a", "d", "c"]
