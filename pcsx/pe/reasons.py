"""The reasons for scheduling decisions, recorded during a run and formatted on request.

A `Note` is a plain tuple, which is cheap to append. A `Transition` holds the same data as a
`Reason`, whose `sentence` explains the decision and names the constraint, failure or rule behind
it.
"""

from enum import StrEnum
from typing import Final

from pcsx.common.lean import dataclass

Note = tuple["Why", str, str, tuple[str | int, ...]]
"""(decision, resource or empty, node or empty, facts for the sentence)."""


class Why(StrEnum):
    """The kinds of decision. `_SENTENCES` shows what each means, and which facts it has."""

    PLACED = "placed"
    STAYS = "stays"
    NO_NODE = "no-node"
    LOCATION = "location"
    LOCATION_RULE = "location-rule"
    STICKINESS = "stickiness"
    COLOCATED = "colocated"
    COLOCATED_APART = "colocated-apart"
    PRIMARY_NOWHERE = "primary-nowhere"
    ROLE_NOWHERE = "role-nowhere"
    DEPENDENT_WISH = "dependent-wish"
    BELONGS = "belongs"
    BELONGS_NOWHERE = "belongs-nowhere"
    MEMBER_WISH = "member-wish"
    FAILED_TOO_OFTEN = "failed-too-often"
    FAILED_STOP = "failed-stop"
    FAILED_HERE = "failed-here"
    FAILED_EVERYWHERE = "failed-everywhere"
    RETRY_PLANNED = "retry-planned"
    RETRYING = "retrying"
    KEPT_OFF = "kept-off"
    NOT_INSTALLED = "not-installed"
    UNHEALTHY = "unhealthy"
    CHECK_FAILS = "check-fails"
    CHECK_WAIVED = "check-waived"
    CHECK_PENDING = "check-pending"
    CHECK_FAILURES_WAIVED = "check-failures-waived"
    UNREACHABLE = "unreachable"
    TRIED_LAST = "tried-last"
    NO_WATCHDOG = "no-watchdog"
    NO_LEASE = "no-lease"
    DATA_ELSEWHERE = "data-elsewhere"
    LAST_NODE = "last-node"
    STALE_COPY = "stale-copy"
    FURTHEST_AHEAD = "furthest-ahead"
    NOT_SERVING = "not-serving"
    TICKET = "ticket"
    LOCKED = "locked"
    NO_CAPACITY = "no-capacity"
    NODE_UNAVAILABLE = "node-unavailable"
    STANDBY_AFTER_FAILURE = "standby-after-failure"
    CLONE_FULL = "clone-full"
    DISABLED = "disabled"
    STOP_ALL = "stop-all"
    UNMANAGED = "unmanaged"
    BLOCKED = "blocked"
    REMOVED = "removed"
    AWAITS_REMOVAL = "awaits-removal"
    MULTIPLE_ACTIVE = "multiple-active"
    SURPLUS_COPY = "surplus-copy"
    PROMOTED = "promoted"
    NOT_PROMOTED = "not-promoted"
    FENCED = "fenced"
    CANNOT_FENCE = "cannot-fence"
    RESTARTED = "restarted"
    RELOADED = "reloaded"
    MIGRATION_FAILED = "migration-failed"
    MIGRATION_UNPROBED = "migration-unprobed"
    MIGRATION_UNKNOWN = "migration-unknown"
    MIGRATION_UNFINISHED = "migration-unfinished"
    MIGRATION_INTERRUPTED = "migration-interrupted"
    KEPT_FOR = "kept-for"
    NO_MEMORY = "no-memory"
    NO_HOST_WITH_MEMORY = "no-host-with-memory"
    STOPPED = "stopped"
    NO_QUORUM = "no-quorum"


class QuorumBlock(StrEnum):
    """The reason of an action that cannot run without quorum, in Pacemaker's words."""

    STOP = "no quorum"
    FREEZE = "quorum freeze"


_SENTENCES: Final[dict[Why, str]] = {
    Why.PLACED: "{rsc} is placed on {node}, which has the best score ({0}).",
    Why.STAYS: "{rsc} stays on {node} because no other node has a better score ({0}).",
    Why.NO_NODE: "{rsc} is not running because no node can run it.",
    Why.LOCATION: "Location constraint {0} gives {rsc} a score of {1} on {node}.",
    Why.LOCATION_RULE: "A rule in location constraint {0} gives {rsc} a score of {1} on {node}.",
    Why.STICKINESS: "{rsc} is active on {node} and its resource-stickiness is {0}.",
    Why.COLOCATED: "Colocation constraint {0} ({1}) places {rsc} with {2}, on {node}.",
    Why.COLOCATED_APART: (
        "Colocation constraint {0} ({1}) keeps {rsc} away from {2}, which is on {node}."
    ),
    Why.PRIMARY_NOWHERE: "Colocation constraint {0} places {rsc} with {1}, which is not running.",
    Why.ROLE_NOWHERE: (
        "Colocation constraint {0} places {rsc} with the promoted instance of {1}, but no "
        "instance is promoted."
    ),
    Why.DEPENDENT_WISH: (
        "{1} must run with {rsc} (colocation {0}), so the preferences of {1} are also taken into "
        "account."
    ),
    Why.BELONGS: "{rsc} is colocated with {0} on {node}.",
    Why.BELONGS_NOWHERE: "{rsc} is colocated with {0}, which is not running.",
    Why.MEMBER_WISH: (
        "{0} is colocated with {rsc}, so the preferences of {0} are also taken into account."
    ),
    Why.FAILED_TOO_OFTEN: (
        "{rsc} failed {0} times on {node}, and its migration-threshold is {1}. Fix the cause, "
        "then run pcsx resource cleanup."
    ),
    Why.FAILED_STOP: "{rsc} could not be stopped on {node}.",
    Why.FAILED_HERE: "{rsc} cannot run on {node}, because {0} failed there: {1}.",
    Why.FAILED_EVERYWHERE: "{rsc} cannot run on any node, because {0} failed on {node}: {1}.",
    Why.RETRY_PLANNED: "{rsc} is not running anywhere, and will be retried after a pause.",
    Why.RETRYING: "{rsc} is not running anywhere, so its failures are cleared.",
    Why.KEPT_OFF: (
        "{0} is suspended, because {1}. Fix the cause, then run pcsx resource cleanup {0}."
    ),
    Why.NOT_INSTALLED: "The agent of {rsc} cannot run on {node}: {0}.",
    Why.UNHEALTHY: "The node health attributes of {node} add {0} to the score of {rsc}.",
    Why.CHECK_FAILS: (
        "The health check {0} of {rsc} is failing on {node}, but passes on another node."
    ),
    Why.CHECK_WAIVED: (
        "{rsc} stays on {node} because its health check {0} is failing on every node that could "
        "take over."
    ),
    Why.CHECK_PENDING: "Health check '{0}' for {rsc} has not yet passed on {node}.",
    Why.CHECK_FAILURES_WAIVED: (
        "The health checks of {rsc} have failed {0} times on {node}, but no other node can run "
        "the resource."
    ),
    Why.NO_LEASE: "{rsc} cannot start on {node} without a fence device or watchdog, because {0}.",
    Why.NO_WATCHDOG: "{node} is tried last, because it has no working watchdog to fence it.",
    Why.LAST_NODE: "{rsc} returns to {node}, where it ran before that node was restarted.",
    Why.UNREACHABLE: "{rsc} avoids {node}, because the other nodes could not reach it there.",
    Why.TRIED_LAST: "{node} is tried last, because the readiness checks of {0} failed there.",
    Why.STALE_COPY: "{rsc} is not promoted on {node} until its copy there is up to date.",
    Why.FURTHEST_AHEAD: "{rsc} is promoted on {node}, because its copy there is furthest ahead.",
    Why.NOT_SERVING: "{rsc} avoids {node}, because {0} is not serving there.",
    Why.TICKET: "{rsc} depends on the ticket {0} (constraint {1}), which is {2}.",
    Why.DATA_ELSEWHERE: "{rsc} cannot run on {node}, because its local data is on {0}.",
    Why.LOCKED: "{rsc} is locked to {node}, which was shut down cleanly (shutdown-lock).",
    Why.NO_CAPACITY: "{node} does not have enough capacity left for {rsc}.",
    Why.NODE_UNAVAILABLE: "{node} cannot run resources: {0}.",
    Why.STANDBY_AFTER_FAILURE: "{node} cannot run resources: {0}.",
    Why.CLONE_FULL: "{rsc} is not needed, because {0} instances are already running.",
    Why.DISABLED: "{rsc} is disabled (target-role={0}).",
    Why.STOP_ALL: "{rsc} is stopped because the cluster option stop-all-resources is set.",
    Why.UNMANAGED: "{rsc} is unmanaged ({0}), so the cluster leaves it alone.",
    Why.BLOCKED: "{rsc} is blocked: {0}.",
    Why.REMOVED: "{rsc} is no longer configured, and will be stopped{on_node}.",
    Why.AWAITS_REMOVAL: "{rsc} cannot run until {0}, which is no longer configured, has stopped.",
    Why.SURPLUS_COPY: "{rsc} is stopped on {node}, and its copy on {0} keeps running.",
    Why.MULTIPLE_ACTIVE: "{rsc} was found active on {0} nodes; multiple-active is {1}.",
    Why.PROMOTED: (
        "{rsc} is promoted on {node} because its promotion score {0} is among the highest."
    ),
    Why.NOT_PROMOTED: "{rsc} is not promoted{on_node}: {0}.",
    Why.FENCED: "{node} is fenced ({0}): {1}.",
    Why.CANNOT_FENCE: "{node} must be fenced, but cannot be: {0}.",
    Why.RESTARTED: "{rsc} will be restarted on {node}: {0}.",
    Why.RELOADED: "{rsc} will be reloaded on {node} because its parameters changed.",
    Why.MIGRATION_FAILED: (
        "{rsc} keeps running on {node}, because its live migration to {0} failed ({1}). To try "
        "again, fix the cause and run pcsx resource cleanup {rsc}."
    ),
    Why.MIGRATION_UNPROBED: (
        "The live migration of {rsc} from {0} to {1} failed ({2}). The resource will not be "
        "stopped or started until both nodes have been probed."
    ),
    Why.MIGRATION_UNKNOWN: (
        "The live migration of {rsc} from {0} to {1} failed ({2}), and probes have not shown "
        "which node is running it. The cluster will keep probing, and will not stop or start the "
        "resource in the meantime."
    ),
    Why.MIGRATION_UNFINISHED: "{rsc} must complete its live migration to {node} first.",
    Why.MIGRATION_INTERRUPTED: (
        "{rsc} was migrating to {0} when {node} was lost. It is waiting for {node} to be fenced."
    ),
    Why.KEPT_FOR: "{rsc} stays on {node}, because {0} needs it there.",
    Why.NO_MEMORY: "{node} has {1} MiB of memory available for guests, but {rsc} needs {0} MiB.",
    Why.NO_HOST_WITH_MEMORY: (
        "{rsc} keeps running on {node}, because no other host has {0} MiB of memory available for "
        "it."
    ),
    Why.STOPPED: "{rsc} is stopped on {node}: {0}.",
    Why.NO_QUORUM: "The partition has no quorum, and no-quorum-policy is {0}.",
}


@dataclass(frozen=True, slots=True)
class Reason:
    """One decision: what, for which resource, on which node, and the facts behind it."""

    why: Why
    resource: str = ""
    node: str = ""
    facts: tuple[str | int, ...] = ()

    @property
    def sentence(self) -> str:
        """Return the decision as a sentence."""
        on_node = f" on {self.node}" if self.node else ""  # an instance may have no node
        return _SENTENCES[self.why].format(
            *self.facts, rsc=self.resource, node=self.node, on_node=on_node
        )

    def to_json(self) -> dict[str, object]:
        """Return the decision for `--json`, with the code under which it was released."""
        why = Why.NODE_UNAVAILABLE if self.why is Why.STANDBY_AFTER_FAILURE else self.why
        return {
            "why": why.value,
            "resource": self.resource,
            "node": self.node,
            "facts": list(self.facts),
            "sentence": self.sentence,
        }
