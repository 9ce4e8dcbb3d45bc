"""Messages between cluster nodes and remote nodes decode unchanged, or are rejected."""

import pytest

from pcsx.daemon.remote.credentials import RemoteCredentials
from pcsx.daemon.remote.wire_format import RemoteRules, ToRemote, decode_message, encode_message
from pcsx.daemon.state.messages import RemoteBack
from pcsx.ring.codec import Malformed
from pcsx.text.typed_json import decode
from tests.sim.cluster import configuration


def test_messages_and_rules_come_through():
    assert decode_message(encode_message(RemoteBack(7))) == RemoteBack(7)
    rules = RemoteRules(
        False, False, (("ocf", "x", "y"),), (("a", "b"),), (("a", 5),), (("a", "b"),)
    )
    assert RemoteRules.from_json(rules.to_json()) == rules


@pytest.mark.parametrize("text", ["", "?", "AAAA"])
def test_invalid_message_is_refused(text: str):
    with pytest.raises(Malformed):
        decode_message(text)


@pytest.mark.parametrize("fields", [{"claim": [1, 2]}, {"message": 7}, {"orders": None}])
def test_request_with_a_field_of_the_wrong_type_is_refused(fields: dict[str, object]):
    assert decode(ToRemote, {"ask": "attend", "claim": [1, 2, 3]})["claim"] == (1, 2, 3)
    with pytest.raises(ValueError):
        decode(ToRemote, {"ask": "attend", **fields})


def test_credentials_count_boots():
    credentials = RemoteCredentials("w1", configuration(3), 9)
    assert RemoteCredentials.from_bytes(credentials.next_boot.to_bytes()).boot == 1
