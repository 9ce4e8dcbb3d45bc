"""Helpers that `test_xpaths.py` shares with other tests."""

from lxml import etree


def cib_of(count: int) -> etree._Element:
    resources = "".join(
        f'<primitive id="r{n}"><meta_attributes id="m{n}"><nvpair id="t{n}" name="target-role"/>'
        f'</meta_attributes><instance_attributes id="i{n}"><nvpair id="p{n}" name="password"/>'
        f'</instance_attributes><operations><op id="o{n}"/></operations></primitive>'
        for n in range(count)
    )
    return etree.fromstring(
        f"<cib><configuration><resources>{resources}</resources><constraints>"
        '<rsc_location id="l" rsc="r1"/></constraints></configuration></cib>'
    )
