"""An unknown id always gives the same error, which suggests the closest ids."""

import re
from pathlib import Path

import pytest

from pcsx.cib.edit import clones, constraints, resources, tags
from pcsx.errors import Refused
from tests.pe import small

CIB = small.cluster(small.primitive("web") + small.group("shop", small.primitive("db")))


@pytest.mark.parametrize(
    ("edit", "code", "text", "hint"),
    [
        (
            lambda: resources.set_meta(CIB, "wep", {}),
            "no-such-resource",
            "resource 'wep' does not exist",
            "Did you mean: web?",
        ),
        (
            lambda: resources.set_utilization(CIB, "shop", {}),
            "no-such-resource",
            "'shop' is a group, not a primitive",
            "",
        ),
        (
            lambda: clones.clone(CIB, "zzz", "", {}),
            "no-such-resource",
            "resource 'zzz' does not exist",
            "",
        ),
        (
            lambda: constraints.delete(CIB, ["web"]),
            "no-such-constraint",
            "'web' is a primitive, not a constraint",
            "",
        ),
        (lambda: tags.delete(CIB, ["x"]), "no-such-tag", "tag 'x' does not exist", ""),
    ],
)
def test_one_message_for_what_does_not_exist(edit, code, text, hint):
    with pytest.raises(Refused) as caught:
        edit()
    (finding,) = caught.value.findings
    assert (finding.code, finding.text, finding.hint) == (code, text, hint)


def test_no_name_is_said_to_be_missing_in_another_way():
    """`errors.unknown` and `Finding.no_such` make the message."""
    other = re.compile(r"""there is no \w+( \w+)? '?\{|no such [\w ]+: '?\{""")
    program = Path(__file__).parents[3] / "pcsx"
    files = [*program.glob("shell/**/*.py"), *program.glob("cib/**/*.py"), *program.glob("*.py")]
    assert [path.name for path in files if other.search(path.read_text())] == []
