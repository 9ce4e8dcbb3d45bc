"""This node's requests to the Raft log: new entries, configuration changes, and read barriers.

Each request gets a ticket number, which routes the result to the caller's callback. A refusal can
arrive at once, inside `step_ring`, so the callback is registered before the request is made.

An *edit* is a function that changes the ring's configuration (not the CIB). Raft allows one such
change at a time, so edits are queued. An outdated one stays first in the queue, and is computed
again when `Member` calls `next_edit` after a configuration is committed or the leader changes.
"""

from collections import deque
from collections.abc import Callable
from functools import partial

from pcsx.daemon.effects import Effect
from pcsx.daemon.ports.member import MemberPort, ProposalCallback
from pcsx.daemon.state import ledger
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import Fact, FencedAlone
from pcsx.errors import PcsxError
from pcsx.ring import port
from pcsx.ring.config import RingConfig
from pcsx.ring.ring import Ring
from pcsx.values import Now

type Edit = Callable[[RingConfig], RingConfig]


class Proposals:
    """This node's pending proposals and their callbacks."""

    def __init__(self, cluster_state: ClusterState, ring: Ring, member_port: MemberPort) -> None:
        self._cluster_state = cluster_state
        self._ring = ring
        self._member_port = member_port
        self._ticket = 0
        self._callbacks: dict[int, ProposalCallback] = {}
        self._extra_callbacks: dict[int, list[ProposalCallback]] = {}
        self._barriers: dict[int, Callable[[port.ReadBarrierResult, Now], list[Effect]]] = {}
        self._applied_waits: list[tuple[int, Callable[[], list[Effect]]]] = []
        self._edits: deque[tuple[Edit, ProposalCallback | None]] = deque()
        self._is_editing = False
        """Whether the first of `_edits` has been proposed, and awaits its result."""

    @property
    def waiting(self) -> int:
        """Return the number of open proposals."""
        return len(self._callbacks)

    def propose(
        self,
        fact: Fact | bytes,
        now: Now,
        then: ProposalCallback | None = None,
        *,
        awaited: bool = True,
    ) -> list[Effect]:
        """Propose *fact*, encoded or not. *then* gets the result; its index is 0 if refused.

        *awaited*: another node waits for the result.
        """
        self._ticket += 1
        if then is not None:
            self._callbacks[self._ticket] = then
        payload = fact if isinstance(fact, bytes) else ledger.encode(fact)
        return self._member_port.step_ring(port.Propose(self._ticket, payload, awaited), now)

    def prove(
        self, node: int, boot: int, fact: Fact, then: ProposalCallback, now: Now
    ) -> list[Effect]:
        """Offer *fact* as proof that *node* is fenced up to *boot*, for the two-node solo rule.

        If the log accepts it, this node continues without its partner.
        """
        self._ticket += 1
        self._callbacks[self._ticket] = then
        return self._member_port.step_ring(
            port.FenceProof(self._ticket, node, boot, ledger.encode(fact)), now
        )

    def force_new(
        self,
        lineage: int,
        facts: tuple[FencedAlone, ...],
        by: str,
        now: Now,
        then: ProposalCallback,
    ) -> list[Effect]:
        """Force a new cluster with only this node, as the administrator *by* has requested.

        The *facts* record the administrator's confirmation that all other nodes are powered off.
        *lineage* distinguishes the new cluster from nodes that still have the old log.
        """
        self._ticket += 1
        self._callbacks[self._ticket] = then
        boots = tuple((fact.target, fact.boot) for fact in facts)
        forced = ledger.ForcedNew(by, lineage, now.wall_s)
        payloads = (*(ledger.encode(fact) for fact in facts), ledger.encode(forced))
        return self._member_port.step_ring(
            port.ForceNew(self._ticket, lineage, boots, payloads), now
        )

    def after_read_barrier(
        self, then: Callable[[port.ReadBarrierResult, Now], list[Effect]], now: Now
    ) -> list[Effect]:
        """Call *then* once all entries committed so far are applied here, or that has failed."""
        self._ticket += 1
        self._barriers[self._ticket] = then
        return self._member_port.step_ring(port.ReadBarrier(self._ticket), now)

    # --- changes of the cluster's membership configuration ---

    def edit(
        self,
        edit: Edit,
        now: Now,
        then: ProposalCallback | None = None,
    ) -> list[Effect]:
        """Propose the configuration that results from *edit*.

        Edits run one after the other, each on the newest configuration. *then* gets the result; its
        index is 0 if the edit was refused or changed nothing.
        """
        self._edits.append((edit, then))
        return self.next_edit(now)

    def next_edit(self, now: Now) -> list[Effect]:
        """Propose the next edit, unless one is in progress."""
        effects: list[Effect] = []
        while self._edits and not self._is_editing:
            edit, then = self._edits[0]
            base = self._ring.log.voters.newest
            try:
                config = edit(base)
            except PcsxError as error:  # an earlier edit made this one invalid
                self._edits.popleft()
                if then is not None:
                    effects += then(port.Proposed(0, 0, str(error)), now)
                continue

            # Only the leader can tell that nothing changes: another node's base may be outdated.
            if config == base and self._cluster_state.leading:
                self._edits.popleft()
                if then is not None:
                    effects += then(port.Proposed(0, 0), now)
                continue

            self._is_editing = True
            self._ticket += 1
            self._callbacks[self._ticket] = self._on_edit_result
            effects += self._member_port.step_ring(
                port.Reconfigure(self._ticket, config, base), now
            )
            if self._edits and self._edits[0][0] is edit:
                break  # it is waiting for the change in progress, or for its own commit
        return effects

    def _on_edit_result(self, answer: port.Proposed, now: Now) -> list[Effect]:
        self._is_editing = False
        if answer.is_outdated:
            return []  # retried once the change in progress is committed
        _, then = self._edits.popleft()
        return [*(then(answer, now) if then is not None else []), *self.next_edit(now)]

    def refuse(self, node: int, boot: int, now: Now) -> list[Effect]:
        """Make all nodes reject packets from the boots of *node* up to *boot*, which have ended."""
        return self.edit(lambda config: config.with_over(node, boot), now)

    def refuse_all(self) -> None:
        """Make all nodes reject packets from every boot that has ended. A new leader calls this."""
        for node, boot in sorted(self._cluster_state.ledger.boots.over.items()):
            self._edits.append((partial(RingConfig.with_over, id=node, boot=boot), None))

    # --- results ----------------------------------------------------------------------------------

    def proposed(self, answer: port.Proposed, now: Now) -> list[Effect]:
        """Pass the result of a proposal to its caller."""
        then = self._callbacks.pop(answer.ticket, None)
        callbacks = [
            *([then] if then is not None else []),
            *self._extra_callbacks.pop(answer.ticket, ()),
        ]
        return [effect for callback in callbacks for effect in callback(answer, now)]

    def watch_last_proposal(self, then: ProposalCallback) -> bool:
        """Also pass the last pending proposal's result to *then*; return whether one exists."""
        if self._callbacks:
            self._extra_callbacks.setdefault(max(self._callbacks), []).append(then)
        return bool(self._callbacks)

    def readable(self, answer: port.ReadBarrierResult, now: Now) -> list[Effect]:
        """Pass the result of a read barrier to its caller."""
        return self._barriers.pop(answer.ticket)(answer, now)

    def after(self, index: int, then: Callable[[], list[Effect]]) -> list[Effect]:
        """Call *then* once the log is applied here up to *index*."""
        if index <= self._cluster_state.ledger.index:
            return then()
        self._applied_waits.append((index, then))
        return []

    def applied(self, index: int) -> list[Effect]:
        """Run the callbacks that wait for the log to be applied up to *index*."""
        ready = [then for awaited_index, then in self._applied_waits if awaited_index <= index]
        if not ready:
            return []
        self._applied_waits = [wait for wait in self._applied_waits if wait[0] > index]
        return [effect for then in ready for effect in then()]

    def release(self) -> list[Effect]:
        """Run all waiting callbacks, because this node is leaving and applies no more entries."""
        waits = self._applied_waits
        self._applied_waits = []
        return [effect for _, then in waits for effect in then()]
