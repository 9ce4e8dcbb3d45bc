"""A large change is applied on all nodes, or refused if the log or a member cannot hold it."""

from random import Random

import pytest

from pcsx.cib.changes.replica import Change, Replica, propose
from pcsx.cib.document import Cib
from pcsx.cib.validation.configuration import check
from pcsx.cib.validation.value_checks import OPTIONS_MAX, VALUE_MAX
from pcsx.daemon.state.change_size import TEXT_MAX, check_size
from pcsx.daemon.state.ledger import CibChange, Ledger, decode, encode
from pcsx.errors import Refused
from pcsx.ring.ring import PAYLOAD_MAX

START = Cib.from_bytes(b'<cib epoch="1"><configuration/></cib>')


def changed(ledger: Ledger, value: str, until_s: int = 0) -> Change:
    """Apply a change that gives the configuration an attribute with *value*; return the change."""
    tip = ledger.replica.cib
    new = tip.edited(lambda tree: tree.find("configuration").set("name", value))  # type: ignore[union-attr]
    seq = ledger.index + 1
    proposal = propose(tip, new, user="u", command="c", wall="w", client_id="c", seq=seq)
    change = ledger.replica.judge(proposal)
    assert isinstance(change, Change)
    ledger.apply(seq, decode(encode(CibChange(change.to_bytes(), until_s))))
    return change


def test_a_change_larger_than_the_kept_history_is_applied_and_can_be_undone():
    ledger = Ledger(Replica(START))
    changed(ledger, "small")
    large = changed(ledger, "x" * 2_000_000, until_s=5)
    assert [record.change for record in ledger.history.newest()] == [large]
    assert ledger.trials == {"0.3": 5}
    undone = ledger.history.undone(ledger.replica.cib, "last")
    assert undone.tree.find("configuration").get("name") == "small"  # type: ignore[union-attr]
    restored = Ledger.restored(ledger.snapshot())
    assert restored.history.newest() == ledger.history.newest()
    changed(restored, "small again")
    assert [record.name for record in restored.history.newest()] == ["0.4"]


def test_a_change_is_refused_only_where_the_log_cannot_take_it():
    check_size(b"x" * (20 << 20))
    check_size(Random(1).randbytes(PAYLOAD_MAX))
    for text in (Random(1).randbytes(PAYLOAD_MAX + 1), b"x" * (TEXT_MAX + 1)):
        with pytest.raises(Refused) as refused:
            check_size(text)
        assert [finding.code for finding in refused.value.findings] == ["change-too-large"]


def with_options(*values: str) -> Cib:
    """Return a configuration with one resource whose options have *values*."""
    pairs = "".join(
        f'<nvpair id="p{at}" name="o{at}" value="{value}"/>' for at, value in enumerate(values)
    )
    return Cib.from_bytes(
        '<cib><configuration><resources><primitive id="r" class="ocf" provider="heartbeat" '
        f'type="Dummy"><instance_attributes id="i">{pairs}</instance_attributes></primitive>'
        "</resources></configuration></cib>".encode()
    )


def test_values_that_no_agent_can_be_given_are_errors():
    def long(cib: Cib) -> list[str]:
        return [each.text for each in check(cib) if each.code == "value-too-long"]

    assert long(with_options("x" * VALUE_MAX)) == []
    assert long(with_options("x" * (VALUE_MAX + 1))) == [
        "the value of o0 is 122881 bytes, which exceeds the limit of 122880"
    ]
    assert long(with_options("é" * (VALUE_MAX // 2 + 1))) != []
    many = OPTIONS_MAX // VALUE_MAX
    assert long(with_options(*["x" * VALUE_MAX] * many)) == []
    assert long(with_options(*["x" * VALUE_MAX] * (many + 1))) == [
        "the total size of r's parameters is 1105920 bytes, which exceeds the limit of 1048576"
    ]
