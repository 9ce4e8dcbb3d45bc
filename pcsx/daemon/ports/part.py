"""The base class of a member's components (*parts*), and the notifications between them.

A part can have a timer, handle messages from other members, and subscribe to *news*: committed log
facts, and the local notifications defined here.
"""

from collections.abc import Callable, Mapping
from typing import Any

from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect
from pcsx.values import Now

type MessageHandler = Callable[[int, Any, Now], list[Effect]]
"""Handles a message from a node, given the sender's id, the message and the time."""
type NewsHandler = Callable[[Any, Now], list[Effect]]
"""Handles a committed log entry, or one of the notifications below."""


class MemberPart:
    """A component of a member. Subclasses override what they need; `member/parts.py` calls it."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when `tick` is due; None: never."""
        return None

    def tick(self, now: Now) -> list[Effect]:
        """Do the work that is due. Called only once `deadline_ms` has been reached."""
        return []

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handler of each kind of message that this part receives."""
        return {}

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handler of each kind of news that this part subscribes to."""
        return {}


@dataclass(frozen=True, slots=True)
class CibApplied:
    """The committed CIB has changed, and the settings in it have been read."""


@dataclass(frozen=True, slots=True)
class LedgerRestored:
    """The replicated state (*ledger*) was restored from a snapshot. `CibApplied` follows."""


@dataclass(frozen=True, slots=True)
class EntryFailed:
    """The entry *index* of *term* cannot be applied to the ledger."""

    index: int
    term: int
    error: Exception


@dataclass(frozen=True, slots=True)
class FencingEnded:
    """The result of the fencing operation numbered *case* has been committed."""

    case: int


@dataclass(frozen=True, slots=True)
class StatusStored:
    """The member *node* has sent its status, with these transient *attributes*."""

    node: int
    attributes: tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class WitnessGranted:
    """The witness has echoed this node's clock stamp, which renews the node's lease."""

    stamp_ms: int


@dataclass(frozen=True, slots=True)
class WitnessGrantAge:
    """The witness's answer to the query of *asked_ms*: it has not renewed the lease of *node*."""

    asked_ms: int
    node: int
    age_ms: int


@dataclass(frozen=True, slots=True)
class BecameLeader:
    """This node has become the Raft leader."""
