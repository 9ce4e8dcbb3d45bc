"""The outcomes that the state machines for cluster setup and joining return to the daemon.

A *survey* is the request by which a setup queries a node's state.
"""

from __future__ import annotations

from typing import Any, Final

from pcsx.common.lean import dataclass
from pcsx.daemon.ports.dialogue import Credentials
from pcsx.errors import Finding, PcsxError
from pcsx.ring.cipher_suites import CipherSuite
from pcsx.ring.config import RingConfig

VERSION: Final = 1
"""The version of the setup protocol. A node with a different version is rejected."""


@dataclass(frozen=True, slots=True)
class ProgressLine:
    """Progress for the waiting user: the *stage*, and what happened."""

    stage: str
    text: str


@dataclass(frozen=True, slots=True)
class Compare:
    """Ask the user here whether *node* (or the machine that connected) shows the same *digits*."""

    node: str
    digits: str


@dataclass(frozen=True, slots=True)
class TriesUsedUp:
    """The machine at *peer* has exceeded the handshakes that `pcsx cluster accept` allows."""

    peer: str


@dataclass(frozen=True, slots=True)
class EnterCluster:
    """Start the cluster whose state has just been stored on this node."""


@dataclass(frozen=True, slots=True)
class AskSurvey:
    """Check this machine for other managers, then answer the survey on *stream*."""

    stream: int


@dataclass(frozen=True, slots=True)
class Founded:
    """The cluster is formed, or this node has joined it."""

    config: RingConfig
    warnings: tuple[Finding, ...]
    by_another: bool = False
    """Whether an identical setup on another node has formed it."""


@dataclass(frozen=True, slots=True)
class SetupFailed:
    """The cluster was not formed, or this node did not join. Every node is as it was."""

    error: PcsxError


@dataclass(frozen=True, slots=True)
class JoinRequested:
    """A node that has authenticated with *token* asks to join; answer on *stream*.

    *host* is its address and *key* its public key. In *question* it describes itself.
    """

    stream: int
    token: bytes
    host: str
    key: bytes
    question: dict[str, Any]
    suite: CipherSuite = CipherSuite.DEFAULT
    """The cipher suite of the channel, and so of *key*."""


@dataclass(frozen=True, slots=True)
class PeerRequest:
    """A request from the node with the public *key*, which claims to be in *cluster*.

    Reply on *stream*. *host* is the node's address. *serial* is the serial number of a valid
    admission proof, which shows that a node unknown here was admitted, or 0.
    """

    stream: int
    cluster: str
    key: bytes
    question: dict[str, Any]
    host: str = ""
    serial: int = 0
    suite: CipherSuite = CipherSuite.DEFAULT
    """The cipher suite of the channel, and so of *key*."""


Outcome = (
    ProgressLine
    | Compare
    | TriesUsedUp
    | EnterCluster
    | AskSurvey
    | Founded
    | SetupFailed
    | JoinRequested
    | PeerRequest
)


def describe(own: Credentials, cluster: str) -> dict[str, Any]:
    """Return the description of this daemon for `pcsx cluster discover` and status."""
    me = own.me
    return {
        "name": me.name,
        "address": me.address,
        "port": me.port,
        "fingerprint": own.fingerprint,
        "cipher_suite": own.suites[0].value,
        "cluster": cluster,
        "version": me.version,
    }
