"""The CIB's elements are read into immutable objects."""

import pickle

import pytest
from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.objects.constraints import LocationConstraint
from pcsx.cib.objects.document import Document
from pcsx.cib.objects.nvpairs import NvPair
from pcsx.cib.objects.resources import Operation, PrimitiveDefinition
from pcsx.cib.objects.status import HistoryOperation

PRIMITIVE = """
<primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2" odd="kept">
  <meta_attributes id="m"><nvpair id="n" name="priority" value="5"/></meta_attributes>
  <operations id="o"><op id="p" name="monitor" interval="10s" OCF_CHECK_LEVEL="10"/></operations>
  <stranger><within/></stranger>
</primitive>
"""


def parsed(text: str) -> etree._Element:
    return etree.fromstring(text, etree.XMLParser(remove_blank_text=True))


def test_unknown_attributes_are_kept_and_unknown_children_are_ignored() -> None:
    primitive = PrimitiveDefinition.from_xml(parsed(PRIMITIVE))
    assert primitive.extra == (("odd", "kept"),)
    assert primitive.meta[0].get("priority") == "5"


def test_values_are_frozen_hashable_and_travel_between_processes() -> None:
    value = PrimitiveDefinition.from_xml(parsed(PRIMITIVE))
    assert pickle.loads(pickle.dumps(value)) == value
    assert hash(value) == hash(PrimitiveDefinition.from_xml(parsed(PRIMITIVE)))
    with pytest.raises(AttributeError):
        value.id = "other"  # type: ignore[misc]


def test_a_field_that_there_is_not_is_refused() -> None:
    with pytest.raises(TypeError):
        NvPair(colour="red")  # type: ignore[call-arg]


def test_the_options_of_an_operation_are_all_that_stands_on_it_but_the_id() -> None:
    op = Operation.from_xml(parsed('<op id="x" name="start" on-fail="fence" more="1"/>'))
    assert op.options() == {"name": "start", "on-fail": "fence", "more": "1"}


def test_a_history_entry_tells_what_was_expected() -> None:
    entry = HistoryOperation(
        parsed(
            '<lrm_rsc_op id="a_last_0" operation="monitor" interval="0" op-status="0" '
            'rc-code="7" call-id="3" transition-key="4:12:7:uuid" last-rc-change="99"/>'
        )
    )
    assert (entry.task, entry.exit_code, entry.expected, entry.transition, entry.uuid) == (
        "monitor",
        7,
        7,
        12,
        "uuid",
    )
    assert (entry.call_id, entry.changed_s, entry.status) == (3, 99, 0)


def test_a_history_entry_without_numbers_is_read_all_the_same() -> None:
    entry = HistoryOperation(parsed('<lrm_rsc_op id="a" rc-code="x"/>'))
    assert (entry.exit_code, entry.status, entry.expected, entry.call_id) == (-1, -2, -1, -1)


def test_the_document_finds_elements_anywhere_by_id() -> None:
    cib = Cib.from_bytes(
        b'<cib><configuration><constraints><rsc_location id="l" rsc="a" node="b" score="1"/>'
        b"</constraints></configuration></cib>"
    )
    found = Document(cib).find(LocationConstraint, "l")
    assert found is not None and found.node == "b"
    assert Document(cib).find(LocationConstraint, "m") is None
