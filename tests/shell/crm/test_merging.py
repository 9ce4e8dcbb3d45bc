"""A merge keeps the changes of both sides, and names each definition that both changed."""

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.editable import unseal
from pcsx.shell.crm.merging import merged
from pcsx.shell.crm.printing import show
from pcsx.shell.crm.reading import plain_agent, read
from pcsx.shell.crm.workspace import Workspace
from tests.shell.support import EMPTY

BASE = "primitive a D x=1 y=1; primitive b D; primitive c D; primitive d D; group g c d"


def apply_changes(*changes):
    workspace = Workspace(unseal(Cib.from_bytes(EMPTY)))
    for line in filter(None, "; ".join((BASE, *changes)).split("; ")):
        if line.startswith("delete "):
            workspace.delete(line.split()[1:])
        else:
            workspace.define(read(line, plain_agent), replace=True)
    return workspace.root


def definitions(root):
    return sorted(show(root, brief=True).replace("\\\n", "").splitlines())


@pytest.mark.parametrize(
    ("mine", "theirs", "both"),
    [
        ("primitive e D", "primitive f D", ""),
        ("primitive e D", "primitive e D", ""),
        ("primitive a D x=2 y=1", "primitive a D x=1 y=2", "primitive a D x=2 y=2"),
        ("primitive b D meta p=1", "primitive b D meta q=1", "primitive b D meta q=1 p=1"),
        ("group h a b", "primitive a D x=2 y=1", ""),
        ("clone k g", "primitive c D x=1", ""),
        ("group g a c d", "group g c d b", "group g a c d b"),
        ("group g d c", "group g c d a", "group g d c a"),
        ("delete b", "primitive a D", ""),
        ("delete b", "delete b; delete a", "delete a b"),
        ("tag t a", "tag u b", ""),
    ],
)
def test_changes_of_different_places_are_both_kept(mine, theirs, both):
    result = merged(apply_changes(), apply_changes(mine), apply_changes(theirs))
    assert result.conflicts == ()
    assert definitions(result.root) == definitions(
        apply_changes(both) if both else apply_changes(theirs, mine)
    )


@pytest.mark.parametrize(
    ("mine", "theirs", "name"),
    [
        ("primitive a D x=2 y=1", "primitive a D x=3 y=1", "a"),
        ("primitive a D x=2 y=1", "primitive a D y=1", "a"),
        ("primitive a D x=2 y=1", "delete a", "a"),
        ("primitive e D x=1", "primitive e D y=1", "e"),
        ("group g c d a", "delete a", "a"),
        ("location l a 1: n1", "location l a 1: n2", "l"),
        ("property p=1", "property p=2", "cib-bootstrap-options"),
    ],
)
def test_the_winner_decides_a_conflict_and_the_losers_other_changes_stay(mine, theirs, name):
    sides = (
        apply_changes(),
        apply_changes(mine, "primitive m D"),
        apply_changes(theirs, "primitive t D"),
    )
    for mine_wins, winner in ((True, mine), (False, theirs)):
        result = merged(*sides, mine_wins=mine_wins)
        assert result.conflicts == (name,)
        assert definitions(result.root) == definitions(
            apply_changes(winner, "primitive m D; primitive t D")
        )


def test_a_resource_that_both_sides_grouped_is_in_one_group():
    result = merged(apply_changes(), apply_changes("group h a b"), apply_changes("group g c d a"))
    assert result.conflicts == ("a",)
    assert definitions(result.root) == definitions(apply_changes("group h a b"))
