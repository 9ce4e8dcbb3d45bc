import pytest

from tests.pe.small import clone, cluster, decided, history, operation, primitive

DB = clone("db-clone", primitive("db"), "promotable=true")


def running(*entries, uuid="u"):
    """Return the history of db on a node; *entries* are (task, number of the transition)."""
    made = [
        operation("db", task, call).replace(":1:0:u", f":{number}:0:{uuid}")
        for call, (task, number) in enumerate(entries, 1)
    ]
    return history("db", *made)


def promoted(a, b, *, a_score=100):
    cib = cluster(
        DB,
        histories={"a": a, "b": b},
        attributes={"a": f"master-db={a_score}", "b": "master-db=100"},
    )
    return [step.split()[-1] for step in decided(cib) if step.startswith("promote ")]


@pytest.mark.parametrize(("a", "b", "best"), [(9, 5, "b"), (5, 9, "a"), (5, 5, "a")])
def test_of_equal_instances_the_one_started_first_is_promoted(a, b, best):
    assert promoted(running(("start", a)), running(("start", b))) == [best]


def test_an_instance_that_was_found_running_counts_from_then():
    assert promoted(running(("start", 9)), running(("monitor", 5))) == ["b"]


def test_a_restarted_instance_counts_from_its_last_start():
    restarted = running(("start", 2), ("stop", 8), ("start", 9))
    assert promoted(restarted, running(("start", 5))) == ["b"]


def test_numbers_of_two_controllers_are_not_compared():
    assert promoted(running(("start", 9)), running(("start", 5), uuid="other")) == ["a"]


def test_a_higher_score_decides_before_the_start():
    assert promoted(running(("start", 9)), running(("start", 5)), a_score=101) == ["a"]
