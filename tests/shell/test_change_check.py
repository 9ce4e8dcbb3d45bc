"""Files and running clusters check a change the same way, and no edit can remove a member."""

from pathlib import Path

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.nodes.members import members_of
from pcsx.cib.validation.change_check import check_change
from pcsx.errors import Refused
from pcsx.shell.core.run import Run
from pcsx.shell.editing.session import Session
from tests.shell.change_check_support import Cluster
from tests.shell.support import EMPTY, Shell, shell

__all__ = ["shell"]

A = "resource create a ocf:test:Service path=/a"
B = "resource create b ocf:test:Service path=/b"


def edited(cib: Cib, old: str, new: str) -> Cib:
    text = cib.to_bytes().decode()
    assert old in text
    return Cib.from_bytes(text.replace(old, new).encode())


N1 = '<node id="1" uname="n1"/>'
N2 = '<node id="2" uname="n2"/>'


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (N1, ""),
        (N1, '<node id="1" uname="other"/>'),
        (N1, '<node id="7" uname="n1"/>'),
        (N1, f'{N1}<node id="9" uname="hanadb9"/>'),
        (N1, f'{N1}<node id="1" uname="hanadb9"/>'),
        (N1, f"{N1}{N1}"),
        (N2, '<node id="2" uname="n2" type="remote"/>'),
    ],
)
def test_an_edit_never_changes_the_members(old: str, new: str):
    run = Run(["configure"], source=(cluster := Cluster()))
    run.change(lambda cib: edited(edited(cib, old, new), 'epoch="1"', 'epoch="1" extra="x"'))
    assert members_of(cluster.cib()) == [("1", "n1"), ("2", "n2")]
    assert [finding.code for finding in run.findings] == ["members-changed"]


def test_a_member_keeps_its_attributes():
    standby = (
        '<node id="1" uname="n1"><instance_attributes id="s">'
        '<nvpair id="s1" name="standby" value="on"/></instance_attributes></node>'
    )
    cluster = Cluster(EMPTY.replace(N1.encode(), standby.encode()))
    run = Run(["configure"], source=cluster)
    run.change(lambda cib: Cib.from_bytes(EMPTY.replace(N1.encode(), b"")))
    assert b'name="standby"' in cluster.cib().to_bytes()


def test_a_cib_without_members_is_repaired():
    """A release that let them be deleted may have left such a CIB."""
    cluster = Cluster(EMPTY.replace(N1.encode(), b""))
    run = Run(["undo"], source=cluster)
    run.change(lambda cib: Cib.from_bytes(EMPTY))
    assert members_of(cluster.cib()) == [("1", "n1"), ("2", "n2")]


def test_the_leader_refuses_what_other_clients_send():
    new = Cib.from_bytes(EMPTY.replace(N1.encode(), b""))
    with pytest.raises(Refused, match="n1"):
        Cluster().commit(Cib.from_bytes(EMPTY), new, "cibadmin --replace")


def test_text_of_another_cluster_brings_no_node():
    run = Run(["configure", "load"], source=(cluster := Cluster()))
    session = Session(run)
    session.load("update", "node 1: hanadb9\nproperty batch-limit=7\n")
    session.commit()
    assert members_of(cluster.cib()) == [("1", "n1"), ("2", "n2")]
    assert b"batch-limit" in cluster.cib().to_bytes()
    assert len(run.findings) == 1


def test_a_file_takes_a_foreign_node(shell: Shell, tmp_path: Path):
    text = tmp_path / "t.crm"
    text.write_text("node hanadb9\n")
    shell.must(f"configure load update {text}")
    assert "hanadb9" in shell.path.read_text()


@pytest.mark.parametrize(
    "words",
    ["constraint order b then a", "resource meta a is-managed=maybe --force", "undo"],
)
def test_a_file_and_a_cluster_accept_the_same(shell: Shell, words: str):
    shell.must(A, B, "constraint order a then b")
    old = shell.cib
    ran = shell(words)
    if ran.status == 0 and "--force" not in words:
        assert not check_change(old, shell.cib)


def test_a_circle_of_orders_is_refused_in_a_file(shell: Shell):
    shell.must(A, B, "constraint order a then b")
    ran = shell("constraint order b then a")
    assert ran.status == 1 and "loop" in ran.err
    assert shell("constraint order b then a --dry-run").status == 1
    shell.must("constraint order b then a --force")


def test_an_option_with_a_wrong_value_is_refused_in_a_file(shell: Shell):
    shell.must(A)
    assert shell("resource meta a is-managed=maybe").status == 1


def test_utilization_that_counts_as_0_is_warned_of_once(shell: Shell):
    shell.must(A, B)
    assert "cpu=+-5 is not an integer" in shell("resource utilization a cpu=+-5").err
    assert "whole number" not in shell("resource utilization b cpu=5").err
