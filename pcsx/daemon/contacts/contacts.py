"""The TCP connections that a member opens in addition to the regular UDP traffic (the *ring*).

A node that receives no heartbeats may have missed a change of the cluster key, the addresses or the
configuration, or it may be a clone of the real node. `Contacts` queries the other nodes over TCP to
find out. It also announces this node to absent ones, fetches large snapshots, maintains the
connection to the witness, and enrolls a new witness. A *boot* is one incarnation of a node.

A machine that lacks its node's address has either moved or is a clone. `_test_addresses` finds the
missing addresses, and `OriginalSearch` connects to them. If the real node (the *original*) answers,
this machine stays out of the cluster. Otherwise `KeyRecovery` asks the other nodes to accept its
new address (`handle_move_request`). They use it at once, and `_poll_addresses` proposes it to the
log when there is quorum.
"""

from collections.abc import Callable, Sequence
from typing import Any, Final

from pcsx.daemon import events
from pcsx.daemon.contacts.move_check import explain_move_refusal
from pcsx.daemon.effects import AskWitnessAboutLease, Effect
from pcsx.daemon.joining.announcements import Announcer
from pcsx.daemon.joining.key_recovery import (
    KeyRecovery,
    MembershipEnded,
    MoveNotAccepted,
    NewKeys,
    PeerConfig,
    ReportedAddresses,
)
from pcsx.daemon.joining.moved_addresses import (
    PROPOSE_MS,
    Addresses,
    has_socket_errors,
    parse_probe_output,
    probe_command,
)
from pcsx.daemon.joining.original import OriginalSearch, SearchEnded
from pcsx.daemon.joining.snapshot_transfer import FetchResult, SnapshotFetcher
from pcsx.daemon.joining.unknown_callers import UnknownCallers
from pcsx.daemon.life_cycle import LifeCycle
from pcsx.daemon.member.member import Member
from pcsx.daemon.ports.dialogue import StreamEvent
from pcsx.daemon.ports.member import ReplyCallback
from pcsx.daemon.ports.part import WitnessGrantAge, WitnessGranted
from pcsx.daemon.witness.line import (
    Enrolled,
    Enrolment,
    EnrolmentRefused,
    LineEffect,
    WitnessLine,
    WitnessMessage,
    WitnessReachability,
)
from pcsx.errors import Failed
from pcsx.protocol import LinkChange, Request
from pcsx.ring.admission_proofs import chain_for
from pcsx.ring.config import WITNESS, Address, RingConfig, RingNode
from pcsx.ring.config_changes import with_addresses
from pcsx.ring.exposed_keys import unexposed
from pcsx.ring.port import (
    DoubtIdentity,
    FetchSnapshot,
    MarkDiverged,
    Note,
    Priority,
    SendFrame,
    ToWitness,
)
from pcsx.ring.transport.first_trust import Token
from pcsx.ring.transport.frames import AskStats, Boot, Reach
from pcsx.values import Now, earlier

ALIVE: Final = (Reach.UP, Reach.SUSPECT)
MOVING_MS: Final = 60_000
"""How long a node that requested a new address counts as present, in ms."""
RETEST_MS: Final = 30_000
"""Interval in ms at which the node of a single-node cluster tests its addresses."""

type AskNode = Callable[[Request, ReplyCallback, Now], list[Effect]]
"""Serves a request on behalf of this node itself."""


class Contacts:
    """Opens a member's TCP connections: for key recovery, snapshots and the witness."""

    def __init__(self, life_cycle: LifeCycle, ask: AskNode) -> None:
        self._life_cycle = life_cycle
        self._serve_request = ask

        # `numbers(callback)` yields ids for new streams, and routes their events to the callback.
        numbers = life_cycle.owners.numbers
        self._recovery = KeyRecovery(life_cycle.own, numbers(self._on_recovery_event))
        self._fetcher = SnapshotFetcher(
            life_cycle.own,
            numbers(lambda event, now: self._apply_fetch_results(self._fetcher.step(event), now)),
        )
        self.line = WitnessLine(
            life_cycle.own,
            numbers(
                lambda event, now: self._apply_witness_results(self.line.step(event, now), now)
            ),
        )
        self._unknown_callers = UnknownCallers(life_cycle.own, numbers(self._on_unknown_node_event))
        self._original_search = OriginalSearch(
            life_cycle.own,
            numbers(
                lambda event, now: self._apply_search_results(
                    self._original_search.step(event), now
                )
            ),
        )
        self._announcer: Announcer = Announcer(
            life_cycle.own, numbers(lambda event, _now: self._announcer.step(event))
        )

        self._retest_ms = 0
        """When a single node tests its addresses again."""
        self._checked_boot: Boot | None = None
        """The last boot for which the clone check was started."""
        self._moving: dict[int, tuple[int, str]] = {}
        """For each node that requested a new address, the time and the reason for any refusal."""
        self._enrolment: Enrolment | None = None
        self._on_enrolled: Callable[[Enrolled | EnrolmentRefused, Now], list[Effect]] | None = None
        self._address_poll_ms = 0
        """When to check again whether nodes, this one included, have other addresses."""
        self._is_leaving = False
        """Whether the member is leaving the ring, so that nothing is due any more."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when `poll` is due."""
        if self._is_leaving:
            return None
        due_ms = earlier(self._recovery.deadline_ms, self.line.deadline_ms)
        due_ms = earlier(due_ms, earlier(self._fetcher.deadline_ms, self._announcer.deadline_ms))
        due_ms = earlier(
            due_ms, earlier(self._unknown_callers.deadline_ms, self._original_search.deadline_ms)
        )
        return earlier(due_ms, self._enrolment.until_ms if self._enrolment is not None else None)

    def poll(self, member: Member | None, now: Now) -> list[Effect]:
        """Run the work that is due. If *member* is leaving, disconnect from the witness."""
        self._is_leaving = (
            member is None or member.shutdown.leaving or bool(member.shutdown.verdict)
        )
        if member is None or self._is_leaving:
            return [*self.line.drop(), *self._announcer.stop()]

        cluster_state = member.cluster_state
        config = member.cluster_state.config
        effects = self._check_new_boot(member, now)
        if self._enrolment is not None and now.ms >= self._enrolment.until_ms:
            effects += self._apply_enrolment_results(self._enrolment.on_timeout(), now)

        is_alive = [peer.reach in ALIVE for peer in cluster_state.reach.values()]
        # Isolated: no peer is alive, or some are missing and the rest do not make a quorum.
        is_isolated = not any(is_alive) or not (cluster_state.quorum.quorate or all(is_alive))
        self._recovery.coming = member.keys.rekeying.coming  # this node's next private key, if any
        effects += self._apply_search_results(self._original_search.poll(now), now)
        effects += self._poll_addresses(member, is_isolated=is_isolated, now=now)

        # Without quorum, the others may have formed a membership without this node because its key
        # is old. With quorum, it may have joined through a member that still accepted the old key.
        is_cut_off = is_isolated or not cluster_state.quorum.quorate or member.keys.is_outdated
        recovery_config = (
            self._life_cycle.with_announced_peers(_addressed_config(member))
            if is_cut_off
            else config
        )
        self._recovery.has_quorum = cluster_state.quorum.quorate
        effects += self._recovery.poll(recovery_config, member.me, is_isolated=is_cut_off, now=now)

        if len(cluster_state.members) < len(config.nodes):
            effects += self._announcer.poll(lambda: _plan_announcements(member), now)
        else:
            effects += self._announcer.stop()
        effects += self._unknown_callers.poll(member.ring.unknown_callers, config, now)
        effects += self._apply_fetch_results(self._fetcher.poll(now), now)

        # An uncommitted entry may name a witness, and need that witness's vote to commit.
        voters = member.ring.log.voters
        witness_config = voters.newest if voters.newest.witness is not None else voters.config
        committed = (member.config_index, config)
        self.line.renews_lease = member.lease_keeper.lease.is_limited
        return effects + self._apply_witness_results(
            self.line.poll(witness_config, committed, member.boot.counter, now), now
        )

    # --- keys, configuration and addresses --------------------------------------------------------

    def _on_recovery_event(self, event: StreamEvent, now: Now) -> list[Effect]:
        """Apply the answers of other nodes to a key recovery."""
        member = self._life_cycle.member
        effects: list[Effect] = []
        if member is None:
            return effects

        for outcome in self._recovery.step(event):
            match outcome:
                case NewKeys(keys, sure):  # not *sure* if the node that sent them has no quorum
                    effects += member.keys.use_recovered_keys(keys, now, sure=sure)
                case MembershipEnded() if (
                    self._recovery.lineage != member.cluster_state.config.lineage
                ):
                    pass  # the request was sent before this node forced a new cluster
                case MembershipEnded(verdict, reason):
                    effects += member.shutdown.on_rejected(verdict, reason, now)
                case ReportedAddresses():
                    effects += self.move(member, outcome.newer_than(member.config_index))
                case MoveNotAccepted(reason) if reason != member.cluster_state.left_out:
                    # `left_out` says why the others exclude this node. Only a new reason is logged.
                    member.state_writer.set_left_out(reason)
                    text = f"the other nodes are not using this node's new address yet: {reason}"
                    effects.append(Note("node", text, Priority.WARNING))
                case MoveNotAccepted():
                    pass
                case PeerConfig(index, config):
                    effects += member.use_missed_config(index, config, now)
                case _:
                    effects.append(outcome)
        return effects

    def _on_unknown_node_event(self, event: StreamEvent, now: Now) -> list[Effect]:
        """Apply the configuration of a node that is unknown here."""
        member = self._life_cycle.member
        effects = list[Effect]()
        if member is None:
            return effects

        keys = unexposed(member.ring.log.voters.newest, member.keys.rotation.keys)
        for result in self._unknown_callers.step(event, keys):
            if isinstance(result, PeerConfig):
                note = "an unknown node has a newer version of this cluster's configuration"
                effects += [
                    Note("node", note),
                    *member.use_missed_config(result.index, result.config, now),
                ]
            else:
                effects.append(result)
        return effects

    def hurry_recovery(self) -> list[Effect]:
        """Query the other nodes at once if this one is isolated: a peer has announced itself."""
        return self._recovery.hurry()

    def move(
        self, member: Member, addresses: Addresses, *, replace_all: bool = False
    ) -> list[Effect]:
        """Make the heartbeat process use the new *addresses* before they are committed."""
        frame = member.ring.use_addresses(addresses, replace_all=replace_all)
        return [Note("node", "the addresses of some nodes have changed"), frame] if frame else []

    def readdress(self, member: Member, addresses: Addresses, now: Now) -> list[Effect]:
        """Use the *addresses* that an administrator gave for all nodes, and tell the others."""
        self._announcer.hurry(now)
        return [*self.move(member, addresses, replace_all=True), *self._recovery.hurry()]

    def handle_move_request(
        self, member: Member, new: Addresses, nonce: object, now: Now, *, has_quorum: bool
    ) -> tuple[list[Effect], str]:
        """Start using the *new* addresses of a node, as its boot with *nonce* has asked.

        *has_quorum* is whether that boot has quorum. Return the effects, and the reason for a
        refusal or else an empty string.
        """
        ((id, addresses),) = new.items()
        if member.ring.new_addresses.get(id) == addresses:
            return [], ""

        state = member.cluster_state
        name = member.cluster_state.name_of(id)
        moving = [
            node_id
            for node_id, (asked_ms, _) in self._moving.items()
            if now.ms < asked_ms + MOVING_MS
        ]
        reason = explain_move_refusal(
            state,
            member.ring.log,
            id,
            nonce=nonce,
            has_quorum=has_quorum,
            can_fence=state.fencing and bool(member.fences.fencer.known.devices_on_any_node(name)),
            moving={id, *moving},
        )

        _, last_reason = self._moving.get(id, (0, ""))
        is_new_reason = reason != last_reason
        self._moving[id] = now.ms, reason
        if not reason:
            return self.move(member, new), ""

        hosts = " and ".join(address.host for address in addresses)
        text = f"a machine at {hosts} claims to be {name}, and might be a clone: {reason}"
        notes: list[Effect] = [Note("node", text, Priority.WARNING)] if is_new_reason else []
        return notes, reason

    def _poll_addresses(self, member: Member, *, is_isolated: bool, now: Now) -> list[Effect]:
        """If isolated, look for lost addresses; with quorum, propose those of nodes that moved."""
        if not is_isolated:
            self._recovery.set_lost_links(links=(), nonce=0)  # stop asking for a new address
        if member.cluster_state.missing_addresses:
            self._forget_replaced_addresses(member, is_isolated=is_isolated)

        if now.ms < self._address_poll_ms:
            return []
        if is_isolated:
            self._address_poll_ms = now.ms + PROPOSE_MS
            member.stats_waits.append(
                lambda stats, _last: self._test_addresses_if_needed(member, stats)
            )
            return [SendFrame(AskStats())]

        if not member.ring.new_addresses or not member.cluster_state.quorum.quorate:
            return []

        self._address_poll_ms = now.ms + PROPOSE_MS
        effects: list[Effect] = []
        moves: dict[int, list[tuple[str, str]]] = {}
        for id, addresses in member.ring.new_addresses.items():
            node = member.ring.log.voters.newest.node(id)
            for link, (old, new) in enumerate(zip(node.addresses, addresses, strict=True)):
                if old == new:
                    continue
                host = f"[{new.host}]" if ":" in new.host else new.host
                moves.setdefault(link, []).append((str(node.name), f"{host}:{new.port}"))
                text = f"{node.name} has moved from {old.host} to {new.host}"
                effects.append(Note("node", text, Priority.NOTICE))

        # One change for each link, because nodes may have swapped addresses.
        for link, node_addresses in moves.items():
            change = LinkChange("update", link, tuple(node_addresses))
            effects += self._serve_request(change, lambda _reply, _last: [], now)
        return effects

    def _check_new_boot(self, member: Member, now: Now) -> list[Effect]:
        """Keep a new boot from becoming leader until it is known not to be a clone.

        This applies only if the node can have quorum without any peer, so that no peer would
        notice.
        """
        is_new = self._checked_boot != member.boot
        self._checked_boot = member.boot

        # The first boot is no clone: a copy of its disk would start with a higher counter.
        if not is_new or member.boot.counter <= 1:
            return []
        if not member.ring.log.voters.have_quorum({member.me, WITNESS}):
            return []
        return member.step_ring(DoubtIdentity(True), now) + self._test_addresses(member)

    def _test_addresses_if_needed(self, member: Member, stats: Any) -> list[Effect]:
        """Test which of its addresses this machine still has, if there is reason for doubt."""
        # IPv6 can send from an address that the machine lacks, so no send error is reported.
        is_unsure = not member.cluster_state.quorum.quorate and any(
            ":" in address.host for address in _own_addresses(member)
        )

        is_failing = isinstance(stats, dict) and has_socket_errors(stats["stats"])

        # A single node sends nothing, so no send fails when it loses its address.
        is_single = len(member.cluster_state.config.nodes) == 1
        is_due = is_single and self._life_cycle.now.ms >= self._retest_ms

        is_needed = is_unsure or is_failing or is_due or member.cluster_state.missing_addresses
        return self._test_addresses(member) if is_needed else []

    def find_missing(
        self, own: Sequence[Address], then: Callable[[dict[int, Address], Now], list[Effect]]
    ) -> list[Effect]:
        """Call *then* with those of the addresses *own* that this machine lacks, by link."""

        def on_probe_exit(event: events.ChildExited) -> list[Effect]:
            lost, _ = parse_probe_output(event.exit)
            missing = {link: address for link, address in enumerate(own) if address.host in lost}
            return then(missing, self._life_cycle.now)

        probe = probe_command(self._life_cycle.host.python, (address.host for address in own))
        return self._life_cycle.run_query(probe, on_probe_exit)

    def _forget_replaced_addresses(self, member: Member, *, is_isolated: bool) -> None:
        """Stop reporting missing addresses that were replaced, or once the ring works again."""
        own = _own_addresses(member) if is_isolated else ()
        missing = member.cluster_state.missing_addresses
        missing = {link: address for link, address in missing.items() if address in own}
        member.state_writer.set_missing_addresses(missing)
        if not missing:
            self._recovery.set_lost_links(links=(), nonce=0)

    def _test_addresses(self, member: Member) -> list[Effect]:
        """Find the addresses that this machine lacks, and look for an original node there."""
        self._retest_ms = self._life_cycle.now.ms + RETEST_MS

        def then(missing: dict[int, Address], now: Now) -> list[Effect]:
            if member.gone:
                return []

            state = member.cluster_state
            cluster = member.cluster_state.config.cluster
            notes: list[Effect] = [
                Note(
                    "node",
                    f"this node's address {lost.host} is not assigned to any local interface",
                    Priority.ERROR,
                )
                for lost in missing.values()
                if lost not in state.missing_addresses.values()
            ]

            member.state_writer.set_missing_addresses(missing)
            # With no address missing there is nowhere to search, so no original was found.
            if not missing:
                return self._apply_search_results([SearchEnded(host="")], now)
            return notes + self._original_search.begin(
                [*missing.values()], cluster, member.boot.nonce, now
            )

        return self.find_missing(_own_addresses(member), then)

    def _apply_search_results(self, results: list[Effect | SearchEnded], now: Now) -> list[Effect]:
        """Stay out if the original node has replied; otherwise request the new address."""
        member = self._life_cycle.member
        effects = list[Effect]()
        for result in results:
            if not isinstance(result, SearchEnded):
                effects.append(result)
            elif member is not None and result.host:
                reason = (
                    f"another machine, at {result.host}, is already running as node "
                    f"{member.cluster_state.name}"
                )
                effects += member.step_ring(MarkDiverged(), now)  # it must not lead while it stops
                effects += member.shutdown.on_rejected("COPY", reason, now)
            elif member is not None:
                missing = member.cluster_state.missing_addresses
                self._recovery.set_lost_links(tuple(missing), member.boot.nonce)
                effects += member.step_ring(DoubtIdentity(False), now)
        return effects

    # --- snapshots --------------------------------------------------------------------------------

    def fetch(self, order: FetchSnapshot, now: Now) -> list[Effect]:
        """Fetch a snapshot from the leader."""
        member = self._life_cycle.member
        if member is None:
            return []
        return self._apply_fetch_results(
            self._fetcher.begin(order, member.cluster_state.config, now), now
        )

    def _apply_fetch_results(self, results: list[Effect | FetchResult], now: Now) -> list[Effect]:
        """Give fetched snapshots to the log."""
        effects: list[Effect] = []
        member = self._life_cycle.member
        for result in results:
            if not isinstance(result, FetchResult):
                effects.append(result)
                continue

            index = result.order.index
            size = len(result.snapshot.state) if result.snapshot else 0
            # Index 0 was a request for the current state, not for an offered Raft snapshot.
            if index:
                method = f"{size >> 10} KiB over TCP" if size else f"in chunks ({result.failure})"
                effects.append(Note("log", f"receiving the snapshot at index {index}: {method}"))

            if member is not None and index:
                effects += member.snapshot_fetched(index, result.snapshot, now)
            elif member is not None:
                effects += member.state_fetched(result.snapshot, now)
        return effects

    # --- the witness ------------------------------------------------------------------------------

    def send_to_witness(self, effect: ToWitness, _now: Now) -> list[Effect]:
        """Send a message of the log to the witness."""
        return list(self.line.send(effect.payload))

    def ask_witness_about_lease(self, effect: AskWitnessAboutLease, _now: Now) -> list[Effect]:
        """Ask the witness for how long it has not renewed a lost node's lease."""
        return self.line.ask_about_lease(effect.node, effect.asked_ms)

    def _apply_witness_results(self, results: list[LineEffect], now: Now) -> list[Effect]:
        effects: list[Effect] = []
        member = self._life_cycle.member
        for result in results:
            match result:
                case WitnessMessage(payload):
                    if member:
                        effects += member.on_witness_message(payload, now)
                case WitnessGranted() | WitnessGrantAge():
                    if member:
                        effects += member.parts.publish(result, now)
                case WitnessReachability(is_reachable):
                    if member:
                        effects += member.set_witness_reachable(is_reachable, now)
                case _:
                    effects.append(result)
        return effects

    def enroll(
        self,
        token: Token,
        done: Callable[[Enrolled | EnrolmentRefused, Now], list[Effect]],
        now: Now,
    ) -> list[Effect]:
        """Enroll the cluster at the witness that issued *token*; *done* receives the result."""
        member = self._life_cycle.member
        assert member is not None
        if self._enrolment is not None:
            error = Failed("a witness is already being added", "Try again.")
            return done(EnrolmentRefused(error), now)

        def on_event(event: StreamEvent, later: Now) -> list[Effect]:
            return self._apply_enrolment_results(enrolment.step(event), later)

        enrolment = Enrolment(
            token,
            self._life_cycle.own,
            self._life_cycle.owners.numbers(on_event),
            member.cluster_state.config,
            member.config_index,
        )
        self._enrolment = enrolment
        self._on_enrolled = done
        return self._apply_enrolment_results(enrolment.begin(now), now)

    def _apply_enrolment_results(
        self, results: list[Effect | Enrolled | EnrolmentRefused], now: Now
    ) -> list[Effect]:
        effects: list[Effect] = []
        for result in results:
            if isinstance(result, Enrolled | EnrolmentRefused):
                done = self._on_enrolled
                self._on_enrolled = None
                self._enrolment = None
                assert done is not None
                effects += done(result, now)
            else:
                effects.append(result)
        return effects


def _own_addresses(member: Member) -> tuple[Address, ...]:
    stored = member.ring.log.voters.newest.node(member.me).addresses
    return member.ring.new_addresses.get(member.me, stored)


def _addressed_config(member: Member) -> RingConfig:
    """Return the committed configuration with the addresses that are in use."""
    return with_addresses(member.cluster_state.config, member.ring.uncommitted_addresses)


def _plan_announcements(member: Member) -> tuple[RingConfig, RingNode, list[RingNode]]:
    """Return the configuration, this node, and the absent nodes to which it announces itself.

    The DC contacts all of them. Any other member contacts those that may not know it yet: the nodes
    for which the configuration holds a proof of its admission (`chain_for`).
    """
    state = member.cluster_state
    config = _addressed_config(member)
    me = config.node(member.me)
    absent = [
        node
        for node in config.nodes
        if node.id not in (me.id, *state.members) and state.reaches(node.id) not in ALIVE
        if node.addresses and (state.in_charge or chain_for(config, node.id, me.key))
    ]
    return config, me, absent
