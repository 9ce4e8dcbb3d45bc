"""Nodes that a broken path keeps out of the view, known to all members and to the node itself.

The member at the end of the broken path cannot tell such a node from one that has crashed. So the
members that hear it report it, by a private attribute.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Final

from pcsx.daemon.effects import Effect
from pcsx.daemon.member.own_report import OwnReport
from pcsx.daemon.member.state_writer import StateWriter
from pcsx.daemon.ports.part import NewsHandler, Part
from pcsx.daemon.state.node_states import LEFT_OUT
from pcsx.ring.port import PeerReach, Regular
from pcsx.ring.view.peers import Peers
from pcsx.values import Now

LOOK_MS: Final = 1000
SETTLE_MS: Final = 3000
"""Time for which this node must miss a peer that others hear, before it counts as left out."""


class BrokenPaths(Part):
    """Looks at the paths while a node is heard outside of the view, or this one has no view."""

    def __init__(self, state_writer: StateWriter, peers: Peers, own_report: OwnReport) -> None:
        self._state_writer, self._peers, self._own_report = state_writer, peers, own_report
        self._look_ms: int | None = None
        self._deaf_since_ms: int | None = None

    @property
    def deadline_ms(self) -> int | None:
        """Return when to look again."""
        return self._look_ms

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of a new view, and of a peer that comes or goes."""
        return dict.fromkeys((Regular, PeerReach), lambda _news, now: self.tick(now))

    def tick(self, now: Now) -> list[Effect]:
        """Report the nodes that are left out, and note whether this one is."""
        state = self._state_writer.cluster_state
        is_outside = any(node not in state.members for node in self._peers.reachable())
        self._look_ms = now.ms + LOOK_MS if is_outside else None
        missed = self._peers.missed if is_outside and not state.quorum.quorate else ""
        self._deaf_since_ms = (self._deaf_since_ms or now.ms) if missed else None
        if self._deaf_since_ms and now.ms - self._deaf_since_ms >= SETTLE_MS and not state.left_out:
            self._state_writer.set_left_out(missed)
        left_out = self._peers.left_out
        report = json.dumps({str(id): text for id, text in left_out.items()}) if left_out else ""
        return self._own_report.send({LEFT_OUT: report}, now)
