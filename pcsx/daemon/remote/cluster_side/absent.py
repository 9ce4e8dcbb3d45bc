"""Polls lost and removed remote nodes over TCP until they respond.

The DC polls the lost ones. Meanwhile their connection resources stay stopped, so that no transition
waits for a machine that is booting. If a remote node responds from a run of its daemon (*boot*)
that the log records as ended, it is told so, and restarts. A removed node is told to leave the
cluster (*release*). A *call* is one connection attempt. Each poll calls a lost node directly and
through a relaying member, and the first answer wins. `remote/wire_format.py` lists the requests.

A DC without quorum cannot start connections, so it tells all remote nodes what to stop.

A node that was absent when the DC joined or rotated its key refuses the DC. The other members
therefore send it the ring's configuration, and a refused member tries its former key next. All
members do the same for a deleted node that has to be drained (`controller/hold_probes.py`).
"""

from collections.abc import Iterator, Mapping
from typing import Final

from pcsx.cib.evaluate import duration_ms_of
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import CloseStream, Effect
from pcsx.daemon.events import StreamOpened
from pcsx.daemon.ports.dialogue import Credentials, Dialogue, StreamEvent
from pcsx.daemon.remote.cluster_side.connections import address_of, config_fields
from pcsx.daemon.remote.cluster_side.relay import Relays
from pcsx.daemon.remote.port import ConnectionEffect, DeadlineSource, Numbers, Report
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import RemoteBack
from pcsx.daemon.state.remote_registry import RemoteEntry
from pcsx.ring.config import Address
from pcsx.ring.ring import Ring
from pcsx.values import Now, earlier

POLL_INTERVAL_MS: Final = 5_000
IDLE_CHECK_INTERVAL_MS: Final = 1_000
"""Interval between checks for absent remote nodes. A check takes time for each remote node."""
RELEASE_RETRY_MS: Final = 500
"""Interval between calls to a removed remote node that does not respond, as it may be starting."""
RELEASE_TIMEOUT_MS: Final = 30_000
"""How long a removed remote node is polled, in ms."""
_RELEASE: Final = {"ask": "release", "over": 0}


@dataclass(slots=True)
class _Release:
    """A removed remote node that has not answered yet, and the open call to it, if any."""

    remote: RemoteEntry
    address: Address
    until_ms: int
    stream: int = 0  # 0: no call is open, so another one is due


class AbsentRemotes:
    """Calls the absent remote nodes, and reports those that answer."""

    def __init__(
        self,
        cluster_state: ClusterState,
        ring: Ring,
        own: Credentials,
        numbers: Numbers,
        relays: Relays,
        deadlines: DeadlineSource,
    ) -> None:
        self._ring = ring
        self._deadlines = deadlines
        self._refusing: set[int] = set()
        """The remote nodes that have refused this node's key since the last poll."""
        self._cluster_state = cluster_state
        self._credentials = own
        self._relays = relays
        self._numbers = numbers(self._on_stream_event)
        self._calls: dict[int, tuple[RemoteEntry, Dialogue]] = {}
        """Calls to absent remote nodes, and to those that are removed, by stream."""
        self._due_ms = self._release_retry_ms = self._round = 0
        self._releases: list[_Release] = []

    @property
    def deadline_ms(self) -> int | None:
        """Return when to poll next; None if there is nothing for this node to poll."""
        retry_ms = (
            self._release_retry_ms
            if any(not pending.stream for pending in self._releases)
            else None
        )
        if not self._cluster_state.ledger.remotes:
            return retry_ms
        return earlier(self._due_ms, retry_ms)

    @property
    def _absent(self) -> list[RemoteEntry]:
        cluster_state = self._cluster_state
        if not (cluster_state.in_charge or cluster_state.quorum.quorate):
            return []
        if not cluster_state.quorum.quorate:
            remotes = cluster_state.ledger.remotes.entries
            return [
                remote for remote in remotes if remote.key and remote.name in cluster_state.implied
            ]
        return [
            remote
            for remote in cluster_state.remotes
            if cluster_state.is_absent(remote.id) or self._awaits_drain(remote)
        ]

    def _awaits_drain(self, remote: RemoteEntry) -> bool:
        """Return whether a member has to reconnect the deleted *remote* to drain it."""
        state = self._cluster_state
        if remote.name not in state.ledger.remotes.deleted:
            return False

        node = state.node_table.nodes.get(remote.id)
        is_connected = node is not None and node.present
        return not is_connected and any(claim.node == remote.id for claim in state.ledger.claims)

    def _connection_params(self, remote: RemoteEntry) -> dict[str, str]:
        state = self._cluster_state
        if (deleted := state.ledger.remotes.deleted.get(remote.name)) is not None:
            return dict(deleted.params)
        return state.implied[remote.name].params

    def poll(self, now: Now) -> list[ConnectionEffect]:
        """Call all absent remote nodes, and those removed ones that have not answered."""
        retries = self._retry_releases(now)
        if self._due_ms > now.ms:
            return retries

        absent = self._absent
        self._due_ms = now.ms + (POLL_INTERVAL_MS if absent else IDLE_CHECK_INTERVAL_MS)
        if not absent:
            return retries

        effects: list[ConnectionEffect] = retries
        release_streams = {pending.stream for pending in self._releases}
        # Close the last round's calls: a machine that has lost power never closes its connections.
        for stream in self._calls.keys() - release_streams:
            effects += self._calls.pop(stream)[1].close()

        self._round += 1
        # A path is a source of stream ids: an id determines whether its stream is relayed.
        paths = [self._numbers]
        if self._cluster_state.in_charge:
            paths += self._relays.paths(self._round, 1, self._on_stream_event)
        former_identity = self._credentials.former_identity()

        for remote in absent:
            address = address_of(remote.name, self._connection_params(remote))
            if question := self._question_for(remote, now):
                question = {**question, **config_fields(self._ring)}
                for numbers in paths:
                    effects += self._call(remote, address, question, numbers)[1]
                    if former_identity and remote.id in self._refusing:
                        _, call_effects = self._call(
                            remote, address, question, numbers, former_identity
                        )
                        effects += call_effects

        self._refusing.clear()
        return effects

    def _question_for(self, remote: RemoteEntry, now: Now) -> Mapping[str, object] | None:
        """Return the request with which to poll *remote*; None if it is too early."""
        state = self._cluster_state
        if not state.quorum.quorate:
            # A daemon that has just started may be about to learn of a newer grant.
            if state.awaits_leader:
                return None
            return {"ask": "deadlines", "deadlines": self._deadlines(remote.id, now)}
        if self._awaits_drain(remote):  # the call only has to deliver the ring's configuration
            return {"ask": "present", "over": 0}

        pause_ms = duration_ms_of(state.implied[remote.name].params.get("reconnect_interval"))
        # A negative time means that the clock was set back, which must not prolong the pause.
        absent_s = now.wall_s - state.node_table.nodes[remote.id].since_s
        if 0 <= absent_s < pause_ms // 1000:
            return None
        return {"ask": "present", "over": state.ledger.boots.over.get(remote.id, 0)}

    def tell_to_leave(self, remote: RemoteEntry, address: Address, now: Now) -> list[Effect]:
        """Tell the machine of the removed *remote* to leave the cluster."""
        self._release_retry_ms = now.ms + RELEASE_RETRY_MS
        stream, effects = self._call(remote, address, _RELEASE, self._numbers)
        self._releases.append(_Release(remote, address, now.ms + RELEASE_TIMEOUT_MS, stream))
        return effects

    def _retry_releases(self, now: Now) -> list[ConnectionEffect]:
        # Keep a release while its call is open. Otherwise drop it once it has expired, or its
        # machine has been added again.
        self._releases = [
            pending
            for pending in self._releases
            if pending.stream
            or (now.ms < pending.until_ms and not self._is_added_again(pending.remote))
        ]

        effects: list[ConnectionEffect] = []
        if self._release_retry_ms <= now.ms:
            self._release_retry_ms = now.ms + RELEASE_RETRY_MS
            for pending in self._releases:
                if not pending.stream:
                    pending.stream, called = self._call(
                        pending.remote, pending.address, _RELEASE, self._numbers
                    )
                    effects += called
        return effects

    def _is_added_again(self, removed: RemoteEntry) -> bool:
        """Return whether the machine is a remote node again, and so must not be released."""
        entries = self._cluster_state.ledger.remotes.by_id.values()
        return any(entry.key in removed.keys and entry.id != removed.id for entry in entries)

    def _call(
        self,
        remote: RemoteEntry,
        address: Address,
        question: Mapping[str, object],
        numbers: Iterator[int],
        identity: bytes = b"",
    ) -> tuple[int, list[Effect]]:
        """Return the stream of a new call to *remote*, and the effects that begin it."""
        channel = self._credentials.by_node_key(self._cluster_state.config.cluster, identity)
        call = Dialogue(
            numbers,
            [address],
            channel,
            accepts_key=remote.keys.__contains__,
            question=dict(question),
        )
        effects = call.connect()
        self._calls[call.stream] = (remote, call)
        return call.stream, effects

    def _on_stream_event(self, event: StreamEvent, _now: Now) -> list[ConnectionEffect]:
        """Handle an event of a call. A remote node that answers is reported."""
        if event.stream not in self._calls:
            return [CloseStream(event.stream)] if isinstance(event, StreamOpened) else []

        remote, call = self._calls[event.stream]
        result = call.step(event)
        effects: list[ConnectionEffect] = list(result.effects)
        if call.stream not in (event.stream, 0):  # the dialogue has moved to a new stream
            self._calls[call.stream] = self._calls.pop(event.stream)
            for pending in self._releases:
                if pending.stream == event.stream:
                    pending.stream = call.stream

        answer = result.message or {}
        if "error" in answer:
            self._refusing.add(remote.id)
        is_deleted = remote.name in self._cluster_state.ledger.remotes.deleted
        if "present" in answer and self._cluster_state.in_charge and not is_deleted:
            effects.append(Report(RemoteBack(remote.id)))
            for stream, (called, other) in list(self._calls.items()):
                if called == remote and other is not call:
                    effects += self._calls.pop(stream)[1].close()

        if result.end is not None or result.message is not None:
            del self._calls[event.stream]
            effects += call.close()
            for pending in [
                pending for pending in self._releases if pending.stream == event.stream
            ]:
                pending.stream = 0
                # A machine that was just added may not have started as a remote node yet.
                if result.message is not None and "error" not in result.message:
                    self._releases.remove(pending)
        return effects
