"""JSON is checked against the definition of its type, and becomes a value of that type."""

from enum import IntEnum
from typing import Literal, NamedTuple, NotRequired, TypedDict

import pytest

from pcsx.errors import Conflict, ErrorJson, from_json
from pcsx.text.typed_json import decode


class Level(IntEnum):
    LOW = 1


class Row(NamedTuple):
    level: Level
    name: str


class Report(TypedDict):
    state: Literal["up", "down"]
    count: int | None
    rows: dict[str, list[Row]]
    pair: NotRequired[tuple[str, float]]
    names: NotRequired[tuple[str, ...]]
    parts: NotRequired[list[Report]]


GOOD = {"state": "up", "count": None, "rows": {"a": [[1, "x"]]}}


def test_lists_become_rows_and_tuples():
    report = decode(Report, GOOD | {"pair": ["a", 1], "names": ["b", "c"], "parts": [GOOD]})
    assert report["parts"][0]["rows"]["a"][0].level is Level.LOW
    assert (report["pair"], report["names"]) == (("a", 1), ("b", "c"))


def test_keys_of_a_later_release_are_kept():
    assert decode(Report, GOOD | {"later": 1})["later"] == 1


@pytest.mark.parametrize(
    "change",
    [
        {"state": "sideways"},
        {"state": []},
        {"count": True},
        {"count": "1"},
        {"rows": []},
        {"rows": {"a": [[2, "x"]]}},
        {"rows": {"a": [[[], "x"]]}},
        {"rows": {"a": [[1]]}},
        {"rows": {"a": [[1, "x", "y"]]}},
        {"names": "ab"},
        {"parts": [{}]},
    ],
    ids=str,
)
def test_mismatch_is_refused_and_names_the_key(change):
    with pytest.raises(ValueError, match=f"^{next(iter(change))}: "):
        decode(Report, GOOD | change)


def test_error_with_facts_is_decoded():
    error = Conflict("0.1", "0.2", "resources")
    assert str(from_json(decode(ErrorJson, error.to_json()))) == str(error)
