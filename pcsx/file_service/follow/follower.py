"""The file service's thread that watches all resources, and exchanges their state with the peers.

Only that thread changes a `ResourceWatch`. The others leave their input under the lock.
"""

import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Final

from pcsx.agents.invoke import STARTED
from pcsx.client import Client
from pcsx.errors import Failed, PcsxError
from pcsx.file_service.follow import model
from pcsx.file_service.follow.installer import Installer
from pcsx.file_service.follow.local_state import LocalFollowState, list_resources
from pcsx.file_service.follow.model import FilesSnapshot, FollowRemarks, NodeSnapshots
from pcsx.file_service.follow.watch import PeerView, ResourceWatch
from pcsx.files.channel import Channel, Handler, build_handler
from pcsx.files.peers import FilePeers
from pcsx.files.places import StorePlaces
from pcsx.files.store import FileStore
from pcsx.files.transfer import fetch
from pcsx.protocol import CheckReadiness

POLL_S: Final = 0.5
MEMBERS_S: Final = 3.0
"""The interval at which the members are read, and failed exchanges are repeated."""
REFRESH_S: Final = 300.0
"""The interval at which an exchange is repeated although nothing has changed."""
UNREACHED_S: Final = 15.0
"""After this time, a member that cannot be reached is reported."""
ANSWER_S: Final = 5.0
"""How long a request waits for files that are being written."""
ROUND_DELAY_S: Final = 2.0
"""How long a new remark must last before it is reported, since Ansible may not have finished."""
EDIT_ROUND_DELAY_S: Final = 60.0
"""The same for an edit, which may have added a source that only a readiness round can find."""
FORGET_S: Final = 60.0
"""How long a resource must be gone. After a reboot, the log is replayed from an older state."""

_Snapshots = dict[str, FilesSnapshot]
type _News = dict[str, tuple[FollowRemarks | None, list[str]]]


@dataclass
class _Peer:
    received: _Snapshots | None = None
    unread: Sequence[str] = ()
    sent: _Snapshots | None = None
    """What the last exchange has sent, or has failed to send."""
    due_s: float = 0
    is_busy: bool = False
    error: str = ""
    failing_since_s: float = field(default_factory=time.monotonic)

    def has_answered(self, resource: str) -> bool:
        return self.received is not None and resource not in self.unread


class FileFollower:
    """Follows the files on the node *me*."""

    def __init__(self, places: StorePlaces, run_dir: str, me: str) -> None:
        self._places = places
        self._run_dir = run_dir
        self._me = me
        self._store = FileStore(places)

        self._lock = threading.Condition()
        self._wakeup = threading.Event()
        self._passes_begun = 0
        self._passes_ended = 0

        # The inputs of a pass.
        self._cover: model.CoverRequest | None = None
        self._peers: dict[str, _Peer] = {}
        self._has_news = False

        # Its results.
        self._snapshots: _Snapshots = {}
        self._unread = list_resources(places)
        self._remarks: dict[str, FollowRemarks] = {}
        self._staged: dict[str, list[str]] = {}
        self._is_settled = False

        self._watches = {resource: self._create_watch(resource) for resource in self._unread}
        self._gone_since_s: dict[str, float] = {}
        self._members: FilePeers | None = None
        self._members_due_s = 0.0
        self._reported: _News | None = None
        """The remarks and the staged paths that the last readiness round has seen."""
        self._round_due_s: float | None = None

    # --- the thread ---

    def run(self) -> None:
        while True:
            self._read_members()
            self._run_pass()
            self._wakeup.wait(POLL_S)
            self._wakeup.clear()

    def _create_watch(self, resource: str) -> ResourceWatch:
        record = f"{self._run_dir}/{STARTED}/{resource}.json"
        return ResourceWatch(self._open(resource), record)

    def _open(self, resource: str) -> LocalFollowState:
        return LocalFollowState(self._places, self._run_dir, resource, self._me)

    def _read_members(self) -> None:
        if time.monotonic() < self._members_due_s:
            return
        self._members_due_s = time.monotonic() + MEMBERS_S

        try:
            members = FilePeers()
        except PcsxError:
            return  # the daemon has not joined the cluster yet

        with self._lock:
            self._members = members
            online = members.others
            self._has_news |= self._peers.keys() != set(online)
            self._peers = {node: self._peers.get(node) or _Peer() for node in online}

    def _run_pass(self) -> None:
        with self._lock:
            self._passes_begun += 1
            cover = self._cover
            peers = {node: replace(peer) for node, peer in self._peers.items()}
            has_news = self._has_news
            self._has_news = False

        if cover is not None:
            self._apply_cover(cover)

        for resource, watch in self._watches.items():
            watch.is_outdated |= has_news
            watch.poll(self._view_peers(resource, peers))

        with self._lock:
            self._publish_results()
            self._exchange_with_peers()
            self._request_round()
            self._passes_ended += 1
            self._lock.notify_all()

    def _view_peers(self, resource: str, peers: Mapping[str, _Peer]) -> PeerView:
        snapshots = {
            node: peer.received[resource]
            for node, peer in peers.items()
            if peer.received and resource in peer.received
        }
        has_all_online = all(peer.has_answered(resource) for peer in peers.values())
        is_all_online = self._members is not None and not self._members.offline
        return PeerView(snapshots, has_all_online, has_all_online and is_all_online)

    def _apply_cover(self, cover: model.CoverRequest) -> None:
        for resource, coverage in cover["covered"].items():
            if resource not in self._watches:
                self._watches[resource] = self._create_watch(resource)
            watch = self._watches[resource]
            watch.coverage = coverage
            watch.healthy_s = cover["checked_s"] if resource in cover["healthy"] else 0

        now_s = time.monotonic()
        gone = self._watches.keys() - cover["covered"].keys() - set(cover["unchecked"])
        self._gone_since_s = {id: self._gone_since_s.get(id, now_s) for id in gone}
        for resource, since_s in self._gone_since_s.items():
            if now_s - since_s > FORGET_S:
                self._watches.pop(resource).local.delete()

    def _publish_results(self) -> None:
        watches = self._watches
        snapshots = {id: watch.snapshot for id, watch in watches.items() if watch.snapshot}
        if _list_own_edits(snapshots) != _list_own_edits(self._snapshots) and self._snapshots:
            self._plan_round(EDIT_ROUND_DELAY_S)

        unreached = tuple(
            f"its files cannot be exchanged with {node}, because {peer.error}"
            for node, peer in self._peers.items()
            if peer.error and time.monotonic() - peer.failing_since_s > UNREACHED_S
        )
        self._snapshots = snapshots
        self._unread = sorted(watches.keys() - snapshots.keys())
        self._remarks = {
            id: watch.remarks._replace(risks=watch.remarks.risks + unreached)
            for id, watch in watches.items()
        }
        self._staged = {id: watch.staged for id, watch in watches.items()}
        self._is_settled = all(watch.unsettled_since_s is None for watch in watches.values())

    def _exchange_with_peers(self) -> None:
        if not self._watches:
            return

        for node, peer in self._peers.items():
            is_due = peer.sent != self._snapshots or time.monotonic() >= peer.due_s
            if is_due and not peer.is_busy:
                peer.is_busy = True
                _start_thread(self._exchange, node, peer)

        if not self._is_exchanging():
            for watch in self._watches.values():
                with suppress(OSError):  # a stop then waits for its time limit
                    watch.record_delivery()

    def _is_exchanging(self) -> bool:
        return any(peer.is_busy and not peer.error for peer in self._peers.values())

    def _plan_round(self, delay_s: float) -> None:
        due_s = time.monotonic() + delay_s
        self._round_due_s = min(self._round_due_s or due_s, due_s)

    def _request_round(self) -> None:
        """Have the daemon update its readiness report, which it would do only every ten minutes."""
        news = self._list_news(self._staged)
        if news != self._reported:
            self._plan_round(ROUND_DELAY_S)

        if self._round_due_s is not None and time.monotonic() >= self._round_due_s:
            self._round_due_s = None
            self._reported = news
            _start_thread(_check_readiness)

    def _list_news(self, staged: Mapping[str, list[str]]) -> _News:
        """Return what a readiness round depends on."""
        checked = self._cover["covered"] if self._cover else self._remarks
        return {id: (self._remarks.get(id), staged.get(id, [])) for id in checked}

    # --- the exchange ---

    def _exchange(self, node: str, peer: _Peer) -> None:
        snapshots = self._snapshots
        error = ""
        try:
            with FilePeers().request(node, model.EXCHANGE, self._describe(snapshots)) as channel:
                self._receive(channel.receive(NodeSnapshots))
        except (PcsxError, OSError) as failure:
            error = str(failure)

        with self._lock:
            if not peer.error:
                peer.failing_since_s = time.monotonic()
            peer.error = error
            peer.sent = snapshots
            peer.due_s = time.monotonic() + (MEMBERS_S if error else REFRESH_S)
            peer.is_busy = False
        self._wakeup.set()

    def _describe(self, snapshots: _Snapshots) -> NodeSnapshots:
        return NodeSnapshots(
            node=self._me, sent_s=time.time(), resources=snapshots, unread=self._unread
        )

    def _receive(self, message: NodeSnapshots) -> None:
        offset_s = time.time() - message["sent_s"]
        received = {}
        for resource, snapshot in message["resources"].items():
            # A node that may not run the resource gets none of its secrets.
            if resource in self._watches:
                # A version must not be staged before its content is here.
                self._fetch(snapshot)
                started_s = snapshot.started_s and snapshot.started_s + offset_s
                received[resource] = snapshot._replace(started_s=started_s)

        with self._lock:
            peer = self._peers.setdefault(message["node"], _Peer())
            peer.received = received
            peer.unread = message["unread"]
            self._has_news = True

    def _fetch(self, snapshot: FilesSnapshot) -> None:
        _, previous, proven = snapshot.fallbacks
        digests = set(model.list_digests(snapshot.paths, previous, proven))
        self._store.mark_used(digests)

        if missing := [digest for digest in digests if not self._store.has(digest)]:
            peers = FilePeers()
            for digest in missing:
                fetch(self._store, peers, digest)

    # --- requests ---

    def list_handlers(self) -> dict[str, Handler]:
        return {
            model.COVER: build_handler(model.CoverRequest, self._serve_cover),
            model.EXCHANGE: build_handler(NodeSnapshots, self._serve_exchange),
            model.DESCRIBE: build_handler(model.DescribeRequest, self._serve_describe),
            model.COPY: build_handler(model.CopyRequest, self._serve_copy),
        }

    def _await_pass(self, *, with_exchange: bool) -> bool:
        """Wait until the files have been read as they are now. Return whether they have."""
        with self._lock:
            number = self._passes_begun + 1
            self._wakeup.set()

            def is_done() -> bool:
                is_waiting = with_exchange and self._is_exchanging()
                return self._passes_ended >= number and self._is_settled and not is_waiting

            self._lock.wait_for(is_done, ANSWER_S)
            return self._passes_ended >= number

    def _serve_exchange(self, channel: Channel, request: NodeSnapshots) -> None:
        self._receive(request)
        self._await_pass(with_exchange=False)
        channel.send(self._describe(self._snapshots))

    def _serve_cover(self, channel: Channel, request: model.CoverRequest) -> None:
        with self._lock:
            self._cover = request
            self._has_news = True

        if not self._await_pass(with_exchange=True):
            raise Failed("reading the files takes too long")

        with self._lock:
            remarks = self._remarks
            self._reported = self._list_news(request["staged"])
            self._round_due_s = None
        channel.send(model.CoverReply(remarks=remarks))

    def _serve_describe(self, channel: Channel, request: model.DescribeRequest) -> None:
        self._await_pass(with_exchange=True)
        snapshots = self._snapshots
        wanted = {id: snapshots[id] for id in request["resources"] if id in snapshots}
        channel.send(self._describe(wanted))

    def _serve_copy(self, channel: Channel, request: model.CopyRequest) -> None:
        resource = request["resource"]
        if resource not in self._watches:
            raise Failed(f"{self._me} does not watch the files of {resource}")

        self._fetch(request["source"])
        installer = Installer(self._open(resource))
        changes = installer.copy(request["source"], is_preview=request["is_preview"])
        channel.send(model.CopyReply(changes=changes))


def _list_own_edits(snapshots: _Snapshots) -> list[str]:
    running = (snapshot for snapshot in snapshots.values() if snapshot.started_s)
    return [own.file.fingerprint for snapshot in running for own in snapshot.paths.values()]


def _start_thread(target: Callable[..., None], *arguments: object) -> None:
    threading.Thread(target=target, args=arguments, daemon=True).start()


def _check_readiness() -> None:
    with suppress(PcsxError), Client() as client:  # the daemon reports a round that fails
        client.call(CheckReadiness())
