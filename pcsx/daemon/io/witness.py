"""The witness daemon's I/O: its event loop, and its files for identity, votes and tokens.

A witness is a tie-breaking voter that runs no resources. For each cluster that it serves, it stores
a `VoterState`: the cluster's configuration, and the witness's term and vote there. The state
directory contains `identity.key`, `seats/UUID.json` and `tokens.json`. The state is synced to disk
before any message that depends on it is sent. The logic is in `daemon/witness/witness.py`.
"""

import asyncio
import contextlib
import fcntl
import json
import os
import signal
import time
from collections import deque
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

from pcsx.common.lean import dataclass
from pcsx.daemon.effects import CloseStream, SendStream, TrustStream
from pcsx.daemon.events import StreamClosed, StreamData, StreamOpened
from pcsx.daemon.io.fips_mode import usable_suites
from pcsx.daemon.io.state import StateDirectory
from pcsx.daemon.io.state_lock import lock_state_directory
from pcsx.daemon.io.streams import Streams
from pcsx.daemon.io.world import log, notify
from pcsx.daemon.witness.witness import (
    MESSAGE_MAX,
    UseToken,
    VoterStateWritten,
    WitnessEffect,
    WitnessEvent,
    WitnessServer,
    WriteVoterState,
)
from pcsx.errors import Failed
from pcsx.ring.cipher_suites import CipherSuite
from pcsx.ring.port import Note
from pcsx.ring.transport.first_trust import Token, digest_of, public_of
from pcsx.ring.witness import VoterState
from pcsx.system.files import sync, write_atomically

TOKENS_MAX: Final = 64
_NO_CLUSTER: Final = "0" * 32
"""Replaces the cluster's UUID in a witness's tokens, which are valid for any cluster."""


@dataclass(frozen=True, slots=True)
class WitnessSettings:
    """The state directory of a witness, and the address where it listens."""

    state_dir: str
    address: str
    port: int


class Files:
    """The files of a witness. Tokens may be created while its daemon is running.

    The daemon may run as its own user while root creates tokens. Files that root writes are then
    given to the directory's owner, and root follows no symbolic link there.
    """

    def __init__(self, path: str) -> None:
        self.path = Path(path)

    def create_directories(self) -> None:
        """Create the directories; raise `Failed` if that is not possible."""
        try:
            (self.path / "seats").mkdir(mode=0o700, parents=True, exist_ok=True)
        except OSError as error:
            text = f"cannot store state in {self.path}: {error.strerror}"
            hint = "Run it as root, or choose another directory with --state-dir."
            raise Failed(text, hint) from error

    def read_voter_states(self) -> dict[str, VoterState]:
        """Return the voter state of each cluster by its UUID; raise `Failed` if one is damaged.

        A witness that has forgotten its vote must not continue as the same voter.
        """
        states = {}
        seats = self.path / "seats"
        # `glob` would take a directory that it cannot read for an empty one.
        files = sorted(seats.iterdir()) if seats.exists() else []
        for file in (file for file in files if file.suffix == ".json"):
            try:
                states[file.stem] = VoterState.from_bytes(file.read_bytes())
            except (OSError, ValueError, KeyError, TypeError, AttributeError) as error:
                text = f"the vote file {file} cannot be read: {error}"
                hint = (
                    "Delete the file. Then, in the cluster that it belongs to, run pcsx quorum "
                    "witness remove and add the witness again."
                )
                raise Failed(text, hint) from error
        return states

    def _match_directory_owner(self, file: Path) -> None:
        """Change the owner of *file* to the directory's owner, if they differ."""
        owner = self.path.stat()
        current = file.lstat()
        if (current.st_uid, current.st_gid) != (owner.st_uid, owner.st_gid) and os.geteuid() == 0:
            os.lchown(file, owner.st_uid, owner.st_gid)

    def write_voter_state(self, cluster: str, data: bytes) -> None:
        """Write the voter state of *cluster* durably and atomically."""
        write_atomically(self.path / "seats" / f"{cluster}.json", data)

    def forget(self, cluster: str) -> None:
        """Delete the voter state of *cluster*."""
        (self.path / "seats" / f"{cluster}.json").unlink()
        sync(self.path / "seats")

    @contextlib.contextmanager
    def _tokens(self) -> Iterator[list[dict[str, Any]]]:
        """Yield the valid tokens for changes, and write them afterwards if necessary."""
        flags = os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW | os.O_NONBLOCK
        with open(os.open(self.path / "tokens.lock", flags, 0o600), "wb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            self._match_directory_owner(self.path / "tokens.lock")
            file = self.path / "tokens.json"
            stored: list[dict[str, Any]] = []
            with contextlib.suppress(OSError, ValueError):
                stored = json.loads(file.read_bytes())
            valid = [token for token in stored if token["until_s"] > time.time()]
            before = json.dumps(valid)
            yield valid
            if json.dumps(valid) != before or valid != stored:
                write_atomically(file, json.dumps(valid[-TOKENS_MAX:]).encode())
                self._match_directory_owner(file)

    def token_secret(self, id: bytes) -> bytes | None:
        """Return the secret of the token *id*, or None if the token is not valid."""
        with self._tokens() as tokens:
            return next(
                (bytes.fromhex(entry["shared"]) for entry in tokens if entry["id"] == id.hex()),
                None,
            )

    def add_token(self, token: Token, until_s: int) -> None:
        """Add *token*, which admits one cluster until *until_s*."""
        with self._tokens() as tokens:
            tokens.append({"id": token.id.hex(), "shared": token.shared.hex(), "until_s": until_s})

    def valid_tokens(self) -> dict[str, int]:
        """Return when each valid token expires, by its id."""
        with self._tokens() as tokens:
            return {entry["id"]: entry["until_s"] for entry in tokens}

    def use_token(self, id: bytes) -> None:
        """Delete the used or revoked token *id*."""
        with self._tokens() as tokens:
            tokens[:] = [entry for entry in tokens if entry["id"] != id.hex()]


def new_token(
    files: Files,
    identity: bytes,
    hints: tuple[str, ...],
    ttl_s: int,
    suite: CipherSuite = CipherSuite.DEFAULT,
) -> str:
    """Return a token that admits one cluster with the cipher *suite* within *ttl_s*.

    *hints* are addresses of this witness: `HOST PORT`.
    """
    issuer = digest_of(public_of(identity, suite), suite)
    token = Token(_NO_CLUSTER, issuer, os.urandom(16), hints, suite)
    files.add_token(token, int(time.time()) + ttl_s)
    return token.to_text()


def read_ms() -> int:
    """Return CLOCK_BOOTTIME in ms. Leases use this clock because it also runs during a suspend."""
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1_000_000


class WitnessDaemon:
    """Runs a `WitnessServer`. `run` returns the exit status after SIGTERM."""

    def __init__(self, settings: WitnessSettings) -> None:
        self._settings = settings
        self.files = Files(settings.state_dir)
        self.files.create_directories()
        lock_state_directory(settings.state_dir)
        self._state = StateDirectory(settings.state_dir)

        states = self.files.read_voter_states()
        key = self.files.path / "identity.key"
        if states and not key.exists():
            raise Failed(
                f"this witness's identity key {key} is missing",
                f"Restore the key. Alternatively, delete {self.files.path / 'seats'}, and then "
                "run pcsx quorum witness remove and add the witness again in each cluster.",
            )

        self._server = WitnessServer(
            identity=self._state.identity(),
            entropy=os.urandom,
            states=states,
            tokens=self._token_secret,
            now_ms=read_ms(),
            suites=usable_suites(),
        )

        self._used_tokens: set[bytes] = set()
        """Tokens used since the start. They are no longer valid, even if the disk has failed."""
        self._queue: deque[WitnessEvent] = deque()
        self._wake: asyncio.Event | None = None
        self._is_stopping = False
        self._writes: set[asyncio.Task[None]] = set()

    def _token_secret(self, id: bytes) -> bytes | None:
        """Return the secret of a valid token, or None. A disk error does not stop the daemon."""
        if id in self._used_tokens:
            return None
        try:
            return self.files.token_secret(id)
        except OSError as error:
            log("witness", f"cannot read the tokens: {error}")
            return None

    def _feed(self, event: StreamOpened | StreamData | StreamClosed | VoterStateWritten) -> None:
        self._queue.append(event)
        if self._wake is not None:
            self._wake.set()

    def _request_stop(self) -> None:
        self._is_stopping = True
        if self._wake is not None:
            self._wake.set()

    async def run(self) -> int:
        """Serve until SIGTERM; raise OSError if the address cannot be used."""
        self._wake = asyncio.Event()
        loop = asyncio.get_running_loop()
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, self._request_stop)

        streams = Streams(self._feed, message_max=MESSAGE_MAX)
        await streams.listen(self._settings.address, self._settings.port)
        log(
            "witness",
            f"listening on {self._settings.address or 'all addresses'}, port {self._settings.port}",
        )
        notify("serving", ready=True)

        while not self._is_stopping:
            await self._wake.wait()
            self._wake.clear()
            while self._queue:
                for effect in self._server.step(self._queue.popleft(), read_ms()):
                    self._perform(effect, streams)

        notify("stopping", stopping=True)
        await streams.stop()
        if self._writes:
            await asyncio.wait(self._writes)
        return 0

    def _perform(self, effect: WitnessEffect, streams: Streams) -> None:
        match effect:
            case SendStream() | TrustStream() | CloseStream():
                streams.perform(effect)
            case WriteVoterState():
                task = asyncio.get_running_loop().create_task(self._write_voter_state(effect))
                self._writes.add(task)
                task.add_done_callback(self._writes.discard)
            case UseToken(id):
                self._used_tokens.add(id)
                try:
                    self.files.use_token(id)
                except OSError as error:
                    log(
                        "witness",
                        f"cannot mark a token as used: {error.filename}: {error.strerror}",
                    )
            case Note(who, text, priority):
                log(who, text, priority)

    async def _write_voter_state(self, order: WriteVoterState) -> None:
        failure = ""
        try:
            await asyncio.to_thread(self.files.write_voter_state, order.cluster, order.data)
        except OSError as error:
            failure = error.strerror or str(error)
        self._feed(VoterStateWritten(order.cluster, failure))


def describe_clusters(files: Files) -> list[dict[str, Any]]:
    """Describe the clusters that this witness serves, for `pcsx witness status`."""
    return [
        {
            "cluster": state.config.name,
            "uuid": cluster,
            "nodes": [str(node.name) for node in state.config.nodes],
            "term": state.term,
            "voted_for": _voted_for_name(state),
            "last_index": state.last_index,
        }
        for cluster, state in files.read_voter_states().items()
    ]


def _voted_for_name(state: VoterState) -> str:
    names = {node.id: str(node.name) for node in state.config.nodes}
    return names.get(state.voted_for, "")
