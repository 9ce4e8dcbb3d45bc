"""The lists of `crm_resource`, as Pacemaker 2.1.5 prints them for the same CIB."""

from pathlib import Path

import pytest

from pcsx.tool_main import main
from tests.pe import small

CONSTRAINTS = """
<rsc_location id="l1" rsc="ip" node="a" score="50"/>
<rsc_location id="l2" rsc="c" node="b" score="-INFINITY"/>
<rsc_colocation id="x1" rsc="ip" with-rsc="c" with-rsc-role="Promoted" score="INFINITY"/>
<rsc_colocation id="x2" rsc="off" with-rsc="ip" score="7"/>
<rsc_colocation id="x3" rsc="c" with-rsc="off" score="3"/>
"""


@pytest.fixture
def file(tmp_path: Path) -> Path:
    cib = small.cluster(
        small.primitive("ip")
        + small.primitive("off", meta="target-role=Stopped")
        + small.clone("c", small.primitive("db"), meta="promotable=true"),
        constraints=CONSTRAINTS,
        histories={"a": small.started("ip") + small.started("db"), "b": small.started("db")},
    )
    path = tmp_path / "cib.xml"
    path.write_bytes(cib.to_bytes())
    return path


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        (
            "--list",
            "Full List of Resources:\n"
            "  * ip\t(ocf:pacemaker:Dummy):\t Started\n"
            "  * off\t(ocf:pacemaker:Dummy):\t Stopped (disabled)\n"
            "  * Clone Set: c [db] (promotable):\n"
            "    * Unpromoted: [ a b ]\n",
        ),
        ("-l", "ip\noff\ndb:0\ndb:1\n"),
        (
            "-a -r db",
            "Locations:\n"
            "  * Node b (score=-INFINITY, id=l2, rsc=c)\n"
            "Resources colocated with c:\n"
            "  * ip (score=INFINITY, needs role=Promoted, id=x1)\n"
            "    * Locations:\n"
            "      * Node a (score=50, id=l1, rsc=ip)\n"
            "Resources c is colocated with:\n"
            "  * off (score=3, id=x3)\n",
        ),
        (
            "--stack -r ip",
            "Locations:\n"
            "  * Node a (score=50, id=l1, rsc=ip)\n"
            "Resources colocated with ip:\n"
            "  * off (score=7, id=x2)\n"
            "    * Resources colocated with off:\n"
            "      * c (score=3, id=x3)\n"
            "        * Locations:\n"
            "          * Node b (score=-INFINITY, id=l2, rsc=c)\n"
            "        * Resources colocated with c:\n"
            "          * ip (id=x1 - loop)\n"
            "Resources ip is colocated with:\n"
            "  * c (score=INFINITY, with role=Promoted, id=x1)\n"
            "    * Locations:\n"
            "      * Node b (score=-INFINITY, id=l2, rsc=c)\n"
            "    * Resources c is colocated with:\n"
            "      * off (score=3, id=x3)\n"
            "        * Resources off is colocated with:\n"
            "          * ip (id=x2 - loop)\n",
        ),
        ("--stack -r db --force", ""),
    ],
)
def test_lists_are_those_of_pacemaker(
    file: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    line: str,
    expected: str,
):
    monkeypatch.setenv("CIB_file", str(file))
    assert main("crm_resource", line.split()) == 0
    assert capsys.readouterr().out == expected
    assert main("crm_resource", ["--constraints", "-r", "nosuch"]) == 105
