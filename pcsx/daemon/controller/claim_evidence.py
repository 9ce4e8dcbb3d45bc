"""Keeps the DC's copy of the ownership record in step with what the nodes report.

The rules are in `state/ownership.py`. This module gathers the facts for them from the cluster
state, before anything is filtered for the scheduler.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace

from pcsx.cib.nodes.remote import NodeKind, containers_of
from pcsx.cib.resources.exclusive import ExclusiveResources, exclusive_resources
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.node_states import PENDING, SHUTDOWN
from pcsx.daemon.state.ownership import (
    Claim,
    Holder,
    OwnershipRecord,
    Role,
    ends_unpromoted,
    is_released,
    role_of,
    shows_active,
)
from pcsx.daemon.state.records import STARTS, OpRecord, OrderId
from pcsx.daemon.state.remote_registry import REMOTES_FROM
from pcsx.ring.transport.frames import ReachReason


class ClaimEvidence:
    """The claims that are valid now. *is_running* returns whether a run awaits an order."""

    def __init__(self, cluster_state: ClusterState, is_running: Callable[[OrderId], bool]) -> None:
        self._cluster_state = cluster_state
        self._is_running = is_running
        self.record = OwnershipRecord(cluster_state.ledger.claims)
        self.is_changed = False
        """Whether `record` has changed since the log last got its changes."""
        self.transition = 0
        """The number of this DC's newest transition."""
        self._starts: dict[tuple[str, int], OrderId] = {}
        """The last start, promotion or migration that was ordered, by resource and node."""
        self.inherit_starts()
        # The log does not show when a former DC's migration ended.
        for claim in [claim for claim in self.record if claim.is_incoming]:
            self._renew(claim)
        if not any(self.record):  # as after an upgrade; the first refresh must not come earlier
            self.adopt_all()

    @property
    def exclusive(self) -> ExclusiveResources:
        """Return which resources need claims."""
        return exclusive_resources(self._cluster_state.ledger.replica.cib)

    def add(self, claim: Claim) -> None:
        """Add *claim* to the record."""
        self.record.add(claim)
        self.is_changed = True

    def record_start(self, resource: str, node: int, order: OrderId) -> None:
        """Record that *order* is about to make *resource* run, whatever *node*'s history shows."""
        self._starts[resource, node] = order

    def inherit_starts(self) -> None:
        """Record the unanswered starts of earlier views and DCs, and forget the answered ones."""
        self._starts = {key: id for key, id in self._starts.items() if self._is_running(id)}
        for pending in self._cluster_state.open_orders.orders:
            if pending.order.task in STARTS:
                self._starts.setdefault((pending.order.resource, pending.node), pending.order.id)

    def record_probe(self, claim: Claim) -> None:
        """Record that a probe for *claim* has confirmed or corrected its holder's history."""
        # If the claim was renewed meanwhile, the resource may have arrived after the probe.
        if self.record.find(claim) == claim:
            self._starts.pop((claim.resource, claim.node), None)
            self.add(Claim(*claim.key, term=0, transition=-1))  # even a stop without a DC counts
            # A probe that confirms the history leaves no record of its own.
            last = self._last_record(claim.resource, claim.node)
            if claim.promoted and last is not None and ends_unpromoted(last):
                self.record.release(claim)
            self.review(claim.role)

    def record_reconnection(self, node: int) -> None:
        """Record that *node* has just sent its whole history, which therefore does not lag."""
        if self.holder(node).is_reachable:
            for claim in [claim for claim in self.record if claim.node == node]:
                self.record_probe(claim)

    # --- new claims -------------------------------------------------------------------------------

    def adopt(self, resource: str, node: int) -> None:
        """Claim *resource* for *node* if it is running there, whoever has started it."""
        last = self._last_record(resource, node)
        if last is None:
            return
        for promoted in (False, True):
            if not shows_active(last, promoted=promoted):
                continue
            claim = Claim(resource, promoted, node, last.term, last.transition)
            if self.record.covers(claim) or self.is_migrating(claim):
                continue
            # The history of an unreachable guest may be from before its machine was restarted.
            is_current = self.holder(node).is_reachable
            if is_current and self._is_needed(claim):
                self.add(claim)

    def _is_needed(self, claim: Claim) -> bool:
        if self.exclusive.must_run_once(claim.resource, promoted=claim.promoted):
            return True
        # Without a claim, a machine would count as stopped as soon as its history is deleted.
        return bool(self._guests_in(claim.resource))

    def adopt_all(self) -> None:
        """Claim all that is running without a claim, as after an upgrade."""
        for id, node in self._cluster_state.node_table.nodes.items():
            for resource in node.history.resources:
                self.adopt(resource, id)

    # --- releases ---------------------------------------------------------------------------------

    def review_all(self) -> None:
        """Release all claims that evidence has ended."""
        for role in dict.fromkeys(claim.role for claim in self.record):
            self.review(role)

    def review_resource(self, resource: str) -> None:
        """Release the claims to *resource* and to its promoted role that evidence has ended."""
        for promoted in (False, True):
            self.review(role_of(resource, promoted=promoted))

    def review(self, role: Role) -> None:
        """Release the claims to *role* that evidence has ended."""
        for claim in self.record.claims_to(role):
            if self.is_migrating(claim):
                self._renew(claim)
        ended = [claim for claim in self.record.claims_to(role) if self._has_ended(claim)]
        self.release(ended)

    def release(self, claims: Sequence[Claim]) -> None:
        """Release *claims*, and those inside the machines among them."""
        for claim in claims:
            self.record.release(claim)
            self.is_changed = True

        # Review the claims inside a released machine now. Once it starts again, nothing shows any
        # more that its services have ended.
        for machine in dict.fromkeys(claim.role[0] for claim in claims):
            for inner in self._claims_inside(machine):
                self.review(inner.role)

    def is_contradicted(self, claim: Claim) -> bool:
        """Return whether the holder of *claim* reports that the resource is running or starting."""
        if not self.holder(claim.node).is_reachable:
            return False
        if self._is_starting(claim):
            return True
        last = self._last_record(claim.resource, claim.node)
        return last is not None and shows_active(last, promoted=claim.promoted)

    def claims_of_removed_nodes(self) -> list[Claim]:
        """Return the claims to configured resources that only an administrator can release."""
        knows = self._cluster_state.knows
        removed = {id for id in {claim.node for claim in self.record} if not knows(id)}
        return [
            claim
            for claim in self.record
            if claim.node in removed
            and self.exclusive.is_configured(claim.resource)
            and not self._has_ended(claim)
        ]

    def machine_claims(self, guest: int) -> list[Claim]:
        """Return the claims to the machine of the node *guest*; none if it is not a guest node."""
        roles = (role_of(machine, promoted=False) for machine in self._machines_of(guest))
        return [claim for role in roles for claim in self.record.claims_to(role)]

    def _claims_inside(self, machine: str) -> list[Claim]:
        """Return the claims of the guest or bundle node that the resource *machine* runs."""
        guests = self._guests_in(machine)
        return [claim for claim in self.record if claim.node in guests] if guests else []

    def _renew(self, claim: Claim) -> None:
        """Disregard all probes and stops so far, because the resource may arrive after them."""
        state = self._cluster_state
        newest = max(self.transition, state.last_transition)
        self.record.add(replace(claim, term=state.order_term, transition=newest + 1))

    def _has_ended(self, claim: Claim, guests: tuple[int, ...] = ()) -> bool:
        """Return whether evidence has ended *claim*. For *guests*, see `_is_down`."""
        holder = self.holder(claim.node, guests)
        last = self._last_record(claim.resource, claim.node)
        if self.exclusive.is_configured(claim.resource):
            if not self._is_needed(claim):
                return True
        elif holder.is_reachable and last is None:
            # It was deleted and then cleaned up, which releases a service on purpose. A machine
            # keeps its claim, or the services that are still running in it would lose theirs.
            return not self._claims_inside(claim.resource)

        if self._has_rejoined(claim):
            return True
        if self._is_starting(claim):
            last = None  # the history does not show the start yet, so it proves nothing
        has_moved = any(
            (other.term, other.transition) > (claim.term, claim.transition)
            for other in self.record.conflicts([claim])
        )
        return is_released(claim, holder, last, has_moved=has_moved)

    def _has_rejoined(self, claim: Claim) -> bool:
        """Return whether the removed holder of *claim* has a new id, under which it was found."""
        state = self._cluster_state
        if state.knows(claim.node):
            return False
        new_id = state.id_of(state.former_name(claim.node))
        return self.record.find(replace(claim, node=new_id)) is not None

    def is_migrating(self, claim: Claim) -> bool:
        """Return whether another holder may still be sending the resource to that of *claim*."""
        stored = self.record.find(claim)
        if stored is None or not stored.is_incoming:
            return False
        for source in self.record.conflicts([claim]):
            last = self._last_record(source.resource, source.node)
            is_sending = last is not None and (last.task, last.status) == ("migrate_to", PENDING)
            if is_sending or self._is_starting(source) or not self.holder(source.node).is_reachable:
                return True
        return False

    def _is_starting(self, claim: Claim) -> bool:
        order = self._starts.get((claim.resource, claim.node))
        if order is None:
            return False
        return self._is_running(order) or self._cluster_state.open_orders.has(claim.node, order)

    def _last_record(self, resource: str, node: int) -> OpRecord | None:
        """Return the last one-off operation, unless a monitor has found *resource* active since."""
        node_state = self._cluster_state.node_table.nodes.get(node)
        if node_state is None:
            return None
        newest = node_state.history.newest(resource)
        if newest is None or not newest.interval_ms:
            return newest
        is_promoted = shows_active(newest, promoted=True)
        is_as_expected = newest.rc == newest.target_rc and shows_active(newest, promoted=False)
        return newest if is_promoted or is_as_expected else node_state.history.last_action(resource)

    # --- holders ----------------------------------------------------------------------------------

    def holder(self, id: int, guests: tuple[int, ...] = ()) -> Holder:
        """Return what is known about the node *id*, which hosts the nested *guests*."""
        state = self._cluster_state
        if self._is_down(id, guests):
            return Holder.DOWN
        node = state.node_table.nodes.get(id)
        if node is None:
            return Holder.UNREACHABLE
        if node.present and id in state.members:
            return Holder.MEMBER
        if node.present and not state.is_ghost(state.attended.get(id, 0)):
            return Holder.CONNECTED
        is_drained = SHUTDOWN in node.attributes and node.boot.counter == state.newest_boot(id)
        return Holder.DRAINED if is_drained else Holder.UNREACHABLE

    def has_machine_stopped(self, id: int) -> bool:
        """Return whether *id* is a guest or bundle node whose machine has provably stopped."""
        # A machine that needs no claim also counts as down while a refresh has erased its history.
        names = self._machines_of(id)
        is_tracked = any(self.exclusive.must_run_once(name, promoted=False) for name in names)
        return is_tracked and self._is_down(id, ())

    def _is_down(self, id: int, guests: tuple[int, ...]) -> bool:
        """Return whether the node *id* is known to be down.

        A guest is down if its machine runs nowhere, which depends on whether the hosts are down.
        *guests* are the nodes that this recursion is already examining.
        """
        state = self._cluster_state
        boots = state.ledger.boots

        # A removal is no evidence. But a remote node is removed only without claims, or on an
        # administrator's word that it is off. A boot that was never admitted has started nothing.
        if not state.knows(id):
            return id >= REMOTES_FROM or boots.is_over(id, boots.newest(id))
        if boots.is_over(id, state.newest_boot(id)):
            return True

        if machines := self._machines_of(id):
            is_own_host = id in guests  # a probe in the guest has reported its machine as running
            return is_own_host or not any(self._may_run(name, (*guests, id)) for name in machines)
        node = state.node_table.nodes.get(id)
        if self._is_deleted_remote(id) and node is not None and not state.fencing:
            # Its connection reports the silence only after the takeover wait.
            return node.why is ReachReason.SILENCE
        is_unseen = node is None or not node.boot.counter
        return is_unseen and id not in state.members and not state.options.startup_fencing

    def _is_deleted_remote(self, id: int) -> bool:
        """Return whether *id* is a remote or guest node that the cluster will not reconnect."""
        state = self._cluster_state
        return id in state.ledger.remotes.by_id and state.name_of(id) not in state.implied

    def _may_run(self, machine: str, guests: tuple[int, ...]) -> bool:
        """Return whether the virtual machine or container *machine* may be running anywhere."""
        claims = self.record.claims_to(role_of(machine, promoted=False))
        if not all(self._has_ended(claim, guests) for claim in claims):
            return True

        state = self._cluster_state
        return any(  # it has no claim yet
            node.history.may_run(machine) and state.knows(id) and not self._is_down(id, guests)
            for id, node in state.node_table.nodes.items()
        )

    def _guests_in(self, machine: str) -> list[int]:
        remotes = self._cluster_state.ledger.remotes.by_id
        return [id for id in remotes if machine in self._machines_of(id)]

    def _machines_of(self, id: int) -> tuple[str, ...]:
        """Return the ids that the machine of a guest or bundle node may have; none for others."""
        remotes = self._cluster_state.ledger.remotes
        remote = remotes.by_id.get(id)
        if remote is None:
            return ()
        if not remote.key:
            return containers_of(remote.name)
        if (node := self._cluster_state.implied.get(remote.name)) is not None:
            return (node.resource,) if node.kind is NodeKind.GUEST else ()
        return (remotes.machines[remote.name],) if remote.name in remotes.machines else ()
