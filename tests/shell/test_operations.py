"""An operation is found by its name, interval and role: no other is replaced or lost."""

import pytest

from tests.shell.support import Shell, shell

__all__ = ["shell"]

CREATE = (
    "resource create S ocf:test:Stateful op monitor interval=61 role={} timeout=700 "
    "op monitor interval=59 role={} timeout=700 promotable"
)


def monitors(shell: Shell) -> list[tuple[str, str, str]]:
    return sorted(
        (str(op.get("role")), str(op.get("interval")), str(op.get("timeout")))
        for op in shell.cib.tree.iter("op")
        if op.get("name") == "monitor"
    )


@pytest.mark.parametrize("roles", [("Unpromoted", "Promoted"), ("Slave", "Master")])
@pytest.mark.parametrize("interval", ["59", "58", "59s"])
@pytest.mark.parametrize("role", ["Promoted", "Master"])
def test_an_update_changes_the_monitor_of_its_role(
    shell: Shell, roles: tuple[str, str], interval: str, role: str
):
    shell.must(CREATE.format(*roles))
    shell.must(f"resource update S op monitor interval={interval} role={role} timeout=900")
    assert monitors(shell) == [("Promoted", interval, "900"), ("Unpromoted", "61", "700")]


def test_both_roles_in_one_update(shell: Shell):
    shell.must("resource create S ocf:test:Stateful promotable")
    shell.must(
        "resource update S op monitor role=Slave interval=20s op monitor role=Master interval=5s"
    )
    found = [(role, interval) for role, interval, _ in monitors(shell)]
    assert found == [("Promoted", "5s"), ("Unpromoted", "20s")]


def test_the_one_with_the_same_interval_is_meant(shell: Shell):
    shell.must(
        "resource create a ocf:test:Service path=/a op monitor interval=10s timeout=20s",
        "resource op add a monitor interval=60s timeout=30s OCF_CHECK_LEVEL=10",
        "resource update a op monitor interval=60s timeout=40s",
    )
    assert monitors(shell) == [("None", "10s", "20s"), ("None", "60s", "40s")]


def test_a_monitor_without_a_role_takes_no_other_place(shell: Shell):
    shell.must(CREATE.format("Unpromoted", "Promoted"))
    shell.must("resource update S op monitor interval=30 timeout=5")
    assert len(monitors(shell)) == 3


def test_an_operation_is_removed_by_what_it_says(shell: Shell):
    shell.must(CREATE.format("Unpromoted", "Promoted"))
    shell.must("resource op remove S monitor interval=59s role=Master timeout=700")
    assert monitors(shell) == [("Unpromoted", "61", "700")]
