"""`pcsx quorum unblock`: ends `wait_for_all`, and records in the log who did that."""

from collections.abc import Mapping

from pcsx.daemon.effects import Effect
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.part import BecameLeader, MemberPart, MessageHandler, NewsHandler
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state.ledger import Unblocked
from pcsx.daemon.state.messages import UnblockQuorum
from pcsx.ring.port import Unblock
from pcsx.values import Now


class Unblocking(MemberPart):
    """Ends the wait on this node. The next leader records the administrator."""

    def __init__(self, proposals: Proposals, member_port: MemberPort) -> None:
        self._proposals = proposals
        self._member_port = member_port
        self._by = ""
        """Who ended the wait. It is kept until a leader has written it to the log."""

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handler of the administrator's order."""
        return {UnblockQuorum: self._unblock}

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers that record the order once."""
        return {BecameLeader: self._record, Unblocked: self._forget}

    def _unblock(self, _sender: int, unblock: UnblockQuorum, now: Now) -> list[Effect]:
        self._by = unblock.by
        return self._member_port.step_ring(Unblock(unblock.by), now)

    def _record(self, _news: BecameLeader, now: Now) -> list[Effect]:
        by = self._by
        self._by = ""
        return self._proposals.propose(Unblocked(by, now.wall_s), now) if by else []

    def _forget(self, _fact: Unblocked, _now: Now) -> list[Effect]:
        self._by = ""
        return []
