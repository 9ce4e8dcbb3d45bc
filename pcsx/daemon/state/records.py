"""`ActionOrder`, an operation that the DC asks a node to run, and `OpRecord`, its result.

Their fields correspond to those of the CIB's operation history.
"""

from dataclasses import replace
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.pe.transition import MOVES
from pcsx.text.released_texts import STILL_PROMOTED

RELOADED: Final = "reloaded"
"""The reason in the record of a reload, whose task is `start` or `promote`."""
STARTS: Final = MOVES | {"start", "promote"}
"""Tasks that make a resource run. A node begins them only while the leader's lease is valid."""

_MAY_BE_PROMOTED: Final = "#may-be-promoted"

OrderId = tuple[int, int, int]
"""The term, transition and action of an order.

It is unique only among the orders to one node: the DCs of two partitions may use the same.
"""


@dataclass(frozen=True, slots=True)
class ActionOrder:
    """An action of a transition, as the DC sends it to the node that carries it out.

    A node refuses terms below the newest it has seen.
    *task* is the argument of the agent, or `cancel` (of *operation* at *interval_ms*), or `delete`
    (the history). *params* and *meta* are as in `GraphAction`.
    """

    term: int
    transition: int
    action: int
    resource: str
    task: str
    key: str
    agent: tuple[str, str, str]
    params: tuple[tuple[str, str], ...]
    meta: tuple[tuple[str, str], ...]
    interval_ms: int
    timeout_ms: int
    target_rc: int | None = None
    instance: str = ""
    lock_s: int = 0
    """Since when (epoch seconds) a shutdown lock binds the resource to its node; 0: no lock."""

    @property
    def id(self) -> OrderId:
        """Return what identifies the order, here and in its result."""
        return self.term, self.transition, self.action


@dataclass(frozen=True, slots=True)
class OpRecord:
    """The last result of one operation (its *key* at *interval_ms*) of a resource on a node."""

    resource: str
    agent: tuple[str, str, str]
    key: str
    task: str
    interval_ms: int
    call: int
    """The call id. It increases until the daemon restarts, and the highest is the current record.
    """
    rc: int
    status: int
    reason: str
    term: int
    transition: int
    action: int
    target_rc: int
    changed_s: int
    """When the present result was first seen, in epoch seconds."""
    exec_ms: int
    queue_ms: int
    digest: str
    restart_params: str = ""
    """Parameters that force a restart, separated and enclosed by blanks; empty: all do."""
    restart_digest: str = ""
    secure_params: str = ""
    secure_digest: str = ""
    migrate_source: str = ""
    migrate_target: str = ""
    """A stop has a code here instead (`may_be_promoted`), because the log fixes the format."""
    lock_s: int = 0
    """Since when (epoch seconds) a shutdown lock binds the stopped resource here; 0: no lock."""

    @property
    def may_be_promoted(self) -> bool:
        """Whether this is a failed stop of an instance that has not been seen demoted."""
        if self.task != "stop":
            return False
        # Without the sentence, a record that 0.7.0 has stored would allow a second promotion.
        return self.migrate_target == _MAY_BE_PROMOTED or STILL_PROMOTED.matches(self.reason)

    def as_possibly_promoted(self) -> OpRecord:
        """Return this failed stop with `may_be_promoted`, and with a reason that says so."""
        reason = "; ".join(filter(None, (self.reason, STILL_PROMOTED.wording())))
        return replace(self, reason=reason, migrate_target=_MAY_BE_PROMOTED)
