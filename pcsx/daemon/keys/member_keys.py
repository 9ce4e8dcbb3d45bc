"""Connects the two key rotations to the replicated log, the heartbeat process and the disk.

`cluster_key.Rotation` rotates the key that all nodes share, and `node_key.Rekeying` rotates this
node's own key. Both are pure state machines; `Keys` feeds them events and applies their effects.
"""

from collections.abc import Callable, Mapping
from hashlib import sha256

from pcsx.daemon import events
from pcsx.daemon.effects import Effect, UseIdentity, WriteIdentity, WriteKeys
from pcsx.daemon.keys import cluster_key, node_key
from pcsx.daemon.keys.cluster_key import Rotation
from pcsx.daemon.keys.node_key import Rekeying
from pcsx.daemon.ports.dialogue import Credentials
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.part import (
    LedgerRestored,
    MemberPart,
    MessageHandler,
    NewsHandler,
)
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state import messages
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.tokens import KeyActive, KeyPrepared, KeyRetired
from pcsx.ring import port
from pcsx.ring.config import RingConfig
from pcsx.ring.exposed_keys import is_exposed
from pcsx.ring.port import SendFrame
from pcsx.ring.ring import Ring
from pcsx.ring.transport.curves import is_valid_key
from pcsx.values import Now, earlier


class Keys(MemberPart):
    """The cluster's key and this node's own key, while this node is a member."""

    def __init__(
        self,
        rekeying: Rekeying,
        rotation: Rotation,
        cluster_state: ClusterState,
        ring: Ring,
        proposals: Proposals,
        member_port: MemberPort,
        own: Credentials,
    ) -> None:
        self._credentials = own
        self.rekeying = rekeying
        self.rotation = rotation
        self._cluster_state = cluster_state
        self._ring = ring
        self._proposals = proposals
        self._member_port = member_port
        self._on_key_changed: Callable[[], list[Effect]] = list
        """Called when this node's own key has been rotated. `list` stands for no callback."""
        self.led_ms = 0
        """When the current leader became known, in ms."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when the next step of a rotation is due."""
        trust = self._cluster_state.ledger.trust
        leading = self._cluster_state.leading
        due_ms = self.rotation.deadline_ms(
            trust, leading=leading, needs_rotation=leading and self.needs_rotation
        )
        return earlier(due_ms, self.rekeying.deadline_ms)

    @property
    def needs_rotation(self) -> bool:
        """Return whether a removed node may have the cluster's newest key."""
        newest = self.rotation.newest(self._cluster_state.ledger.trust)
        return is_exposed(self._cluster_state.config, newest)

    @property
    def is_outdated(self) -> bool:
        """Return whether the log names an active cluster key that this node is not using."""
        active = self._cluster_state.ledger.trust.active
        return bool(active) and sha256(self.rotation.keys[0]).digest() != active

    def tick(self, now: Now) -> list[Effect]:
        """Take the steps that are due."""
        effects: list[Effect] = []
        due_ms = self.rekeying.deadline_ms
        if due_ms is not None and due_ms <= now.ms:
            config = self._cluster_state.config
            # Only one cipher suite is in use, and this machine supports it.
            is_stable = (
                config.suites_among(self._credentials.me.suites) == config.suites == (config.suite,)
            )
            suite = config.suite if is_stable else None
            effects += self._apply_rekeying_effects(self.rekeying.tick(now, suite), now)
        return effects + self._apply_rotation_effects(
            self.rotation.tick(self._cluster_state.ledger.trust, now), now
        )

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handlers of the messages about keys."""
        return {
            messages.KeyHeld: self._on_key_held,
            messages.KeyOffer: self._on_key_offer,
            messages.KeyChangeRequest: self._on_key_change_request,
        }

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers for committed changes of the rotation."""
        return dict.fromkeys(
            (KeyPrepared, KeyActive, KeyRetired, LedgerRestored), self._on_rotation_committed
        )

    def configured(self, now: Now) -> list[Effect]:
        """Apply a newly committed configuration, which may contain this node's new key."""
        config = self._cluster_state.config
        return self._apply_rekeying_effects(
            self.rekeying.apply_committed(config, self._credentials.me.suites), now
        )

    def on_identity_written(self, written: events.IdentityWritten, now: Now) -> list[Effect]:
        """Continue the rotation of this node's own key, which is now on disk."""
        if written.failure:
            self.rekeying.on_store_failed()
            text = f"cannot write this node's key: {written.failure}"
            return [port.Note("keys", text)]
        return self._apply_rekeying_effects(self.rekeying.on_stored(written.coming, now), now)

    # --- the cluster's key ------------------------------------------------------------------------

    def on_keys_written(self, written: events.KeysWritten, now: Now) -> list[Effect]:
        """Continue the rotation of the cluster's key, as the keys are now on disk."""
        if written.failure:
            return [port.Note("keys", f"cannot write the cluster's keys: {written.failure}")]
        return self._apply_rotation_effects(
            self.rotation.on_stored(written.keys, self._cluster_state.ledger.trust), now
        )

    def _on_rotation_committed(self, _news: object, now: Now) -> list[Effect]:
        """Apply the committed state of the rotation."""
        return self._apply_rotation_effects(
            self.rotation.apply_committed(self._cluster_state.ledger.trust, now), now
        )

    def view_changed(self, now: Now) -> list[Effect]:
        """Report this node's keys again after a membership change."""
        return self._apply_rotation_effects(
            self.rotation.view_changed(self._cluster_state.ledger.trust), now
        )

    def _on_key_held(self, sender: int, held: messages.KeyHeld, _now: Now) -> list[Effect]:
        self.rotation.record_report(sender, held.sha256, used=held.used)
        return []

    def _on_key_offer(self, _sender: int, offer: messages.KeyOffer, now: Now) -> list[Effect]:
        """Accept the next cluster key from the leader."""
        return self._apply_rotation_effects(
            self.rotation.on_key_offered(offer.key, self._cluster_state.ledger.trust), now
        )

    def rotate(self, key: bytes, why: str, now: Now) -> list[Effect]:
        """Begin the rotation to *key* as the cluster's key, as the leader."""
        return self._apply_rotation_effects(self.rotation.begin(key, why), now)

    def use_recovered_keys(self, keys: tuple[bytes, ...], now: Now, *, sure: bool) -> list[Effect]:
        """Use the cluster's *keys* from another member after an absence.

        See `Rotation.use_recovered_keys`.
        """
        return self._apply_rotation_effects(self.rotation.use_recovered_keys(keys, sure=sure), now)

    def awaited(self, now: Now) -> list[int]:
        """Return the nodes that a rotation of the cluster key waits for.

        A node that is known to be down, or has been absent for long, gets the key when it returns,
        authenticated by its own key.
        """
        state = self._cluster_state

        def is_skipped(id: int) -> bool:
            if id in state.members:
                return False
            absent_since_ms = max(state.lost_ms.get(id, 0), self.led_ms)
            return state.is_clean_down(id) or now.ms - absent_since_ms >= cluster_key.ABSENT_MS

        return [node.id for node in state.config.nodes if not is_skipped(node.id)]

    def lead(self, now: Now) -> list[Effect]:
        """Take the leader's next step in the rotation of the cluster's key."""
        if self.needs_rotation:
            trust = self._cluster_state.ledger.trust
            return self._apply_rotation_effects(
                self.rotation.replace(trust, self._credentials.entropy, now), now
            )
        key_effects = self.rotation.lead(
            self._cluster_state.ledger.trust,
            nodes=self.awaited(now),
            members=self._cluster_state.members,
            now=now,
        )
        return self._apply_rotation_effects(key_effects, now)

    def _apply_rotation_effects(
        self, key_effects: list[cluster_key.RotationEffect], now: Now
    ) -> list[Effect]:
        effects: list[Effect] = []
        for effect in key_effects:
            match effect:
                case cluster_key.OfferKey(node, key):
                    offer = messages.encode(messages.KeyOffer(key))
                    effects += self._member_port.step_ring(port.SendTo(node, offer), now)
                case cluster_key.StoreClusterKeys(keys):
                    effects.append(WriteKeys(self._cluster_state.config.cluster, keys))
                case cluster_key.UseClusterKeys(keys):
                    effects.append(
                        port.Note("keys", f"the number of accepted cluster keys is now {len(keys)}")
                    )
                    effects += [
                        SendFrame(ring_effect.frame)
                        for ring_effect in self._ring.use_keys(keys)
                        if isinstance(ring_effect, port.SendFrame)
                    ]
                case cluster_key.ReportKeyHeld(digest, used):
                    effects += self._member_port.multicast(messages.KeyHeld(digest, used), now)
                case cluster_key.CommitKeyFact(fact):
                    effects += self._proposals.propose(fact, now, self._on_proposed)

        return effects

    def _on_proposed(self, proposed: port.Proposed, _: Now) -> list[Effect]:
        if not proposed.is_committed:
            self.rotation.on_proposal_refused()
        return []

    # --- this node's own key ----------------------------------------------------------------------

    def change_own(self, key: bytes, then: Callable[[], list[Effect]], now: Now) -> list[Effect]:
        """Begin to change this node's private key to *key*, and call *then* when that is done."""
        self._on_key_changed = then
        return self._apply_rekeying_effects(self.rekeying.begin(key), now)

    def _apply_rekeying_effects(
        self, key_effects: list[node_key.RekeyingEffect], now: Now
    ) -> list[Effect]:
        effects: list[Effect] = []
        for effect in key_effects:
            match effect:
                case WriteIdentity():
                    effects.append(effect)
                    if not effect.coming:  # the rotation's last write, which has no next key
                        effects.append(port.Note("keys", "this node's key has been rotated"))
                        then = self._on_key_changed
                        self._on_key_changed = list
                        effects += then()
                case node_key.AcceptIdentities(identities):
                    effects.append(UseIdentity(identities[0]))
                    effects += [
                        SendFrame(ring_effect.frame)
                        for ring_effect in self._ring.use_identities(identities)
                        if isinstance(ring_effect, port.SendFrame)
                    ]
                case node_key.AskForKey(public):
                    if (leader := self._cluster_state.leader) in self._cluster_state.members:
                        request = messages.encode(messages.KeyChangeRequest(public))
                        effects += self._member_port.step_ring(port.SendTo(leader, request), now)

        return effects

    def _on_key_change_request(
        self, sender: int, request: messages.KeyChangeRequest, now: Now
    ) -> list[Effect]:
        """As the leader, commit the key in *request* as the new key of *sender*."""
        committed = self._cluster_state.config

        def edit(config: RingConfig) -> RingConfig:
            # During a change of the cipher suite, the node's other key would still be the old one.
            if config.is_changing_suite or not is_valid_key(request.public, config.suite):
                return config
            return config.with_key(sender, request.public)

        if not self._cluster_state.leading or edit(committed) == committed:
            return []
        return self._proposals.edit(edit, now)
