"""The DOT graph shows runnable and unrunnable actions, and optional ones on request."""

from pcsx.cib.document import Cib
from pcsx.pe.output.dot_graph import render_graph
from pcsx.pe.read.working_set import working_set
from pcsx.pe.schedule import decide
from tests.pe.small import NOON, cluster, order, primitive, started, stopped


def drawn(cib: Cib, *, every: bool = False) -> list[str]:
    work = working_set(cib, NOON)
    decide(work)
    return render_graph(work, every=every).splitlines()


def two(**more: str) -> Cib:
    return cluster(
        primitive("one") + primitive("two", **more),
        constraints=order("one", "two"),
        histories={"a": stopped("one") + stopped("two"), "b": stopped("one") + stopped("two")},
    )


def test_runnable_action_and_its_order_are_bold_and_green() -> None:
    lines = drawn(two())
    assert '"one_start_0 a" [ style=bold color="green" fontcolor="black"]' in lines
    assert '"one_start_0 a" -> "two_start_0 b" [ style = bold]' in lines


def test_required_unrunnable_action_is_dashed_and_red() -> None:
    lines = drawn(
        cluster(
            primitive("one", meta="target-role=Stopped") + primitive("two"),
            constraints=order("one", "two"),
            histories=dict.fromkeys("ab", stopped("one") + stopped("two")),
        )
    )
    assert any("two_start_0" in line and "dashed" in line and "red" in line for line in lines)


def test_optional_action_is_drawn_only_on_request() -> None:
    cib = cluster(primitive("one"), histories={"a": started("one"), "b": stopped("one")})
    assert drawn(cib) == [' digraph "g" {', "}"]
    every = drawn(cib, every=True)
    assert '"one_start_0 a" [ style=dashed color="blue" fontcolor="black"]' in every


def test_unmanaged_resource_has_purple_letters() -> None:
    cib = cluster(primitive("one", meta="is-managed=false"), histories={"a": started("one")})
    assert not any("one_" in line for line in drawn(cib))
    assert any('fontcolor="purple"' in line for line in drawn(cib, every=True))
