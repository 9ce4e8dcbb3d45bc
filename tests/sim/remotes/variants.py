"""Remote nodes and members that are broken on purpose. The invariants must catch each of them."""

from typing import Any

from pcsx.daemon.effects import Effect
from pcsx.daemon.member.remote_reports import RemoteReports
from pcsx.daemon.remote.node_side.remote_node import RemoteNode
from pcsx.daemon.state.messages import RemoteGone
from pcsx.values import Now


class AnyClaim(RemoteNode):
    """`anyclaim`: the last line wins, whatever its claim."""

    def _accept_connection(self, stream: int, greeting: dict[str, Any], now: Now) -> list[Effect]:
        self.claim = (0, 0, 0)
        return super()._accept_connection(stream, greeting, now)


class EarlyLost(RemoteReports):
    """`earlylost`: a lost remote node counts as over before it is fenced."""

    def gone(self, sender: int, gone: RemoteGone, now: Now) -> list[Effect]:
        self._cluster_state.ledger.boots.end(gone.node, gone.boot.counter)
        return _gone(self, sender, gone, now)


_gone = RemoteReports.gone
