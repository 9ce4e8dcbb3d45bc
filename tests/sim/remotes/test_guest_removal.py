"""A guest node that is removed from the configuration stays a guest until it has been drained."""

from __future__ import annotations

import pytest

from tests.sim.remotes.test_guests import host_of, hosted
from tests.sim.remotes.test_remotes import UNFENCED, calls_of


def delete(made, id):
    def change(tree):
        element = tree.find(f".//*[@id='{id}']")
        element.getparent().remove(element)

    made.edit(change)


def wait_until_drained(made):
    made.until(lambda: made.active("db") not in ([], ["n4"]), 90_000)
    made.until(made.at_rest, 30_000)


def fenced(made):
    return {name for _, name, _ in made.judge.fencings}


def test_the_machine_is_not_probed_inside_its_own_guest():
    made = hosted()
    since = len(made.story)
    delete(made, "vm-meta")
    wait_until_drained(made)
    assert {call.split()[1] for call in calls_of(made, "n4", since)} == {"stop"}


def test_a_deleted_machine_stops_after_the_services_in_it():
    made = hosted()
    made.faults.agent_ms = (1000, 1000)
    since = len(made.story)
    delete(made, "vm")
    wait_until_drained(made)
    stopped = [line.split()[3] for line in made.story[since:] if " stop ok" in line]
    assert set(stopped[:2]) == {"db", "sentry"} and stopped[2:] == ["n4", "vm"]
    assert not fenced(made)


@pytest.mark.parametrize("properties", [(), UNFENCED], ids=["fencing", "no fencing"])
@pytest.mark.parametrize("deleted", ["vm-meta", "vm"])
@pytest.mark.parametrize("fault", ["crash", "hang", "host"])
def test_a_guest_that_is_lost_during_its_removal_needs_no_fence_device(fault, deleted, properties):
    made = hosted(properties=properties)
    host = host_of(made)
    if fault == "hang":
        made.pause(4, 300_000)
    else:
        made.power_off(host if fault == "host" else 4)
    delete(made, deleted)
    wait_until_drained(made)
    assert fenced(made) == ({f"n{host}"} if fault == "host" and not properties else set())
    assert len(made.active("vm")) == (deleted != "vm")


def test_an_earlier_failure_of_the_guest_does_not_restart_the_machine():
    made = hosted()
    made.pause(4, 15_000)
    made.until(lambda: not made.machines[4].powered, 30_000)
    made.until(lambda: made.active("db") == ["n4"] and made.at_rest(), 60_000)
    since = len(made.story)
    delete(made, "vm-meta")
    wait_until_drained(made)
    assert not fenced(made) and not [line for line in made.story[since:] if "vm stop" in line]
