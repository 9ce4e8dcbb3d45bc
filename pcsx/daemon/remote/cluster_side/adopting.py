"""Adds a machine that is in no cluster as a remote node, authenticated by the bootstrap key.

First the machine stores its credentials and the cluster's configuration. Then its public key is
committed to the log, and only then is the machine told to start. If the commit fails, the machine
deletes everything and keeps waiting to join a cluster. A machine that already has this name in the
cluster is only checked for reachability.
"""

from collections.abc import Callable, Iterator
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect, ReadKey
from pcsx.daemon.events import KeyRead
from pcsx.daemon.ports.dialogue import Credentials, Dialogue, StreamEvent
from pcsx.daemon.remote.credentials import RemoteCredentials
from pcsx.errors import Failed
from pcsx.ring.config import Address
from pcsx.values import Now

ADOPT_MS: Final = 15_000


@dataclass(frozen=True, slots=True)
class Adopted:
    """The machine with the public *key* has stored its credentials and waits for the log."""

    key: bytes


type AdoptionAnswer = Callable[[Adopted | Failed, Now], list[Effect]]


class Adoption:
    """The exchange by which a waiting machine becomes a remote node."""

    def __init__(
        self,
        remote: RemoteCredentials,
        address: Address,
        own: Credentials,
        numbers: Iterator[int],
        answer: AdoptionAnswer,
        until_ms: int,
        known: tuple[bytes, ...] = (),
    ) -> None:
        """*known* are the keys of the machine that already has this name, if there is one."""
        self.until_ms = until_ms
        self._existing_keys = known
        self._remote = remote
        self._address = address
        self._credentials = own
        self._numbers = numbers
        self._answer = answer
        self._dialogue: Dialogue | None = None
        self.is_over = False

    def begin(self) -> list[Effect]:
        """Connect to the machine that has the name, or read the bootstrap key for a new one."""
        if not self._existing_keys:
            return [ReadKey(next(self._numbers))]
        self._dialogue = Dialogue(
            self._numbers,
            [self._address],
            self._credentials.by_node_key(self._remote.config.cluster),
            accepts_key=self._existing_keys.__contains__,
            question={"ask": "present"},
        )
        return self._dialogue.connect()

    def step(self, event: KeyRead | StreamEvent, now: Now) -> list[Effect]:
        """Handle an event."""
        if isinstance(event, KeyRead):
            return self._on_key_read(event, now)
        if self._dialogue is None:
            return []
        result = self._dialogue.step(event)
        if result.end is not None and self._existing_keys and not self.is_over:
            # It is another machine, or this one has left the cluster.
            self._existing_keys = ()
            self._dialogue = None
            return [*result.effects, *self.begin()]
        if result.end is not None:
            return [*result.effects, *self._fail_unreachable(result.reason, now)]
        if result.message is None or self.is_over:
            return result.effects
        if "error" in result.message:
            return [*result.effects, *self._fail(Failed(str(result.message["error"])), now)]
        self.is_over = True
        return [*result.effects, *self._answer(Adopted(self._dialogue.peer_key), now)]

    def _on_key_read(self, event: KeyRead, now: Now) -> list[Effect]:
        if event.key is None:
            hint = "Put the same 32-byte key in /etc/pcsx/bootstrap.key on both machines."
            return self._fail(
                Failed(f"this node has no usable bootstrap key: {event.problem}", hint), now
            )
        self._dialogue = Dialogue(
            self._numbers,
            [self._address],
            self._credentials.by_bootstrap(event.key),
            question={"ask": "serve", "seat": self._remote.to_bytes().decode()},
        )
        return self._dialogue.connect()

    def _fail_unreachable(self, reason: str, now: Now) -> list[Effect]:
        where = f"{self._address.host} port {self._address.port}"
        hint = (
            "Check that pcsx on that machine is waiting to join a cluster, that it has the same "
            "bootstrap key, and that its port is open."
        )
        return self._fail(Failed(f"{where} cannot be added: {reason}", hint), now)

    def on_timeout(self, now: Now) -> list[Effect]:
        """Fail the adoption, because it has timed out."""
        return self._fail_unreachable("it is not responding", now)

    def _fail(self, error: Failed, now: Now) -> list[Effect]:
        if self.is_over:
            return []
        self.is_over = True
        return [*self.finish(start_remote=False), *self._answer(error, now)]

    def finish(self, *, start_remote: bool) -> list[Effect]:
        """Tell the machine to start as a remote node (*start_remote*), or else to roll back."""
        dialogue = self._dialogue
        self._dialogue = None
        if dialogue is None:
            return []
        return [*dialogue.ask({"ask": "begin" if start_remote else "release"}), *dialogue.close()]
