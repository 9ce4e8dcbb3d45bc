"""The ring's top-level state machine: membership, ordered messages, the Raft log and quorum.

`Ring` runs in the daemon's main process, consumes the events of `port.py` and returns its effects.
Packets pass through the *heart*, a separate process. A *view* is an agreed membership, and a *boot*
is one incarnation of a node's daemon.

This module has the rules that span several components:

- Log messages are accepted only from members of the view.
- Nodes that form a view without the leader may elect a new one.
- A node is quorate while its view has enough votes and a quorum has recently confirmed a leader.

The ring starts with its first event. Until then, `deadline_ms` is 0.
"""

from collections.abc import Mapping
from dataclasses import replace
from random import Random
from typing import Final

from pcsx.ring.cipher_suites import ALL_SUITES, CipherSuites
from pcsx.ring.codec import Malformed
from pcsx.ring.config import WITNESS, Address, RingConfig
from pcsx.ring.exposed_keys import unexposed
from pcsx.ring.feature_levels import FEATURES, Range, level_mismatch, speaks
from pcsx.ring.log.disk_faults import DiskFaults
from pcsx.ring.log.raft import Log
from pcsx.ring.log.reconfiguration import held_back
from pcsx.ring.messages import (
    Ack,
    AppResp,
    Complete,
    Data,
    Direct,
    DiskReport,
    Flush,
    Install,
    Join,
    Message,
    Nack,
    Ordered,
    Prepare,
    PreVoteResp,
    RecoveryPlan,
    ViewInstalled,
    VoteResp,
    decode,
)
from pcsx.ring.outbox import Outbox
from pcsx.ring.port import (
    ConfigCommitted,
    DoubtIdentity,
    FenceIntentRecorded,
    FenceProof,
    ForceNew,
    FromHeart,
    FromWitness,
    Leave,
    Left,
    MachineEffect,
    MachineEvent,
    MarkDiverged,
    Multicast,
    Note,
    PeerReach,
    Persisted,
    PersistFailed,
    Priority,
    Propose,
    Proposed,
    Quorum,
    ReadBarrier,
    ReadBarrierResult,
    Received,
    Reconfigure,
    RecordFenceIntent,
    Recovered,
    RepairState,
    SendFrame,
    SendTo,
    SnapshotFetched,
    SnapshotTaken,
    Unblock,
    Verdict,
    WitnessReach,
)
from pcsx.ring.quorum import flags_of, keep_ms, tally
from pcsx.ring.transport.first_trust import public_of
from pcsx.ring.transport.frames import (
    Boot,
    ConfigureHeart,
    Farewell,
    FeatureOffer,
    PeerMessage,
    PeerState,
    Reach,
    ReachReason,
    RefusedByPeer,
    Rows,
    UnknownCaller,
)
from pcsx.ring.view.damping import HOLD_MS, HOLD_MS_MAX
from pcsx.ring.view.membership import Views, epoch_jump
from pcsx.ring.view.total_order import TotalOrder
from pcsx.values import Now, Tick, earlier

UNKNOWN_NODE_WAIT_MS: Final = 4000
"""How long elections are delayed while this node queries an unknown node that contacted it."""
PAYLOAD_MAX: Final = 960 * 1024
"""Largest message or proposal in bytes: with its envelope it fits one `Transmit`."""

_VIEW_MESSAGES: Final = (Join, Prepare, Flush, RecoveryPlan, Complete, Install, ViewInstalled)
_ORDER_MESSAGES: Final = (Data, Ordered, Ack, Nack)
_BOOT_ENDED: Final = (ReachReason.DIED, ReachReason.LEFT, ReachReason.REBOOTED, ReachReason.PANIC)


class Ring:
    """The ring as seen by node *me* in the boot *boot*, starting from its stored state."""

    def __init__(
        self,
        me: int,
        boot: Boot,
        recovered: Recovered,
        random: Random,
        *,
        identity: bytes = b"",
        others: tuple[bytes, ...] = (),
        psks: tuple[bytes, ...] = (),
        features: Range = FEATURES,
        usable_suites: CipherSuites = ALL_SUITES,
    ) -> None:
        self.me = me
        self.dropped = 0
        """Number of messages dropped: malformed, or not from a member."""
        self.features = features
        """The feature levels that this release supports."""

        self.out = Outbox(recovered.hard)
        self.log = Log(me, boot, recovered, random, self.out, self._on_config, features)
        self.views = Views(me, boot, self._config, self.out, lambda: self.log.report)
        self._disks = DiskFaults(self.log)

        self._quorum: Quorum | None = None
        """The last reported quorum."""
        self._quorum_inputs: object = None
        """Facts from which the last reported quorum was computed."""
        self.confirmed_until_ms = 0
        """When the last confirmation of a leader expires, even if quorum was lost before that."""
        self._keep_ms = 0
        self._granted_until_ms = 0
        self._last_confirmed_ms = 0
        """The end of the quorum that was confirmed before the failure timeout was shortened."""
        self._log_due_ms: int | None = None
        """When the log or quorum needs a tick. Ordered messages do not affect it."""

        self._boot = boot
        self._identities = (identity, *others)
        self._usable_suites = usable_suites
        self._psks = psks

        self._refused: dict[int, str] = {}
        """The nodes that do not support the cluster's feature level, with the reasons."""
        self._is_too_old = False
        """Whether this release is too old for the cluster's feature level."""

        self._has_started = False
        self._has_left = False

        self._changed_config: RingConfig | None = None
        """A configuration that was not passed to `views` yet."""
        self._addresses: dict[int, tuple[tuple[Address, ...], tuple[Address, ...]]] = {}
        """Nodes whose addresses have changed: (addresses in the log, new addresses) by id."""
        self.unknown_callers: dict[int, Address] = {}
        """Nodes that have connected with the cluster key but are not in the local configuration."""
        self._early_config: ConfigCommitted | None = None
        """A committed configuration from another member, used until the local log catches up."""

    # --- queries ----------------------------------------------------------------------------------

    @property
    def has_quorum(self) -> bool:
        """Whether this node had quorum in its last report."""
        return self._quorum is not None and self._quorum.quorate

    @property
    def held_out(self) -> dict[int, str]:
        """The nodes that are reachable but excluded from the view, with the reasons."""
        held_out = self.views.peers.held_out
        members = self.views.members
        refused = {node: text for node, text in self._refused.items() if node not in members}
        return refused | held_out

    @property
    def held_back(self) -> dict[int, str]:
        """The nodes that prevent the next feature level, with the reasons.

        Empty while no member supports that level.
        """
        config = self.log.committed_config
        features_by_node = self.log.spoken
        if not any(speaks(features, config.level + 1) for features in features_by_node.values()):
            return {}
        return held_back(config, {self.me, *self.views.members}, features_by_node, config.level + 1)

    @property
    def _config(self) -> RingConfig:
        """The newest configuration, with the nodes whose removal is not committed yet.

        Their votes may still be needed, and they must not be told that they were removed.
        """
        config = self.log.voters.newest
        nodes = {node.id: node for node in (*self.log.committed_config.nodes, *config.nodes)}
        return replace(config, nodes=tuple(nodes[id] for id in sorted(nodes)))

    @property
    def new_addresses(self) -> dict[int, tuple[Address, ...]]:
        """The addresses of nodes, by id, where they differ from those in the log."""
        nodes = self.log.voters.newest.nodes
        configured = {node.id: node.addresses for node in nodes}
        moves = ((id, self._addresses[id]) for id in configured if id in self._addresses)
        return {id: new for id, (old, new) in moves if old == configured[id]}

    @property
    def uncommitted_addresses(self) -> dict[int, tuple[Address, ...]]:
        """The addresses in use, by node id, where they differ from the committed ones."""
        committed = {node.id: node.addresses for node in self.log.committed_config.nodes}
        in_use = {node.id: node.addresses for node in self.log.voters.newest.nodes}
        in_use |= self.new_addresses
        return {id: used for id, used in in_use.items() if used != committed.get(id, used)}

    @property
    def deadline_ms(self) -> int | None:
        """When a `Tick` is due; before the first event, at once."""
        if not self._has_started:
            return 0
        if self._has_left:
            return None
        return earlier(self.views.deadline_ms, self._log_due_ms)

    @property
    def other_deadline_ms(self) -> int | None:
        """When a `Tick` is due for anything but the order of messages."""
        return earlier(self.views.members_due_ms, self._log_due_ms)

    @property
    def settled_order(self) -> TotalOrder | None:
        """Return `Views.settled_order`, unless this node has left the ring."""
        return None if self._has_left else self.views.settled_order

    # --- settings that do not come from the log ---------------------------------------------------

    def require_fencing(self, required: bool) -> None:
        """Set whether lost nodes are fenced, which affects flap damping.

        Without fencing, only a member can report which resources it is running, so the time for
        which a flapping node is held out does not grow. A restarted daemon is not held out at all,
        because it would miss quorum and stop the healthy services that it has inherited.
        """
        damping = self.views.peers.damping
        damping.hold_max_ms = HOLD_MS_MAX if required else HOLD_MS
        damping.holds_restarted = required

    def use_keys(self, psks: tuple[bytes, ...]) -> list[MachineEffect]:
        """Use the cluster keys *psks*, the active one first; return the effects."""
        self._psks = psks
        self._configure_heart(self._config)
        return self.out.take()

    def use_identities(self, identities: tuple[bytes, ...]) -> list[MachineEffect]:
        """Use *identities*, private keys by which peers may know this node; return the effects."""
        self._identities = identities
        self._configure_heart(self._config)
        return self.out.take()

    def use_addresses(
        self, addresses: Mapping[int, tuple[Address, ...]], *, replace_all: bool = False
    ) -> SendFrame | None:
        """Use *addresses*, by node id, instead of those in the log.

        *replace_all* discards the addresses from earlier calls. Return the frame for the heart, or
        None if nothing has changed.
        """
        previous = dict(self._addresses)
        config = self._config
        if replace_all:
            self._addresses.clear()
        for node in config.nodes:
            new = addresses.get(node.id, node.addresses)
            if new != node.addresses and len(new) == len(node.addresses):
                self._addresses[node.id] = node.addresses, new
        if self._addresses == previous:
            return None
        return SendFrame(self.heart_config(replace(config, level=self.log.committed_config.level)))

    def use_config(self, index: int, config: RingConfig, now: Now) -> list[MachineEffect]:
        """Use *config*, committed at *index*, until the local log has it; return the effects.

        A node that was down does not know the nodes that have joined since. Without sessions to
        them it could not enter the view, and the log is only replicated to members.
        """
        # An older configuration would bring back removed nodes.
        if index <= self.log.commit_index or config.lineage != self.log.voters.newest.lineage:
            return []
        if self._early_config is not None and index <= self._early_config.index:
            return []
        self._early_config = early = ConfigCommitted(index, config)
        self.log.known_commit_index = index
        self._on_config(config, behind=True)
        self._settle(now)
        return [*self.out.take(), early]

    def heart_config(self, config: RingConfig) -> ConfigureHeart:
        """Return the frame that configures the heart for *config*, with keys and new addresses."""
        early = self._early_config
        if early is not None and early.config.has(self.me) and self.log.commit_index < early.index:
            config = replace(early.config, level=config.level)

        for id, (old, new) in self._addresses.items():
            nodes = tuple(
                replace(node, addresses=new) if node.id == id and node.addresses == old else node
                for node in config.nodes
            )
            config = replace(config, nodes=nodes)

        # During a key rotation, put the secret first whose public key is in the configuration.
        identity, *others = self._identities
        if others:
            configured_keys = config.node(self.me).keys if config.has(self.me) else ()
            matching_secrets = (
                secret
                for secret in self._identities
                for suite in config.suites_among(self._usable_suites)
                if public_of(secret, suite) in configured_keys
            )
            identity = next(matching_secrets, identity)
            others = [secret_key for secret_key in self._identities if secret_key != identity]

        return ConfigureHeart(
            self.me,
            self._boot,
            config.to_bytes(),
            identity,
            self._psks,
            tuple(others),
            usable_suites=self._usable_suites,
        )

    # --- the step ---------------------------------------------------------------------------------

    def step(self, event: MachineEvent, now: Now) -> list[MachineEffect]:
        """Handle *event*; return the effects."""
        if self._has_left:
            return _reject_after_leaving(event)
        if not self._has_started:
            self._begin(now)
        # Avoid `match` here: it is slow, and this is the hot path for ordered messages.
        if event.__class__ is Multicast:
            assert len(event.payload) <= PAYLOAD_MAX, "the message is too large"
            self.views.multicast(event.payload, safe=event.safe, now_ms=now.ms)
        elif event.__class__ is FromHeart and event.frame.__class__ is PeerMessage:
            if self._receive(event.frame, now):
                self._settle(now)
        elif event.__class__ is Leave:
            self._leave(now)
        elif not (event.__class__ is Tick and self._tick_order(now)):
            self._dispatch(event, now)
            self._settle(now)
        effects = self.out.take()
        return effects if self._early_config is None else self._without_old_configs(effects)

    def _tick_order(self, now: Now) -> bool:
        """Handle a `Tick` that concerns the total order alone; return False for any other."""
        is_log_idle = self._log_due_ms is not None and now.ms < self._log_due_ms
        return is_log_idle and self.views.tick_order(now)

    def _begin(self, now: Now) -> None:
        self._has_started = True
        counter = max(self._boot.counter, self.out.hard.boot_counter)
        self.out.remember(boot_counter=counter)
        if self.log.amnesiac and not self.out.hard.view_epoch:
            # Its epoch is lost too. Counting from 1 again, it could form a view with the id of one
            # that the others are still in, and their messages would be mixed up in recovery.
            self.out.remember(view_epoch=epoch_jump(self._boot))
        self.log.begin(now)  # first, as the log may have a later level than the snapshot
        self._configure_heart(self._config)
        # so far it has only seen the snapshot's configuration
        self.views.configure(self._config, now)
        self.views.begin(now)
        self._check_feature_levels()

    def _dispatch(self, event: MachineEvent, now: Now) -> None:
        match event:
            case FromHeart(frame=PeerState() as frame):
                self._on_peer_state(frame, now)
            case FromHeart(frame=Rows() as frame):
                self.views.update_rows(frame, now)
            case FromHeart(frame=RefusedByPeer() as frame):
                self._on_refused(frame, now)
            case FromHeart(frame=FeatureOffer() as frame):
                self.log.on_feature_offer(frame)
                self._check_feature_levels()
            case FromHeart(frame=UnknownCaller() as frame):
                self._on_unknown_caller(frame, now)
            case FromHeart():
                pass  # the daemon reads the other frames
            case Tick():
                self.views.tick(now)
                self.log.tick(now)
            case Persisted(ticket=ticket):
                self._disks.on_write_done()
                for durable in self.out.persisted(ticket):
                    self.views.durable(durable.hard.view_epoch, now)
                    self.log.durable(durable, now)
            case PersistFailed(reason=reason):
                self._on_disk_failed(reason, now)
            case SendTo(node=node, payload=payload):
                self._send_to(node, payload)
            case Propose(ticket=ticket, payload=payload, awaited=awaited):
                if len(payload) > PAYLOAD_MAX:
                    self.out.emit(
                        Proposed(ticket, 0, f"the change is larger than {PAYLOAD_MAX} bytes")
                    )
                else:
                    self.log.propose(ticket, payload, awaited=awaited)
            case Reconfigure(ticket=ticket, config=config, base=base):
                self.log.reconfiguration.reconfigure(ticket, config, base=base)
            case ReadBarrier(ticket=ticket):
                self.log.read_barrier(ticket, now)
            case FenceProof(ticket=ticket, node=node, boot=boot, fact=fact):
                self.log.solo.go_solo(ticket, node, boot, fact, now)
            case RecordFenceIntent(ticket=ticket, node=node, boot=boot):
                self.log.solo.record_fence_intent(ticket, node, boot)
            case ForceNew():
                self.log.solo.force_new(event, now)
            case Unblock(by=by):
                self.log.unblock(by, now)
            case FromWitness(payload=payload):
                self._on_witness(payload, now)
            case WitnessReach(here=here):
                self.log.set_witness_reachable(here, now)
            case SnapshotTaken(index=index, state=state):
                self.log.snapshots.on_taken(index, state)
            case SnapshotFetched(index=index, snapshot=snapshot):
                self.log.snapshots.fetched(index, snapshot)
            case MarkDiverged():
                self.log.mark_diverged(now)
            case DoubtIdentity(on=on):
                self.log.may_be_copy = on
            case RepairState(snapshot=snapshot):
                self.log.snapshots.repair(snapshot)

    def _settle(self, now: Now) -> None:
        """Propagate changes between the components, and report them."""
        if self._changed_config is not None:
            config = self._changed_config
            self._changed_config = None
            if self._early_config is not None and self.log.commit_index < self._early_config.index:
                config = self._early_config.config
            self.views.configure(config, now)
        if self.views.has_new_view:
            self.views.has_new_view = False
            self.log.view_changed(self.views.members, now)
        if self.views.has_new_joins:
            self.views.has_new_joins = False
            self._report_joins_to_log(now)

        self.log.settle(now)
        self._disks.settle(now)
        self.views.peers.leader = self.log.leader
        self._follow_timeout()
        self._check_quorum(now)

        self._log_due_ms = earlier(self.log.deadline_ms, self._disks.deadline_ms)
        if self.has_quorum:
            self._log_due_ms = earlier(self._log_due_ms, self._quorum_until_ms)

    def _report_joins_to_log(self, now: Now) -> None:
        """Pass the log states of the proposed members to the log, for elections."""
        reports = {self.me: self.log.report}
        boots = {self.me: self._boot.counter}
        for node, join in self.views.peers.joins.items():
            if node in self.views.proposed:
                reports[node] = join.log
                boots[node] = self.views.boot_of_join(node)
        self.log.on_log_states(reports, boots, now)

    # --- messages ---------------------------------------------------------------------------------

    def _receive(self, frame: PeerMessage, now: Now) -> bool:
        """Handle a peer's message; return False if it changed at most the order of messages."""
        try:
            message: Message = decode(frame.payload)
        except Malformed:
            self.dropped += 1
            return False

        sender = frame.node
        if isinstance(message, _VIEW_MESSAGES):
            self.views.on_view_message(sender, frame.boot, message, now)
        # Accept all other messages only from members, in the boot that is in the view. Otherwise a
        # node could lead followers that are not in its view, and fence them as lost. A message from
        # an earlier boot could acknowledge entries that the current boot lacks.
        elif self.views.members.get(sender) != frame.boot:
            self.dropped += 1
        elif isinstance(message, _ORDER_MESSAGES):
            self.views.on_order_message(sender, message, now)
            return False
        elif isinstance(message, Direct):
            self.out.emit(Received(sender, message.payload))
        elif isinstance(message, DiskReport):
            self._disks.receive(sender, message, now)
            if self._disks.must_abandon_disk:
                self._on_disk_failed(
                    "it is not responding, and the other nodes are continuing without it", now
                )
        else:
            self.log.receive(sender, message, now)
        return True

    def _on_witness(self, payload: bytes, now: Now) -> None:
        try:
            message: Message = decode(payload)
        except Malformed:
            self.dropped += 1
            return
        if isinstance(message, PreVoteResp | VoteResp | AppResp) and self.log.voters.has_witness:
            self.log.receive(WITNESS, message, now)
        else:
            self.dropped += 1

    def _send_to(self, node: int, payload: bytes) -> None:
        assert len(payload) <= PAYLOAD_MAX, "the message is too large"
        if node == self.me:
            self.out.emit(Received(node, payload))
        elif node in self.views.members:
            self.out.send((node,), Direct(payload))

    # --- the heart --------------------------------------------------------------------------------

    def _on_peer_state(self, peer: PeerState, now: Now) -> None:
        self.out.emit(PeerReach(peer.node, peer.reach, peer.why, peer.boot, peer.since_ms))
        if peer.why in _BOOT_ENDED and (
            peer.reach is Reach.DOWN or peer.why is ReachReason.REBOOTED
        ):
            self.log.boot_ended(peer.node)
        self.views.peer_state(peer, now)

    def _on_unknown_caller(self, caller: UnknownCaller, now: Now) -> None:
        """Record an unknown node that has the cluster key, so that the daemon can query it.

        Elections are delayed meanwhile, because the local state may be very old. A removed node
        could connect under one id after another, so a key that it may know delays only one
        election.
        """
        has_exposed_key = unexposed(self.log.voters.newest, self._psks) != self._psks
        is_new = caller.node not in self.unknown_callers
        has_used_its_delay = has_exposed_key and bool(self.unknown_callers)
        if is_new and not has_used_its_delay:
            self.log.delay_elections(now.ms + UNKNOWN_NODE_WAIT_MS)
        self.unknown_callers[caller.node] = Address(caller.host, caller.port)

    def _on_refused(self, refusal: RefusedByPeer, now: Now) -> None:
        if refusal.verdict != "LINEAGE":  # a node of another lineage has no say in this cluster
            self.log.resign(f"refused as {refusal.verdict}: {refusal.reason}", now)
        self.out.emit(Verdict(refusal.verdict, refusal.reason))

    def _configure_heart(self, config: RingConfig, *, behind: bool = False) -> None:
        """Configure the heart for *config* at the committed feature level.

        This does not wait for the disk, so a removed node's key is rejected from the commit on. The
        boot counter, which the heart sends, was stored before startup. A node that has been removed
        keeps the last configuration that includes it, because only the other nodes know whether it
        was added again.
        """
        if not config.has(self.me):
            return
        level = self.log.committed_config.level
        frame = self.heart_config(replace(config, level=level))
        self.out.emit(SendFrame(replace(frame, behind=behind)))

    def _leave(self, now: Now) -> None:
        self.out.batching = False
        self.views.tick(now)  # flushes the batched messages
        self.log.leave(now)
        self.log.settle(now)
        self.out.emit(SendFrame(Farewell()))
        self.out.emit(Left())
        self._has_left = True

    # --- the configuration ------------------------------------------------------------------------

    def _on_config(self, config: RingConfig, behind: bool) -> None:
        # A move that is committed is over. If it were kept, it would undo a later move back.
        committed = {node.id: node.addresses for node in self.log.committed_config.nodes}
        self._addresses = {
            id: (old, new) for id, (old, new) in self._addresses.items() if committed.get(id) != new
        }

        self._configure_heart(config, behind=behind)
        self._changed_config = config
        self._check_feature_levels()

    def _without_old_configs(self, effects: list[MachineEffect]) -> list[MachineEffect]:
        """Return *effects* without configurations older than the one of `use_config`."""
        early = self._early_config
        assert early is not None
        if self.log.commit_index >= early.index:
            self._early_config = None
        return [e for e in effects if not isinstance(e, ConfigCommitted) or e.index >= early.index]

    def _check_feature_levels(self) -> None:
        """Find the nodes that do not support the feature level, including this one."""
        level = max(self.log.committed_config.level, self.features[0])
        offers = self.log.offers
        mismatches = {node: level_mismatch(offer.features, level) for node, offer in offers.items()}
        previously_refused = self._refused
        self._refused = {node: f"refused: {text}" for node, text in mismatches.items() if text}
        names = {node.id: node.name for node in self.log.committed_config.nodes}
        for node, text in sorted(self._refused.items()):
            if previously_refused.get(node) != text and node in names:
                self.out.emit(Note("ring", f"{names[node]} is {text}"))
        if level > self.features[1] and not self._is_too_old:
            self._is_too_old = True
            self.out.emit(Verdict("VERSION", level_mismatch(self.features, level)))

    def _on_disk_failed(self, reason: str, now: Now) -> None:
        if self.out.failed:
            return
        text = f"the disk failed, so this node can no longer vote: {reason}"
        self.out.emit(Note("log", text, Priority.ERROR))
        self.out.fail()
        self._disks.on_failure(reason, now)
        self.log.disk_failed(now)
        self.views.disk_failed(now)

    # --- quorum -----------------------------------------------------------------------------------

    @property
    def _quorum_until_ms(self) -> int | None:
        """When the last confirmation of a leader expires, or None without one."""
        confirmed_ms = self.log.confirmed_ms
        if confirmed_ms is None:
            return None
        return max(confirmed_ms + self._keep_ms, self._granted_until_ms)

    @property
    def confirmed_ms(self) -> int:
        """The latest confirmation of a leader, or 0. Unlike the log's, it outlasts a term."""
        return max(self._last_confirmed_ms, self.log.confirmed_ms or 0)

    def _follow_timeout(self) -> None:
        new_keep_ms = keep_ms(self.log.timers)
        # When the timeout is shortened, keep the quorum that was already granted. Promises under
        # the former timeout still delay an election, and if quorum ended before they do, the loss
        # of the leader would stop all services.
        if new_keep_ms < self._keep_ms:
            self._granted_until_ms = self._quorum_until_ms or 0
        self._keep_ms = new_keep_ms

    def _check_quorum(self, now: Now) -> None:
        """Determine whether this node has quorum, and report a change."""
        log = self.log
        view = self.views.view
        until_ms = self._quorum_until_ms
        self.confirmed_until_ms = max(self.confirmed_until_ms, until_ms or 0)
        self._last_confirmed_ms = self.confirmed_ms
        confirmed = until_ms is not None and now.ms < until_ms
        voters = log.voters
        has_confirmed_leader = (
            confirmed and log.leader != self.me and log.leader in self.views.members
        )

        inputs = (
            voters,
            view,
            confirmed,
            has_confirmed_leader,
            log.blocked,
            log.log_caught_up,
            log.witness_reachable,
        )
        if view is None or inputs == self._quorum_inputs:
            return
        self._quorum_inputs = inputs

        count = tally(voters, log.with_witness(self.views.members))

        # A follower of a confirmed leader counts the witness even if it cannot reach it. Only the
        # leader needs to, and it resigns if it does not. A follower that counted by its own link
        # would act as a local DC, and stop what the leader starts.
        if not count.quorate and has_confirmed_leader and voters.has_witness:
            with_witness = tally(voters, {*self.views.members, WITNESS})
            count = with_witness if with_witness.quorate else count

        quorate = count.quorate
        reason = count.reason

        # Votes alone are not enough; a leader must have been confirmed recently. The view may be
        # outdated, as after a pause of this machine, and the others may have taken over by now.
        if quorate and not confirmed:
            quorate = False
            reason = "no leader has been confirmed"
        elif not quorate and not log.log_caught_up:
            reason += "; newer changes may exist on other nodes"

        flags = flags_of(voters, blocked=log.blocked)
        quorum = Quorum(quorate, count.votes, count.expected, count.needed, reason, flags)
        if quorum != self._quorum:
            self._quorum = quorum
            self.out.emit(quorum)


def _reject_after_leaving(event: MachineEvent) -> list[MachineEffect]:
    """Return the rejection of *event* by a node that has left."""
    reason = "this node has left the cluster"
    match event:
        case Propose() | Reconfigure() | FenceProof() | ForceNew():
            return [Proposed(event.ticket, 0, reason)]
        case ReadBarrier():
            return [ReadBarrierResult(event.ticket, reason)]
        case RecordFenceIntent():
            return [FenceIntentRecorded(event.ticket, reason)]
        case _:
            return []
