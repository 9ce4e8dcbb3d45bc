"""A stored transition stays readable when fields come and go, and bad JSON is only a ValueError."""

import json

import pytest

from pcsx.pe.schedule import schedule
from pcsx.pe.transition_json import decode_transition, encode_transition
from tests.pe.small import NOON, cluster, primitive, started

CIB = cluster(
    primitive("web"), nodes="a b c", lost="b", fencing=True, histories={"b": started("web")}
)
TRANSITION = schedule(CIB, NOON)


def test_unknown_fields_are_ignored_and_missing_ones_get_their_defaults():
    document = json.loads(encode_transition(TRANSITION))
    document["details"]["of_a_later_release"] = 1
    del document["details"]["batch_limit"]
    columns = document["actions"]["columns"]
    columns[columns.index("shutdown_lock_s")] = "of_an_earlier_release"

    assert TRANSITION.actions and decode_transition(json.dumps(document)) == TRANSITION


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ('"version":1', '"version":2'),
        ('"task"', '"other"'),
        ('"rsc_op"', '"unknown_kind"'),
        ('"rows":[[', '"rows":[[0,'),
        ('"batch_limit":0', '"batch_limit":"0"'),
        ('"details"', '"none"'),
    ],
)
def test_damaged_or_newer_transition_is_rejected(old: str, new: str):
    text = encode_transition(TRANSITION)
    assert old in text
    with pytest.raises(ValueError, match=r"\w"):
        decode_transition(text.replace(old, new))
