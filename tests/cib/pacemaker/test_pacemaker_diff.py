"""A diff in Pacemaker's format transforms one CIB into the other."""

from random import Random

import pytest
from lxml import etree

from pcsx.cib.pacemaker.pacemaker_diff import apply_difference, difference
from pcsx.errors import Refused


def document(chance: Random) -> etree._Element:
    root = etree.fromstring("<cib><configuration><resources/><tags/></configuration></cib>")
    for id in chance.sample("abcdef", chance.randrange(7)):
        primitive = etree.SubElement(root[0][0], "primitive", id=id, type=chance.choice("xy"))
        for name in chance.sample("mno", chance.randrange(4)):
            etree.SubElement(primitive, "nvpair", id=f"{id}-{name}", value=chance.choice("12"))
    return root


@pytest.mark.parametrize("seed", range(60))
def test_a_difference_makes_the_other_document(seed: int):
    chance = Random(seed)
    old = document(chance)
    new = document(chance)
    diff = difference(old, new)
    if diff is not None:
        apply_difference(old, diff)
    assert etree.tostring(old, method="c14n") == etree.tostring(new, method="c14n")
    assert difference(old, new) is None


def test_a_difference_that_does_not_fit_is_refused():
    old = etree.fromstring("<cib><a id='1'/></cib>")
    diff = difference(old, etree.fromstring("<cib/>"))
    assert diff is not None
    with pytest.raises(Refused, match="does not apply"):
        apply_difference(etree.fromstring("<cib/>"), diff)
