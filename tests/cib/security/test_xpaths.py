"""User-supplied XPath: common expressions work on a large CIB, and slow ones are refused."""

import pytest

from pcsx.cib.security.xpaths import BadXPath, select
from tests.cib.security.xpaths_support import cib_of

LARGE = cib_of(3000)


@pytest.mark.parametrize(
    ("xpath", "count"),
    [
        ("/cib", 1),
        ("/", 0),
        ("//*", 21_005),
        ("//*[@id='r1']", 1),
        ("//*[@id='r1']//*", 6),
        ("//*[@id='r1']//nvpair[@name='password']/@name", 1),
        ("//nvpair[@name='password' or contains(@name, 'secret')]", 3000),
        ("//resources//meta_attributes/nvpair[@name='target-role']", 3000),
        ("//primitive[@id='r1']/descendant-or-self::*", 7),
        ("//primitive[.//nvpair[@name='password']]", 3000),
        ("//nvpair[@name='password']/..", 3000),
        ("//nvpair[ancestor::primitive[@id='r1']]", 2),
        ("//nvpair[../../@id='r1']", 2),
        ("//primitive[starts-with(@id, 'r29')] | //rsc_location", 112),
        ("//rsc_location[@rsc = //primitive/@id]", 1),
        ("count(//*)", 0),
    ],
)
def test_usual_expressions_work_on_a_large_cib(xpath, count):
    assert len(select(LARGE, xpath)) == count


@pytest.mark.parametrize(
    "xpath",
    [
        "//*[count(//*[count(//*[count(//*[//*])])])]",
        "//*[//*[//*[//*[//*]]]]",
        "//*[../..//*[../..//*[../..//*[../..//*]]]]",
        "//*[following::*[following::*[following::*[following::*]]]]",
        "//*[/descendant::node()[/descendant::node()[/descendant::node()[(//*)[1]]]]]",
        "//*[1 * count(//*[1 and //*[2 div count(//*[-//*])]])]",
        "(" * 3000 + "/cib" + ")" * 3000,
        "/cib" + "/." * 9000,
        "//a[",
        "//a\0",
        "//*[@id=$x]",
    ],
    ids=range(11),
)
def test_slow_and_invalid_expressions_are_refused(xpath):
    with pytest.raises(BadXPath):
        select(cib_of(16), xpath)
