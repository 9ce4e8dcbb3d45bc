"""Typical user input, and the helpful part of each response."""

from pathlib import Path

import pytest

from tests.shell.support import Shell, shell

__all__ = ["shell"]

TYPED = """
restart web | 1 | Did you mean: pcsx resource restart web?
resource create hello | 1 | missing argument AGENT: pcsx resource create ID AGENT
why wbe | 1 | Did you mean: web?
resource enable wbe | 1 | Did you mean: web?
resource update web lvel=4 | 1 | Did you mean: level?
property set stonith-enbled=true | 1 | Did you mean: stonith-enabled?
why n1 | 0 | n1:
why | 0 | pcsx
stonith create p stonith:fence_test ip=1 | 0 |
stonith create p fence_test ip=1 pcmk_host_map=nX:1;nY:2 | 0 | which is not a cluster node
constraint order other then web | 1 | order constraint for resources in the same group
constraint colocation add vip with db-clone with-rsc-role=Leader | 1 | unknown role Leader
constraint colocation add master vip with master db-clone | 0 | the constraint has no effect
configure property SAPHanaSR: hana_ha1_site_srHook_S1=PRIM | 0 |
configure show type:rsc_defaults | 0 | resource-stickiness=7
resource locate web | 0 |
cluster init | 1 | pcsx cluster setup
options show | 1 | command-line options instead
node show | 0 | n1
verify | 0 |
script list | 0 | virtual-ip
help resource | 0 | Create a resource
"""


@pytest.fixture
def filled(shell: Shell) -> Shell:
    shell.must(
        "resource create web ocf:test:Service path=/a --group g",
        "resource create other ocf:test:Newer --group g",
        "resource create vip ocf:test:Newer",
        "resource create db ocf:test:Stateful promotable",
        "resource defaults resource-stickiness=7",
    )
    return shell


@pytest.mark.parametrize("row", TYPED.strip().splitlines())
def test_an_answer_helps(filled: Shell, row: str):
    line, status, part = f"{row} ".split(" | ")
    ran = filled(line)
    assert ran.status == int(status), ran.err
    assert part.strip() in ran.out + ran.err


def test_roles_are_written_by_their_names_and_compared(filled: Shell):
    filled.must("constraint colocation add vip with db-clone with-rsc-role=promoted")
    assert [each.get("with-rsc-role") for each in filled.cib.tree.iter("rsc_colocation")] == [
        "Promoted"
    ]
    ran = filled("constraint colocation add vip with Master db-clone 70")
    assert ran.status == 1 and "duplicate constraint already exists" in ran.err


def test_text_of_web_pages_is_read(filled: Shell, tmp_path: Path):
    (tmp_path / "a.crm").write_text(
        "primitive x ocf:test:Newer \\  \n  op monitor interval=10s \\ \n  meta target-role=Started"
    )
    filled.must(f"configure load update {tmp_path / 'a.crm'}")
    assert filled.at("x-monitor-10s")["interval"] == "10s"
