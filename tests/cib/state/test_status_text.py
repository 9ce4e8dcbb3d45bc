"""Whatever text a node reports, the status section can be built."""

from dataclasses import replace

from pcsx.cib.document import Cib
from pcsx.cib.state.status import (
    HistoryCache,
    NodeStateRecord,
    OperationRecord,
    ResourceHistory,
    Situation,
)


def test_characters_that_xml_lacks_are_replaced():
    operation = OperationRecord("a_last_0", (("exit-reason", "\0\ufffe"),))
    state = NodeStateRecord(
        "1",
        "n1",
        True,
        True,
        "member",
        "member",
        (("col\x01our", "\x1b[32mok\n"),),
        (ResourceHistory("a\0", ("ocf", "\x1b", "dummy\x01"), (operation,)),),
    )
    cib = Cib.from_bytes(Situation(Cib.from_bytes(b"<cib/>"), (state,)).document().to_bytes())
    pairs = [(each.get("name"), each.get("value")) for each in cib.tree.iter("nvpair")]
    assert pairs == [("col?our", "?[32mok\n")]
    assert [each.get("exit-reason") for each in cib.tree.iter("lrm_rsc_op")] == ["??"]


def test_cached_histories_give_the_same_document():
    def history(id: str, reason: str) -> ResourceHistory:
        operation = OperationRecord(f"{id}_last_0", (("exit-reason", reason),))
        return ResourceHistory(id, ("ocf", "pcsx", "dummy"), (operation,))

    cache = HistoryCache()
    kept = history("a", ' <&"\0é\n\r\t  ')
    node = NodeStateRecord("1", "n1", True, True, "member", "member")
    for resources in ((kept, history("b", "old")), (kept, history("b", "new")), (kept,), ()):
        states = (replace(node, resources=resources), replace(node, id="2", resources=(kept,)))
        situation = Situation(Cib.from_bytes(b"<cib/>"), states)
        assert situation.document(cache).packed() == situation.document().packed()
