"""Invalid patterns are reported by commands. The leader compiles none."""

from pcsx.cib.document import Cib
from pcsx.cib.nodes.fencing import devices_of
from pcsx.cib.validation.change_check import check_change, check_cib
from pcsx.cib.validation.leader_checks import CHECKS
from pcsx.errors import Severity
from pcsx.text import patterns


def cib_with(location: str, level: str) -> Cib:
    return Cib.from_bytes(
        f"""<cib><configuration><crm_config/><nodes><node id="1" uname="a"/></nodes>
        <resources><primitive id="d" class="stonith" type="fence_x"/></resources>
        <constraints><rsc_location id="l" rsc-pattern="{location}" node="a" score="1"/>
        </constraints>
        <fencing-topology><fencing-level id="f" target-pattern="{level}" index="1" devices="d"/>
        </fencing-topology></configuration></cib>""".encode()
    )


def warned(findings) -> list[str]:
    return [each.subject for each in findings if each.code == "pattern"]


def test_invalid_patterns_are_reported_once():
    good = cib_with("!a", "b")
    half = cib_with("(", "b")
    bad = cib_with("(", "[b")
    assert warned(check_cib(good)) == []
    assert warned(check_cib(bad)) == warned(check_change(good, bad)) == ["l", "f"]
    assert warned(check_change(half, bad)) == ["f"]


def test_leader_compiles_no_pattern():
    before = patterns.compiled.cache_info()
    CHECKS[-1](cib_with("one", "two"), cib_with("three", "four"), None, None)
    assert patterns.compiled.cache_info() == before


def test_pattern_of_a_level_is_matched_once_for_a_node():
    assert devices_of(cib_with("a", "^(n+)+7$")).levels_for("nn7") == (("d",),)
    before = patterns.compiled.cache_info()
    assert devices_of(cib_with("b", "^(n+)+7$")).levels_for("nn7") == (("d",),)
    assert patterns.compiled.cache_info() == before


def test_pattern_beyond_a_limit_is_refused():
    deep = cib_with("(" * 51 + "a" + ")" * 51, "b")
    [finding] = [item for item in check_change(cib_with("a", "b"), deep) if item.code == "pattern"]
    assert finding.severity is Severity.ERROR and "50 levels" in finding.text
