"""Transient node attributes, and how dampening delays their changes."""

from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pcsx.cib.state.transient import Delay, FlushAttributes, Update, apply_increment
from pcsx.daemon.executor.attributes import Attributes, AttributesToSend, merged
from pcsx.values import Now, Tick


def at(ms: int) -> Now:
    return Now(ms, datetime(2026, 1, 1, tzinfo=UTC))


def test_without_a_delay_a_change_is_reported_at_once():
    attributes = Attributes()
    assert attributes.step(Update(1, "x", "5"), at(0)) == [AttributesToSend(1, (("x", "5"),))]
    assert attributes.step(Update(1, "x", None), at(1)) == [AttributesToSend(1, (("x", ""),))]
    assert attributes.deadline_ms is None


def test_dampened_change_waits_and_a_further_change_restarts_the_wait():
    attributes = Attributes()
    assert attributes.step(Update(1, "ping", "100", 5000), at(0)) == []
    assert attributes.step(Update(1, "ping", "0"), at(4000)) == []
    assert attributes.deadline_ms == 9000
    assert attributes.step(Tick(), at(8999)) == []
    assert attributes.step(Tick(), at(9000)) == [AttributesToSend(1, (("ping", "0"),))]


def test_repeating_a_dampened_value_does_not_postpone_it():
    attributes = Attributes()
    for ms in (0, 10_000, 20_000):
        assert attributes.step(Update(1, "ping", "0", 25_000), at(ms)) == []
    assert attributes.step(Tick(), at(25_000)) == [AttributesToSend(1, (("ping", "0"),))]


def test_repeating_a_dampened_value_without_a_delay_sends_it():
    attributes = Attributes()
    attributes.step(Update(1, "ping", "0", 25_000), at(0))
    assert attributes.step(Update(1, "ping", "0", 0), at(1))


def test_values_of_several_nodes_go_out_together():
    attributes = Attributes()
    attributes.step(Update(2, "ping", "0", 5000), at(0))
    attributes.step(Update(1, "ping", "100"), at(100))
    assert attributes.step(Tick(), at(5100)) == [
        AttributesToSend(1, (("ping", "100"),)),
        AttributesToSend(2, (("ping", "0"),)),
    ]


def test_a_new_delay_counts_for_what_is_held():
    attributes = Attributes()
    attributes.step(Update(1, "x", "1", 60_000), at(0))
    assert attributes.step(Delay("x", 0), at(10)) == [AttributesToSend(1, (("x", "1"),))]


def test_a_refresh_lets_everything_out():
    attributes = Attributes()
    attributes.step(Update(1, "x", "1", 60_000), at(0))
    assert attributes.step(FlushAttributes(), at(10)) == [AttributesToSend(1, (("x", "1"),))]


def test_a_writer_reads_what_it_wrote_though_it_is_held():
    attributes = Attributes()
    attributes.step(Update(1, "x", "1", 60_000), at(0))
    attributes.step(Update(1, "y", None, 60_000), at(0))
    assert merged({"y": "2", "z": "3"}, attributes, 1) == {"x": "1", "z": "3"}
    assert merged({"y": "2"}, attributes, 2) == {"y": "2"}


@pytest.mark.parametrize(
    ("text", "current", "value"),
    [
        ("5", "1", "5"),
        ("x++", "", "1"),
        ("x++", "4", "5"),
        ("x+=10", "5", "15"),
        ("value+=-3", "5", "2"),
        ("x+=INFINITY", "5", "INFINITY"),
        ("x++", "INFINITY", "INFINITY"),
        ("x+=much", "5", "x+=much"),
        ("++", "5", "++"),
        ("x++", "red", "1"),
    ],
)
def test_a_sum_is_made_of_what_is_there(text: str, current: str, value: str):
    assert apply_increment(text, current) == value


@given(
    st.lists(
        st.tuples(
            st.integers(1, 2),
            st.sampled_from("xy"),
            st.sampled_from([None, "1", "2"]),
            st.sampled_from([None, 0, 100]),
            st.integers(0, 80),
        ),
        max_size=30,
    )
)
def test_last_value_of_each_attribute_is_eventually_published(
    updates: list[tuple[int, str, str | None, int | None, int]],
):
    attributes = Attributes()
    reported = {}
    wanted = {}
    ms = 0
    for node, name, value, delay_ms, pause_ms in updates:
        wanted[node, name] = value or ""
        changes = attributes.step(Update(node, name, value, delay_ms), at(ms))
        ms += pause_ms
        changes += attributes.step(Tick(), at(ms))
        for changed in changes:
            reported |= {(changed.node, name): value for name, value in changed.pairs}
    for changed in attributes.step(Tick(), at(ms + 1000)):
        reported |= {(changed.node, name): value for name, value in changed.pairs}
    assert reported == wanted
