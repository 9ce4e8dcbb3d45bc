"""Whatever text a node reports, the status section can be built."""

from __future__ import annotations

from pcsx.cib import Cib
from pcsx.cib.status import NodeStateRecord, OperationRecord, ResourceHistory, assemble


def test_characters_that_xml_lacks_are_replaced():
    operation = OperationRecord("a_last_0", (("exit-reason", "\0\ufffe"),))
    state = NodeStateRecord(
        "1", "n1", True, True, "member", "member", (("col\x01our", "\x1b[32mok\n"),),
        (ResourceHistory("a\0", ("ocf", "\x1b", "dummy\x01"), (operation,)),),
    )  # fmt: skip
    cib = Cib.from_bytes(assemble(Cib.from_bytes(b"<cib/>"), [state]).to_bytes())
    pairs = [(each.get("name"), each.get("value")) for each in cib.tree.iter("nvpair")]
    assert pairs == [("col?our", "?[32mok\n")]
    assert [each.get("exit-reason") for each in cib.tree.iter("lrm_rsc_op")] == ["??"]
