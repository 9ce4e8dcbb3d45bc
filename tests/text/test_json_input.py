"""Parsing untrusted JSON returns a usable value, or raises ValueError."""

import json

import pytest

from pcsx.text.json_input import DEPTH_MAX, STRUCTURE_MAX, json_object


@pytest.mark.parametrize(
    "value",
    [
        "[" * 5000 + "]" * 5000,
        "[" * (DEPTH_MAX + 1) + "]" * (DEPTH_MAX + 1),
        "NaN",
        "Infinity",
        "1e999",
        "1e30",
        "9" * 30,
        "9" * 5000,
        r'"\ud800"',
        r'{"\ud800": 1}',
        "",
        "[" + "[]," * (STRUCTURE_MAX // 3) + "[]]",
        "[" + '"",' * (STRUCTURE_MAX // 2) + "0]",
    ],
    ids=range(13),
)
def test_unusable_values_are_refused(value):
    with pytest.raises(ValueError):
        json_object(f'{{"a": {value}}}'.encode())


def test_a_long_text_is_not_structure():
    value = {"patch": '["\\", {}],' * (STRUCTURE_MAX // 8), "numbers": [2**64 - 1, -1, 0.5, None]}
    assert json_object(json.dumps(value).encode()) == value
