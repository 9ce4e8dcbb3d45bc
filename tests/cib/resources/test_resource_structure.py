"""Validation findings about the structure of resources, and about duplicate nodes."""

import pytest

from pcsx.cib.validation.configuration import check
from tests.shell.support import Shell, shell

__all__ = ["shell"]

A = "resource create a ocf:test:Service path=/a"
B = "resource create b ocf:test:Service path=/b"
C = "resource create c ocf:test:Service path=/c"


@pytest.mark.parametrize("line", ["order b then a", "order a then b", "order set c a"])
def test_members_of_a_group_have_its_order(shell: Shell, line: str):
    shell.must(A, B, C, "resource group add g a b c")
    ran = shell(f"constraint {line}")
    assert ran.status == 1
    assert "Cannot create an order constraint for resources in the same group" in ran.err


def codes(shell: Shell) -> list[str]:
    return [finding.code for finding in check(shell.cib)]


def test_crm_text_against_the_order_of_a_group(shell: Shell):
    shell.must(A, B, C, "resource group add g a b c")
    ran = shell("configure order o Mandatory: c a")
    assert "cannot be stopped" in ran.err
    shell.must("resource meta g ordered=false")
    assert "against-group" not in codes(shell)


@pytest.mark.parametrize(
    ("line", "warns"),
    [
        ("colocation add master vip with master ag-clone", True),
        ("colocation add vip with master ag-clone", False),
        ("colocation add vip with ag-clone with-rsc-role=promoted", False),
    ],
)
def test_a_role_that_a_resource_never_has(shell: Shell, line: str, warns: bool):
    shell.must("resource create ag ocf:test:Stateful promotable", A.replace(" a ", " vip "))
    ran = shell(f"constraint {line}")
    assert ran.status == 0
    assert ("never-promoted" in codes(shell)) is warns
    assert ("not promotable" in ran.err) is warns


def test_roles_of_a_colocation(shell: Shell):
    shell.must("resource create ag ocf:test:Stateful promotable", A.replace(" a ", " vip "))
    add = "constraint colocation add vip with"
    assert shell(f"{add} ag-clone with-rsc-role=Leader").status == 1
    shell.must(f"{add} ag-clone with-rsc-role=promoted")
    assert shell.at("colocation-vip-ag-clone-INFINITY")["with-rsc-role"] == "Promoted"
    for same in ("ag-clone 70 with-rsc-role=Master", "Promoted ag-clone 70"):
        ran = shell(f"{add} {same}")
        assert ran.status == 1 and "duplicate" in ran.err


def test_two_nodes_of_one_id(shell: Shell):
    ran = shell("configure node 1: hanadb9")
    assert ran.status == 1 and "n1, hanadb9" in ran.err
    assert "hanadb9" not in shell.path.read_text()
