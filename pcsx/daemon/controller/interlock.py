"""Checks each start, promotion and migration against the ownership record before it is ordered.

An action is *held back* while another node has a claim to its resource (`state/ownership.py`), and
that node is probed. Otherwise it waits until its own claim is committed. The claims of a whole
transition are *reserved* in one log entry when it begins, so that the commit overlaps with its
stops and fencing. Releases are committed later, because no action waits for them.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from enum import Enum, auto
from typing import Final

from pcsx.daemon.controller.claim_evidence import ClaimEvidence
from pcsx.daemon.controller.held_actions import HeldActions
from pcsx.daemon.controller.orders import target_of
from pcsx.daemon.ports.controller import (
    ActionAnswered,
    CaseClosed,
    ClaimsCommitted,
    CommitFact,
    ControllerEffect,
    ControllerEvent,
    MembershipChanged,
    OperationReported,
    ReplanNeeded,
)
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ownership import Claim, ClaimKey, OwnershipRecord, role_of
from pcsx.daemon.state.records import OrderId
from pcsx.pe.transition import ActionKind, GraphAction
from pcsx.values import Now, earlier

COMMIT_WAIT_MS: Final = 2000
"""How long actions wait for a commit. Without a limit, hung disks would prevent recovery."""
RETRY_MS: Final = 10_000
"""After this time, an entry that was not committed is proposed again."""
REVIEW_MS: Final = 1000
"""The delay of a review of all claims, which keeps that work out of a failover."""


class Clearance(Enum):
    """Whether an action may be ordered."""

    GRANTED = auto()
    AWAITS_COMMIT = auto()
    HELD = auto()


class Interlock:
    """The check for one DC with quorum. *is_running* returns whether a run awaits an order."""

    def __init__(
        self, cluster_state: ClusterState, is_running: Callable[[OrderId], bool], now: Now
    ) -> None:
        self._cluster_state = cluster_state
        self._evidence = ClaimEvidence(cluster_state, is_running)
        self.held = HeldActions(cluster_state, self._evidence)
        self._reserved: dict[int, dict[int, tuple[Claim, ...]]] = {}
        """The claims of the actions that have not been ordered yet, by transition and action."""
        self._is_commit_needed = False
        """Whether an action needs a claim that the log does not have."""
        self._in_flight: set[ClaimKey] = set()
        """The claims that the uncommitted entry changes. There is one such entry at a time."""
        self._retry_ms: int | None = None
        self.wait_until_ms: int | None = None
        """Until when actions wait for the uncommitted entry; None if there is none."""
        self._review_ms: int | None = now.ms + REVIEW_MS
        self._adopted_for: object = None
        """The configuration for which all histories were searched; None after a new status."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when `advance` is due without an event."""
        if self._is_commit_needed and self._retry_ms is None:
            return 0
        return earlier(earlier(self._review_ms, self._retry_ms), self.held.deadline_ms)

    def resources_on(self, node: int) -> list[str]:
        """Return the resources that may be running on *node*, sorted."""
        return sorted({claim.resource for claim in self.claims() if claim.node == node})

    def claims(self) -> list[Claim]:
        """Return the claims that no evidence has ended."""
        self._evidence.review_all()
        return list(self._evidence.record)

    def is_contradicted(self, claim: Claim) -> bool:
        """Return whether the holder of *claim* reports that the resource is running or starting."""
        return self._evidence.is_contradicted(claim)

    def release(self, claims: Sequence[Claim]) -> None:
        """Release *claims* on an administrator's word."""
        self._evidence.release(claims)
        self._is_commit_needed = True

    def has_machine_stopped(self, node: int) -> bool:
        """Return whether *node* is a guest or bundle node whose machine has provably stopped."""
        return self._evidence.has_machine_stopped(node)

    def observe(self, event: ControllerEvent, now: Now) -> None:
        """Take the evidence from *event*, before any action follows from it."""
        evidence = self._evidence
        match event:
            case OperationReported(node, record):
                evidence.adopt(record.resource, node)
                evidence.review_resource(record.resource)
                self.held.record_answer((record.term, record.transition, record.action))
            case ActionAnswered(_, term, transition, action, failure):
                self.held.record_answer((term, transition, action), is_declined=bool(failure))
            case ClaimsCommitted():
                self._in_flight = set()
                self._retry_ms = None
                self.wait_until_ms = None
                evidence.is_changed = True  # the entry may be outdated by now
            case MembershipChanged():
                evidence.inherit_starts()
                self.held.forget_probes()
                self._adopted_for = None
                self._schedule_review(now)
            case ReplanNeeded() | CaseClosed():
                self._schedule_review(now)

    def _schedule_review(self, now: Now) -> None:
        self._review_ms = earlier(self._review_ms, now.ms + REVIEW_MS)

    # --- actions ----------------------------------------------------------------------------------

    def begin(self, transition: int, actions: Iterable[GraphAction]) -> None:
        """Reserve the claims for the *actions* of a new *transition*."""
        self._evidence.transition = transition
        self.held.clear()
        for action in actions:
            claims = self._claims_for(action, transition)
            # The next DC could not disprove a claim on a node that never came up.
            if claims and self._evidence.holder(claims[-1].node).is_reachable:
                self._reserve(transition, action, claims)

    def end(self, transition: int) -> None:
        """Give up the claims of the actions that *transition* has not ordered."""
        if self._reserved.pop(transition, None):
            self._evidence.is_changed = True

    def check(self, action: GraphAction, transition: int, now: Now) -> Clearance:
        """Return whether *action* may be ordered now. If so, its claims take effect."""
        evidence = self._evidence
        claims = self._claims_for(action, transition)
        if action.task == "start" and action.resource:
            # The start's record replaces the stop or probe that shows the end of a promotion.
            evidence.review(role_of(action.resource, promoted=True))
        elif action.task in ("delete", "lrm_delete") and action.resource:
            evidence.review_resource(action.resource)  # while its history still exists
        if not claims:
            return Clearance.GRANTED

        own = claims[0]
        for node in self._cluster_state.node_table.nodes:
            evidence.adopt(own.resource, node)
        evidence.review(own.role)
        self._reserved.get(transition, {}).pop(action.id, None)

        if evidence.record.conflicts(claims):
            self.held.add(action, claims)
            evidence.is_changed = True
            return Clearance.HELD

        is_overdue = self.wait_until_ms is not None and self.wait_until_ms <= now.ms
        if not is_overdue and not all(map(self._is_committed, claims)):
            self._reserve(transition, action, claims)
            return Clearance.AWAITS_COMMIT

        for claim in claims:
            evidence.add(claim)
        order = (self._cluster_state.order_term, transition, action.id)
        evidence.record_start(own.resource, own.node, order)
        return Clearance.GRANTED

    def _claims_for(self, action: GraphAction, transition: int) -> tuple[Claim, ...]:
        """Return the claims that *action* needs: for its node, and for a migration's target."""
        if action.task not in ("start", "promote", "migrate_to"):
            return ()
        state = self._cluster_state
        resource = action.resource or ""
        promoted = action.task == "promote"
        is_exclusive = self._evidence.exclusive.must_run_once(resource, promoted=promoted)
        if action.kind is not ActionKind.RSC or not is_exclusive:
            return ()
        # The probes and stops of the same transition precede the action, so they are no evidence.
        own = Claim(resource, promoted, target_of(action, state), state.order_term, transition + 1)
        if action.task != "migrate_to":
            return (own,)
        target = state.id_of(action.meta_value("migrate_target"))
        # The source is stopped after the migration, in the same transition.
        return replace(own, transition=transition), replace(own, node=target, is_incoming=True)

    def _reserve(self, transition: int, action: GraphAction, claims: tuple[Claim, ...]) -> None:
        self._reserved.setdefault(transition, {})[action.id] = claims
        self._is_commit_needed |= not all(map(self._is_committed, claims))

    def _is_committed(self, claim: Claim) -> bool:
        # The entry in flight may release a claim that the log still has.
        return claim.key not in self._in_flight and self._cluster_state.ledger.claims.covers(claim)

    # --- the log ----------------------------------------------------------------------------------

    def advance(self, now: Now, *, is_idle: bool) -> list[ControllerEffect]:
        """Return the probes and the log entry that are due. *is_idle*: no work is under way."""
        evidence = self._evidence
        is_review_due = self._review_ms is not None and self._review_ms <= now.ms
        if is_review_due:
            self._review()
        effects = self.held.advance(now)
        if self._retry_ms is not None and self._retry_ms <= now.ms:
            self._retry_ms = None
            self._is_commit_needed = True
        if self._retry_ms is not None:
            return effects
        if self._is_commit_needed or (evidence.is_changed and (is_idle or is_review_due)):
            effects += self._propose(now)
        elif evidence.is_changed:
            self._schedule_review(now)
        return effects

    def _review(self) -> None:
        evidence = self._evidence
        self._review_ms = None
        if self._adopted_for is not evidence.exclusive:
            self._adopted_for = evidence.exclusive
            evidence.adopt_all()
        evidence.inherit_starts()
        evidence.review_all()

    def _propose(self, now: Now) -> list[CommitFact]:
        self._is_commit_needed = self._evidence.is_changed = False
        wanted = OwnershipRecord(self._evidence.record)
        for actions in self._reserved.values():
            for claims in actions.values():
                for claim in claims:
                    wanted.add(claim)
        change = self._cluster_state.ledger.claims.changes_to(wanted)
        if change is None:
            self._in_flight = set()
            self.wait_until_ms = None
            return []
        self._in_flight |= {claim.key for claim in (*change.added, *change.released)}
        self._retry_ms = now.ms + RETRY_MS
        self.wait_until_ms = earlier(self.wait_until_ms, now.ms + COMMIT_WAIT_MS)
        return [CommitFact(change)]
