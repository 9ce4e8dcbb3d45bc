"""A change of groups and clones never splits a group or drops a constraint silently."""

import pytest

from tests.shell.support import shell

__all__ = ["shell"]


@pytest.fixture
def grouped(shell):
    shell.must("resource create a ocf:test:Newer --group g")
    shell.must("resource create b ocf:test:Newer --group g")
    shell.must("resource create c ocf:test:Newer")
    return shell


@pytest.mark.parametrize(
    "line",
    [
        "constraint colocation add a with b -INFINITY",
        "configure colocation apart -inf: a b",
        "resource group add g c",
    ],
)
def test_colocation_that_splits_a_group_is_refused(grouped, line):
    grouped.must("constraint colocation add c with b -INFINITY")
    ran = grouped(line)
    assert ran.status == 1 and "would split the group" in ran.err
    grouped.must(f"--force {line}")


def test_ungroup_names_the_constraints_that_it_deletes(grouped):
    grouped.must("constraint location add never g n1 -INFINITY")
    ran = grouped("resource ungroup g")
    assert (
        ran.status == 0
        and "never is deleted along with g, and no longer applies to a, b" in ran.err
    )


def test_deleting_a_whole_group_needs_no_warning(grouped):
    grouped.must("constraint location add never g n1 -INFINITY")
    assert "no longer applies" not in grouped("resource delete g").err


def test_deleting_a_group_in_configure_keeps_its_ban_for_all_members(grouped):
    grouped.must("constraint location add never g n1 -INFINITY")
    grouped.must("configure delete g")
    assert grouped.cib.tree.xpath("//*[@id='never']//resource_ref/@id") == ["a", "b"]


def test_disabling_a_group_overrides_the_roles_of_its_members(grouped):
    grouped.must("resource meta a target-role=Started")
    grouped.must("resource meta b target-role=Stopped")
    grouped.must("resource disable g")
    assert grouped.cib.tree.xpath("//nvpair[@name='target-role']/@value") == ["Stopped"] * 2


def test_disabling_changes_every_set_that_has_the_role(grouped):
    sets = "meta priority=1 target-role=Started meta target-role=Started"
    grouped.must(f"configure primitive d ocf:test:Newer {sets}")
    grouped.must("resource disable d")
    assert grouped.cib.tree.xpath("//nvpair[@name='target-role']/@value") == ["Stopped"] * 2
