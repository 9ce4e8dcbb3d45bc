"""A link's new address is accepted only after its node has checked it."""

from pcsx.shell.commands.cluster import members
from tests.change.support import LiveShell, live

__all__ = ["live"]


def test_node_without_an_answer_refuses_the_address(live: LiveShell, monkeypatch):
    monkeypatch.setattr(members, "connect", lambda _: live.cluster)
    ran = live("cluster link add n1=198.51.100.1 n2=198.51.100.2")
    assert ran.status == 1 and "cannot check whether n1 has the address" in ran.err
