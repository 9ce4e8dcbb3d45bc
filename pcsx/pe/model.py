"""The working set of one scheduler run: nodes, resources, actions and constraints.

It only holds data. The other modules of `pe` fill and modify it, and it is discarded after the run.
Scores are ints, durations are in milliseconds, and times are in epoch seconds. Lists are in order
of creation; where Pacemaker processes the newest first, use `reversed`.

These packages fill it:

- `read/`: options, nodes, resources, operation histories, parameters and fail counts.
- `constraints/` and `assign/`: constraints, `Resource.allowed`, `assigned` and `next_role`.
- `actions/`: the actions and the ordering links between them.
"""

from collections.abc import Iterator
from dataclasses import field
from enum import IntEnum, StrEnum
from typing import Any, Final
lazy from datetime import datetime

from pcsx.cib.properties.cluster_options import DEFAULTS, ClusterOptions
from pcsx.cib.state.status import LOST
from pcsx.common.lean import dataclass
from pcsx.values import INFINITY
lazy from pcsx.cib.objects.document import Document
lazy from pcsx.cib.objects.resources import (
    GroupDefinition,
    Operation,
    PrimitiveDefinition,
    ResourceDefinition,
)
lazy from pcsx.cib.objects.status import HistoryOperation, ResourceOperations
lazy from pcsx.pe.reasons import Note

type ScoreTable = dict["Node", int]
"""Scores by node. A missing node has no entry, which is not the same as 0."""


class Role(IntEnum):
    """The current or planned role of a resource. The values are ordered for comparison."""

    UNKNOWN = 0
    STOPPED = 1
    STARTED = 2
    UNPROMOTED = 3
    PROMOTED = 4

    @property
    def label(self) -> str:
        """Return the role as it is displayed."""
        return _ROLE_LABELS[self]


_ROLE_LABELS = ("Unknown", "Stopped", "Started", "Unpromoted", "Promoted")


class ResourceKind(IntEnum):
    """The kinds of resource, in the order in which colocations sort them."""

    PRIMITIVE = 1
    GROUP = 2
    CLONE = 3
    BUNDLE = 4


class Requires(IntEnum):
    """The condition for a resource to start."""

    NOTHING = 0
    QUORUM = 1
    FENCING = 2
    UNFENCING = 3


class MultipleActive(StrEnum):
    """The reaction to a resource that is active where it should not be."""

    STOP_START = "stop_start"
    STOP_ONLY = "stop_only"
    BLOCK = "block"
    STOP_UNEXPECTED = "stop_unexpected"


class OnFail(IntEnum):
    """The reaction to a failure, in the order of severity."""

    IGNORE = 0
    DEMOTE = 1
    RESTART = 2
    RESET_REMOTE = 3
    RESTART_CONTAINER = 4
    BAN = 5
    BLOCK = 6
    STOP = 7
    STANDBY = 8
    FENCE = 9


SINGLE_KINDS: Final = (ResourceKind.PRIMITIVE, ResourceKind.GROUP)
"""The kinds of top-level resources that run on one node."""


class ResourceDiscovery(IntEnum):
    """Whether a resource may be probed on a node. Constraints can only raise the value."""

    ALWAYS = 0
    NEVER = 1
    EXCLUSIVE = 2


_AVAILABILITY: Final = frozenset(
    ("online", "shutting_down", "unclean", "standby", "in_maintenance")
)
"""The attributes that decide whether a node is available."""


@dataclass(slots=True)
class HostMemory:
    """The memory that a node has available for virtual machines."""

    total_mib: int
    free_mib: int
    """The part that no running or assigned guest uses. It is negative on an overcommitted host."""


@dataclass(slots=True)
class GuestMemory:
    """The size of a guest, and the *hosts* whose memory it uses before the transition."""

    size_mib: int
    hosts: list[Node]


class Node:
    """A cluster node, or a remote node, guest or container that runs resources."""

    __slots__ = (
        "assigned_count",
        "attrs",
        "available",
        "base_score",
        "connection",
        "expected_up",
        "fence_delayed",
        "history_read",
        "id",
        "in_maintenance",
        "index",
        "is_bundle",
        "is_dc",
        "is_pcmk_remote",
        "memory",
        "name",
        "never_probe",
        "online",
        "pending",
        "permanent",
        "priority",
        "recorded_maintenance",
        "remote_fenced",
        "running",
        "seen",
        "shutting_down",
        "sort_key",
        "standby",
        "standby_by_failure",
        "to_be_reset",
        "unclean",
        "utilization",
    )

    available: bool
    """Whether the node can take resources.

    It must be online and clean, and not be in standby, in maintenance or shutting down.
    """

    def __setattr__(self, name: str, value: object) -> None:
        """Keep `available` up to date. It is read far more often than it changes."""
        object.__setattr__(self, name, value)
        if name in _AVAILABILITY:
            object.__setattr__(self, "available", self._is_available())

    def _is_available(self) -> bool:
        return self.online and not (
            self.shutting_down or self.unclean or self.standby or self.in_maintenance
        )

    @property
    def is_lost(self) -> bool:
        """Whether the node is lost, and its services have not been taken over yet."""
        return LOST in self.attrs

    def __init__(self, node_id: str, name: str, *, is_pcmk_remote: bool = False) -> None:
        self.id = node_id
        self.name = name
        self.sort_key: tuple[Any, ...] = ()
        """Key for sorting by name, with numbers compared as numbers. `WorkingSet.nodes` uses it."""
        self.index = -1
        """The position in `WorkingSet.nodes`."""
        self.is_pcmk_remote = is_pcmk_remote
        """A remote, guest or bundle node: it does not run a cluster daemon of its own."""
        self.is_bundle = False
        self.connection: Primitive | None = None
        """The resource that connects to a remote, guest or bundle node."""

        self.base_score = 0
        self.attrs: dict[str, str] = {}
        """Permanent, built-in and transient attributes, as rules see them."""
        self.permanent: dict[str, str] = {}
        self.utilization: dict[str, int] = {}
        """The free capacity."""
        self.memory: HostMemory | None = None

        self.online = False
        self.unclean = False
        self.seen = False
        """Whether its state has been read, or is not needed."""
        self.pending = False
        self.standby = False
        self.standby_by_failure = False
        self.in_maintenance = False
        self.recorded_maintenance = False
        """The maintenance state that a remote node received last, as recorded in its state."""
        self.shutting_down = False
        self.expected_up = False
        self.is_dc = False
        self.never_probe = False

        self.to_be_reset = False
        """A guest or remote node that must be reset before it counts as stopped."""
        self.remote_fenced = False
        """A remote node that has been fenced since its connection failed."""
        self.fence_delayed = False
        """It left the membership: `priority-fencing-delay` applies to its fencing."""

        self.history_read = False
        self.running: list[Primitive] = []
        """The resources that were found active on this node, in the order of discovery."""
        self.assigned_count = 0
        """Number of primitives assigned to this node in this run."""
        self.priority = 0

    @property
    def is_guest(self) -> bool:
        """Return whether the node runs inside a resource: a guest, or a bundle's container."""
        return self.connection is not None and self.connection.launcher is not None

    @property
    def is_remote(self) -> bool:
        """Return whether the node is a machine connected through a connection resource."""
        return self.is_pcmk_remote and not self.is_guest

    def __repr__(self) -> str:
        return f"Node({self.name})"


class Resource:
    """The fields that all kinds of resource have."""

    __slots__ = (
        "actions",
        "actions_by_key",
        "active",
        "agent",
        "allow_migrate",
        "allow_unhealthy_nodes",
        "allowed",
        "assigned",
        "assigned_score",
        "base_id",
        "being_assigned",
        "blocked",
        "bundle_node",
        "children",
        "config",
        "connects",
        "container_attribute_target",
        "counts",
        "critical",
        "dangling",
        "discovery",
        "exclusive_discovery",
        "failed",
        "failure_ignored",
        "failure_timeout_ms",
        "globally_unique",
        "held_in_place",
        "history_name",
        "id",
        "index",
        "instance",
        "internal",
        "is_assigned",
        "is_connection",
        "is_consulted",
        "kept_on",
        "known",
        "launched",
        "launcher",
        "locations",
        "lock_node",
        "lock_s",
        "maintenance",
        "managed",
        "memory",
        "meta",
        "migration_threshold",
        "multiple_active",
        "must_stop",
        "next_role",
        "notify",
        "ops",
        "params_by_node",
        "parent",
        "partial_source",
        "partial_target",
        "pending_node",
        "pending_task",
        "priority",
        "promotable",
        "promoted_locations",
        "promotion_priority",
        "reconnect_ms",
        "reload",
        "removed",
        "requires",
        "role",
        "scratch",
        "start_pending",
        "stickiness",
        "target_role",
        "target_role_text",
        "this_with",
        "tickets",
        "utilization",
        "with_this",
    )

    kind: ResourceKind

    def __init__(self, rsc_id: str, config: ResourceDefinition | None, parent: Collective | None):
        self.id = rsc_id
        """The id in this run. Clone instances have the suffix `:N`."""
        self.base_id = rsc_id
        """The configured id."""
        self.config = config
        self.parent = parent
        self.children: list[Resource] = []
        self.index = -1
        """The position in `WorkingSet.resources`, for top-level resources."""
        self.instance: int | None = None
        """The number of a clone instance, also for the members of a cloned group."""
        self.agent: tuple[str, str, str] = ("", "", "")
        self.ops: tuple[Operation, ...] = ()
        """The configured operations, including those of the template."""
        self.meta: dict[str, str] = {}
        self.params_by_node: dict[Node | None, dict[str, str]] = {}
        """Cached results of `read.parameters.params_of`."""
        self.utilization: dict[str, int] = {}
        self.memory: GuestMemory | None = None

        # From the configuration.
        self.priority = 0
        self.stickiness = 0
        self.migration_threshold = INFINITY
        self.failure_timeout_ms = 0
        self.reconnect_ms = 0
        """The `reconnect_interval` of a remote connection. It replaces the failure timeout."""
        self.requires = Requires.QUORUM
        self.multiple_active = MultipleActive.STOP_START
        self.critical = True
        self.notify = False
        self.allow_migrate = False
        self.allow_unhealthy_nodes = False
        self.container_attribute_target = ""
        self.promotable = False
        """True for a promotable clone and everything in it."""
        self.globally_unique = True
        """False for an anonymous clone and everything in it."""
        self.target_role = Role.UNKNOWN
        """The configured upper limit for `next_role`; UNKNOWN if there is none."""
        self.target_role_text = ""
        self.managed = True
        self.maintenance = False
        self.internal = False
        """Created by the scheduler for a bundle or guest, not configured."""
        self.is_connection = False
        """An `ocf:pacemaker:remote` resource, which connects to a remote or guest node."""
        self.connects: Node | None = None
        """The node that a connection leads to."""
        self.bundle_node: Node | None = None
        """The one node where the inner instance of a bundle's replica may run."""
        self.launcher: Primitive | None = None
        """The container or virtual machine that this resource runs in."""
        self.launched: list[Primitive] = []

        # From the operation histories.
        self.removed = False
        """The resource is only in the histories, no longer in the configuration."""
        self.role = Role.STOPPED
        self.next_role = Role.UNKNOWN
        self.active: list[Node] = []
        """The nodes where it was found active, in the order of discovery."""
        self.known: dict[Node, None] = {}
        """The nodes where its state is known from a probe, in the order of discovery."""
        self.history_name: str | None = None
        """The name in the histories, if it differs from the id."""
        self.failed = False
        self.must_stop = False
        """The resource failed and must stop before it starts again."""
        self.failure_ignored = False
        self.blocked = False
        self.held_in_place = False
        """The resource cannot move, because it might also be running on a broken standby."""
        self.start_pending = False
        self.pending_task: str | None = None
        self.pending_node: Node | None = None
        self.partial_source: Node | None = None
        self.partial_target: Node | None = None
        self.dangling: list[Node] = []
        """The nodes where it must still be stopped after a finished migration."""
        self.lock_node: Node | None = None
        self.lock_s: int | None = None

        # Placement.
        self.allowed: ScoreTable = {}
        self.kept_on: Node | None = None
        """The node that it is pinned to, regardless of scores (`assign/keeping.py`)."""
        self.discovery: dict[Node, ResourceDiscovery] = {}
        """Only values that differ from the default: NEVER on bundle nodes, ALWAYS on others."""
        self.exclusive_discovery = False
        self.locations: list[Location] = []
        self.promoted_locations: list[Location] = []
        self.this_with: list[Colocation] = []
        """The colocations in which this resource is the dependent, sorted by the primary."""
        self.with_this: list[Colocation] = []
        """The colocations in which this resource is the primary, sorted by the dependent."""
        self.tickets: list[TicketEffect] = []
        self.counts: dict[Node, int] = {}
        """For a clone: the number of instances assigned to each node so far."""
        self.promotion_priority = 0
        self.assigned: Node | None = None
        self.assigned_score = 0
        """The score for the assigned node; for an unmanaged resource, the node's own score."""
        self.is_assigned = False
        """The assignment is finished, with or without a node."""
        self.being_assigned = False
        self.is_consulted = False
        """Prevents loops while preferences are collected."""
        self.scratch: Any = None
        """Temporary data of the module that is running."""

        # Actions.
        self.actions: list[Action] = []
        self.actions_by_key: dict[str, list[Action]] = {}
        """The actions by key, oldest first."""
        self.reload = False

    def walk(self) -> Iterator[Resource]:
        """Return this resource and everything in it, parents first."""
        yield self
        for child in self.children:
            yield from child.walk()

    def primitives(self) -> Iterator[Primitive]:
        """Return the primitives in this resource in order; a primitive returns itself."""
        for child in self.children:
            yield from child.primitives()

    @property
    def top(self) -> Resource:
        """Return the outermost resource that contains this one, except bundles."""
        rsc = self
        while rsc.parent is not None and rsc.parent.kind != ResourceKind.BUNDLE:
            rsc = rsc.parent
        return rsc

    @property
    def topmost(self) -> Resource:
        """Return the outermost resource that contains this one, including bundles."""
        rsc = self
        while rsc.parent is not None:
            rsc = rsc.parent
        return rsc

    @property
    def anonymous_clone(self) -> Resource | None:
        """Return the anonymous clone that contains this resource, if any."""
        top = self.top
        return top if top.kind == ResourceKind.CLONE and not top.globally_unique else None

    @property
    def is_fence_device(self) -> bool:
        """Return whether the agent is a fence agent."""
        return self.agent[0] == "stonith"

    @property
    def in_bundle(self) -> bool:
        """Return whether the resource belongs to a bundle."""
        return self.topmost.kind == ResourceKind.BUNDLE

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.id})"


class Primitive(Resource):
    """A single service, or one clone instance of it."""

    __slots__ = ()
    kind = ResourceKind.PRIMITIVE

    def primitives(self) -> Iterator[Primitive]:
        """Return the resource itself."""
        yield self


class Collective(Resource):
    """A resource that consists of other resources."""

    __slots__ = ()


class ResourceGroup(Collective):
    """Members that run on one node and start one after the other."""

    __slots__ = ("collocated", "ordered")
    kind = ResourceKind.GROUP

    def __init__(self, rsc_id: str, config: ResourceDefinition | None, parent: Collective | None):
        super().__init__(rsc_id, config, parent)
        self.ordered = True
        self.collocated = True


class Clone(Collective):
    """Instances of a primitive or group; `children` are the instances."""

    __slots__ = (
        "clone_max",
        "clone_min",
        "clone_node_max",
        "inner",
        "interleave",
        "is_held",
        "notifications",
        "ordered",
        "promoted_max",
        "promoted_node_max",
        "promotion_sorted",
        "scores_added",
    )
    kind = ResourceKind.CLONE

    def __init__(self, rsc_id: str, config: ResourceDefinition | None, parent: Collective | None):
        super().__init__(rsc_id, config, parent)
        self.clone_max = 1
        self.clone_node_max = 1
        self.clone_min = 0
        self.promoted_max = 0
        self.promoted_node_max = 0
        self.ordered = False
        self.interleave = False
        self.is_held = False
        """Whether a dependent that cannot be stopped blocks stopping or demoting an instance."""
        self.notifications: dict[str, Any] = {}
        """The pseudo actions of notifications, by task (`actions/notify.py`)."""
        self.inner: PrimitiveDefinition | GroupDefinition | None = None
        """The cloned resource, as configured."""
        self.promotion_sorted = False
        self.scores_added = False


class BundleReplica:
    """One replica of a bundle: its container, and optionally address, connection and service."""

    __slots__ = ("address", "child", "connection", "container", "ip", "node", "number")

    def __init__(self, number: int, container: Primitive) -> None:
        self.number = number
        self.container = container
        self.ip: Primitive | None = None
        self.address: str | None = None
        self.connection: Primitive | None = None
        self.child: Primitive | None = None
        self.node: Node | None = None


class Bundle(Collective):
    """Containers of one image.

    `children` has the container, address and connection of each replica, and then the inner clone.
    """

    __slots__ = (
        "image",
        "inner",
        "interleave",
        "launcher_type",
        "promoted_max",
        "replicas",
        "replicas_per_host",
    )
    kind = ResourceKind.BUNDLE

    def __init__(self, rsc_id: str, config: ResourceDefinition | None, parent: Collective | None):
        super().__init__(rsc_id, config, parent)
        self.replicas: list[BundleReplica] = []
        self.replicas_per_host = 1
        self.promoted_max = 0
        self.inner: Clone | None = None
        self.image = ""
        self.launcher_type = "docker"
        self.interleave = False


class Location:
    """One location constraint on one resource: scores by node, for one role or any."""

    __slots__ = ("discovery", "id", "role", "rsc", "rule", "scores")

    def __init__(
        self,
        constraint_id: str,
        rsc: Resource,
        role: Role,
        scores: ScoreTable,
        discovery: ResourceDiscovery,
        rule: str = "",
    ) -> None:
        self.id = constraint_id
        self.rule = rule
        """The id of the rule that gives the scores, if any."""
        self.rsc = rsc
        self.role = role
        """UNKNOWN if the location applies to any role."""
        self.scores = scores
        self.discovery = discovery


class Colocation:
    """*dependent* should run where *primary* runs, or elsewhere if the score is negative."""

    __slots__ = (
        "attribute",
        "dependent",
        "dependent_role",
        "explicit",
        "id",
        "influence",
        "primary",
        "primary_role",
        "score",
    )

    def __init__(
        self, colocation_id: str, score: int, dependent: Resource, primary: Resource
    ) -> None:
        self.id = colocation_id
        self.score = score
        self.dependent = dependent
        self.primary = primary
        self.dependent_role = Role.UNKNOWN
        self.primary_role = Role.UNKNOWN
        self.attribute = "#uname"
        self.influence = True
        self.explicit = False
        """Configured by the user, not implied by a group, bundle or container."""


class TicketEffect:
    """The reaction of a resource to the loss of a ticket."""

    __slots__ = ("id", "loss_policy", "role", "rsc", "ticket")

    def __init__(
        self, constraint_id: str, rsc: Resource, ticket: Ticket, loss_policy: str, role: Role
    ) -> None:
        self.id = constraint_id
        self.rsc = rsc
        self.ticket = ticket
        self.loss_policy = loss_policy
        self.role = role


class Ticket:
    """The permission of this site to run the resources that depend on the ticket."""

    __slots__ = ("granted", "id", "standby")

    def __init__(self, ticket_id: str) -> None:
        self.id = ticket_id
        self.granted = False
        self.standby = False


class Action:
    """One possible action. `flags` are flags from `pe.flags`."""

    __slots__ = (
        "after",
        "before",
        "cancels",
        "explanation",
        "extra",
        "flags",
        "id",
        "interval_ms",
        "key",
        "meta",
        "needs",
        "node",
        "priority",
        "reason",
        "requires",
        "rsc",
        "runnable_before",
        "task",
    )

    def __init__(
        self, action_id: int, rsc: Resource | None, key: str, task: str, node: Node | None
    ) -> None:
        self.id = action_id
        self.rsc = rsc
        self.key = key
        self.task = task
        self.node = node

        self.interval_ms = 0
        self.flags = 0
        self.reason: str | None = None
        self.explanation = ""
        """The reason as a text for people, if it differs from `reason`."""
        self.priority = 0

        self.requires = Requires.NOTHING
        self.meta: dict[str, str] = {}
        """The operation's options, and those that the scheduler adds."""
        self.extra: dict[str, str] = {}
        """Agent parameters of this operation only."""

        self.needs = 0
        """Number of runnable `MIN_RUNNABLE` inputs that a COUNTED action needs."""
        self.runnable_before = 0
        """Number of runnable `MIN_RUNNABLE` inputs found so far."""
        self.cancels: str | None = None
        """The task that a `cancel` action cancels."""

        self.before: list[OrderLink] = []
        """The links in which this action is *then*, oldest first."""
        self.after: list[OrderLink] = []
        """The links in which this action is *first*, oldest first."""

    def __repr__(self) -> str:
        where = f" on {self.node.name}" if self.node else ""
        return f"Action({self.id} {self.key}{where} {self.flags:#x})"


class OrderLink:
    """A link: *first* runs before *then*. `kind` says what else it implies (`pe.flags`)."""

    __slots__ = ("first", "given", "in_graph", "kind", "then")

    def __init__(self, first: Action, then: Action, kind: int) -> None:
        self.first = first
        self.then = then
        self.kind = kind
        """The current flags of the link; 0 if it is disabled."""
        self.given = kind
        """The flags of the link when it was created."""
        self.in_graph = False

    def __repr__(self) -> str:
        return f"Link({self.first.key} -> {self.then.key} {self.kind:#x})"


class Ordering:
    """A stored order between two actions, which may not exist yet.

    Each action is given directly, or as a resource and its task.
    """

    __slots__ = (
        "first_action",
        "first_rsc",
        "first_task",
        "kind",
        "origin",
        "then_action",
        "then_rsc",
        "then_task",
    )

    def __init__(
        self,
        first: tuple[Resource | None, str],
        then: tuple[Resource | None, str],
        kind: int,
        *,
        first_action: Action | None = None,
        then_action: Action | None = None,
        origin: str = "",
    ) -> None:
        self.first_rsc, self.first_task = first
        self.then_rsc, self.then_task = then
        self.kind = kind
        self.first_action = first_action
        self.then_action = then_action
        self.origin = origin
        """The id of the configured constraint, if the order comes from one."""


@dataclass(slots=True)
class FollowedPaths:
    """The budget for following chains of colocations in one placement (`assign/preferences.py`)."""

    revisits: int = 20_000
    """How many more times a resource can be revisited through another path."""
    scans: int = 20_000
    """Once those are used up, how many more indirect colocations can be examined."""
    revisits_later: int = 80_000
    """The revisits left for all later placements."""
    scans_later: int = 480_000
    """The scans left for all later placements."""
    recorded: bool = False
    """Whether the user has been notified that some preferences are ignored."""


@dataclass(slots=True)
class FailedOperation:
    """A failed operation from a history, for the status and for messages."""

    rsc: Primitive
    node: Node
    operation: HistoryOperation
    exit_code: int
    status: int
    hidden_probe: bool = False
    """A probe that only found that the agent or its setup is missing on this node."""

    @property
    def found_missing(self) -> bool:
        """Whether a probe found that the agent or its setup is missing on this node."""
        return (
            self.operation.task == "monitor"
            and not self.operation.interval_ms
            and (self.exit_code in (2, 5) or self.status == 7)
        )


class MigrationOutcome(StrEnum):
    """What is known about a resource after its live migration has failed."""

    UNPROBED = "unprobed"
    UNKNOWN = "unknown"
    """A probe failed, or both nodes seem to run it."""
    ABANDONED = "abandoned"
    """Like UNKNOWN, but it cannot wait: it is disabled, or one of the nodes is shutting down."""
    STAYED = "stayed"
    ARRIVED = "arrived"
    STOPPED = "stopped"


@dataclass(slots=True)
class FailedMigration:
    """An uncleared *failure* of a live migration on *node* (`read/failed_migrations.py`)."""

    node: Node
    failure: HistoryOperation
    ends: list[Node]
    """The source and target nodes, omitting one that is known to run nothing."""
    probes: dict[Node, HistoryOperation]
    outcome: MigrationOutcome

    @property
    def source(self) -> str:
        """Return the name of the node that the resource was to leave."""
        return self.failure.get("migrate_source")

    @property
    def target(self) -> str:
        """Return the name of the node that the resource was to move to."""
        return self.failure.get("migrate_target")

    @property
    def reason(self) -> str:
        """Return why the migration failed, using the agent's exit reason if there is one."""
        if self.failure.status == 2:
            return "it timed out"
        return self.failure.get("exit-reason").removesuffix(".") or "the agent gave no reason"

    @property
    def facts(self) -> tuple[str, str, str]:
        """Return source, target and reason."""
        return self.source, self.target, self.reason

    @property
    def is_in_doubt(self) -> bool:
        """Return whether the resource is left alone, because it is not known where it runs."""
        return self.outcome in (MigrationOutcome.UNPROBED, MigrationOutcome.UNKNOWN)

    @property
    def is_probed_again(self) -> bool:
        """Return whether every end has been probed, and the doubt has still not ended."""
        return self.is_in_doubt and len(self.probes) == len(self.ends)

    def is_in_doubt_on(self, node: Node) -> bool:
        """Return whether *node* is probed to find out where the resource runs."""
        return self.is_in_doubt and node in self.ends

    @property
    def is_resolved(self) -> bool:
        """Return whether the probes have shown where the resource runs, if anywhere."""
        return not self.is_in_doubt and self.outcome is not MigrationOutcome.ABANDONED


@dataclass(slots=True, eq=False, repr=False)
class WorkingSet:
    """The data of one scheduler run."""

    cib: Document
    wall: datetime
    now_s: int
    options: ClusterOptions = DEFAULTS
    quorate: bool = False
    quorum_panic: bool = False
    """The cluster has had quorum, so a loss of quorum may lead to fencing."""
    has_fencing_hardware: bool = False
    """There is a fence device, or a watchdog."""
    unfencing_in_use: bool = False
    dc_id: str = ""
    nodes: list[Node] = field(default_factory=list)
    """All nodes, sorted by name with numbers compared as numbers."""
    nodes_by_id: dict[str, Node] = field(default_factory=dict)
    """By lower-case id."""
    nodes_by_name: dict[str, Node] = field(default_factory=dict)
    """By lower-case name."""
    resources: list[Resource] = field(default_factory=list)
    """The top-level resources: by priority, then as configured; removed ones last."""
    by_id: dict[str, Resource] = field(default_factory=dict)
    """Every resource by its id in this run; the first one if several have the same id."""
    by_base_id: dict[str, list[Resource]] = field(default_factory=dict)
    """Every resource by its configured id, in order."""
    by_history_name: dict[str, list[Resource]] = field(default_factory=dict)
    templates: dict[str, list[str]] = field(default_factory=dict)
    """Template id to the ids of the primitives that use it."""
    tags: dict[str, list[str]] = field(default_factory=dict)
    tickets: dict[str, Ticket] = field(default_factory=dict)
    locations: list[Location] = field(default_factory=list)
    """In the order of the configuration. They are applied from last to first."""
    colocations: list[Colocation] = field(default_factory=list)
    orderings: list[Ordering] = field(default_factory=list)
    actions: list[Action] = field(default_factory=list)
    """All actions in the order of creation; the newest is last."""
    node_actions: dict[str, Action] = field(default_factory=dict)
    """The actions without a resource, by key."""
    next_action_id: int = 1
    containers_to_stop: list[Primitive] = field(default_factory=list)
    unprobed: list[tuple[Primitive, Node]] = field(default_factory=list)
    """Resources that a node's daemon may have left running before it restarted (`unknown.py`)."""
    unseen_remotes: list[Node] = field(default_factory=list)
    """Remote nodes that may be running resources that no member knows of (`unseen_remotes.py`)."""
    failed_probes: list[tuple[Node, ResourceOperations]] = field(default_factory=list)
    """The histories that are read last (`read/broken_standbys.py`)."""
    standby_stops: list[tuple[Primitive, Node]] = field(default_factory=list)
    """Resources to stop on a standby where their probe has failed (`standby_stops.py`)."""
    stuck_standbys: list[tuple[Primitive, Node]] = field(default_factory=list)
    """The same, if that stop has failed and the standby cannot be fenced."""
    failures: list[FailedOperation] = field(default_factory=list)
    failed_keys: set[tuple[Primitive, Node, str]] = field(default_factory=set)
    """The operations that `failures` already contains."""
    protected: dict[Primitive, None] = field(default_factory=dict)
    """The resources that a failed live migration does not restart."""
    failed_migrations: dict[Primitive, FailedMigration] = field(default_factory=dict)
    has_kept_resources: bool = False
    """Whether any resource has `kept_on`."""
    sized_guests: list[Primitive] = field(default_factory=list)
    """The resources whose `memory` is known."""
    retries_starts: bool = True
    """Whether failed starts are retried early (`start_retries.py`)."""
    recheck_at_s: int | None = None
    time_dependent: dict[Resource, None] = field(default_factory=dict)
    """The resources whose placement may change just because time passes."""
    placed_counts: dict[str, tuple[int, ...]] = field(default_factory=dict)
    """How many primitives each top-level resource has added to each of `nodes`, in placement order.
    """
    omitted_counts: dict[str, tuple[int, ...]] = field(default_factory=dict)
    """In a partial run: how many primitives the omitted resources add to each of `nodes`, just
    before each top-level resource is placed (`replan.py`).
    """
    has_guests: bool | None = None
    """Whether a node is a guest or a container. None: not yet determined."""
    paths: FollowedPaths = field(default_factory=FollowedPaths)
    show_scores: bool = False
    """Collect score lines. This takes time."""
    show_utilization: bool = False
    score_lines: list[str] = field(default_factory=list)
    """Lines about scores and capacities, in the order of the decisions."""
    notes: list[Note] = field(default_factory=list)
    """The reasons for decisions, in the order of the decisions (`pe.reasons`)."""
    notices: list[str] = field(default_factory=list)
    as_pacemaker: bool = False
    """Whether to choose as Pacemaker does, where pcsx deliberately differs."""
    sanitized: bool = False
    """The CIB hides private parameters, so it is enough if the digest of the others matches."""
    deferred_checks: list[tuple[Primitive, Node, HistoryOperation, bool]] = field(
        default_factory=list
    )
    """Entries of bundle connections to compare later; the last field is true for a failure."""
    outdated: set[HistoryOperation] = field(default_factory=set)
    """Expired failures of recurring operations. These operations are scheduled again."""
    compares_restart: dict[tuple[Primitive, Node, str, int], bool] = field(default_factory=dict)
    """Whether restart digests are compared, by resource, node, task and interval."""
    history: Any = None
    """The index of histories from `read/index.py`."""
    rule_changes_s: list[int] = field(default_factory=list)
    """The times (epoch seconds) at which the result of an evaluated rule changes."""

    @property
    def fencing_available(self) -> bool:
        """Return whether a lost node can be fenced, if only for the resources that leases cover."""
        return self.has_fencing_hardware or self.options.have_leases

    def node_of(self, name_or_id: str) -> Node | None:
        """Return the node with this id or else this name, ignoring case."""
        word = name_or_id.lower()
        return self.nodes_by_id.get(word) or self.nodes_by_name.get(word)

    def recheck_by(self, moment_s: int, rsc: Resource | None = None) -> None:
        """Record that the decision (on *rsc*) may change at *moment_s* only because time passes."""
        if moment_s > self.now_s and rsc is not None:
            self.time_dependent[rsc] = None
        if moment_s > self.now_s and (self.recheck_at_s is None or moment_s < self.recheck_at_s):
            self.recheck_at_s = moment_s
