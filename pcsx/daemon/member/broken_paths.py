"""Reports nodes that are running but excluded from the membership by a broken network path.

Example: n1 and n3 cannot hear each other, and n2 hears both. The view is {n1, n2}, and n1 cannot
tell n3 from a crashed node. Every node runs this part, which serves both sides, for `pcsx status`:

- n2 tells the members why n3 is excluded, in its private attribute `LEFT_OUT`.
- n3 finds that n2 hears a node that it does not, and stores that in `ClusterState.left_out`.
"""

import json
from collections.abc import Mapping
from typing import Final

from pcsx.daemon.effects import Effect
from pcsx.daemon.member.state_writer import StateWriter
from pcsx.daemon.ports.own_report import OwnReport
from pcsx.daemon.ports.part import MemberPart, NewsHandler
from pcsx.daemon.state.node_states import LEFT_OUT
from pcsx.ring.port import PeerReach, Regular
from pcsx.ring.view.peers import Peers
from pcsx.values import Now

CHECK_MS: Final = 1000
SETTLE_MS: Final = 3000
"""How long a peer that others can reach must be unreachable before it counts as a broken path."""


class BrokenPaths(MemberPart):
    """Checks the paths while any reachable node is outside of this node's membership view."""

    def __init__(self, state_writer: StateWriter, peers: Peers, own_report: OwnReport) -> None:
        self._state_writer = state_writer
        self._peers = peers
        self._own_report = own_report
        self._check_ms: int | None = None
        self._missing_since_ms: int | None = None

    @property
    def deadline_ms(self) -> int | None:
        """Return when to check again."""
        return self._check_ms

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of a new view, and of a change in a peer's reachability."""
        return dict.fromkeys((Regular, PeerReach), lambda _news, now: self.tick(now))

    def tick(self, now: Now) -> list[Effect]:
        """Report the excluded nodes, and record whether this node is one of them."""
        state = self._state_writer.cluster_state
        has_outside_peer = any(node not in state.members for node in self._peers.reachable())
        self._check_ms = now.ms + CHECK_MS if has_outside_peer else None
        may_be_excluded = has_outside_peer and not state.quorum.quorate
        self._record_own_exclusion(self._peers.missed if may_be_excluded else "", now)
        reasons = {str(id): reason for id, reason in self._peers.left_out.items()}
        return self._own_report.send({LEFT_OUT: json.dumps(reasons) if reasons else ""}, now)

    def _record_own_exclusion(self, reason: str, now: Now) -> None:
        """Store *reason* once paths have been broken for `SETTLE_MS`. Empty: none is broken."""
        if not reason:
            self._missing_since_ms = None
            return
        self._missing_since_ms = self._missing_since_ms or now.ms
        has_settled = now.ms - self._missing_since_ms >= SETTLE_MS
        # A stored reason stays until the next view clears it (`StateWriter.enter_view`).
        if has_settled and not self._state_writer.cluster_state.left_out:
            self._state_writer.set_left_out(reason)
