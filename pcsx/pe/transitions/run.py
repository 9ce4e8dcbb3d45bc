"""Run a transition: decide which actions can start now, and when the transition is over.

`TransitionRun` is a pure state machine. It receives confirmations and failures, and returns the
actions to start. An action starts when all its inputs are done. After a failure or an abort, only
urgent actions such as notifications still start, because no later transition would contain them.
The run then ends when the running actions have returned.

Several runs can be in progress at once. Each is `busy` with the resources of its *open* actions,
which are running or can still start, and the next transition is planned around those.
"""

import math
from collections import Counter
from collections.abc import Iterable
from dataclasses import field
from heapq import heappop, heappush
from typing import Final

from pcsx.catalog.tables import GUEST_AGENTS
from pcsx.common.lean import dataclass
from pcsx.pe.transition import (
    FENCING,
    MOVES,
    SHUTTING_DOWN,
    ActionKind,
    Busy,
    GraphAction,
    Transition,
)
from pcsx.values import INFINITY, Now, Tick

GUEST_MIGRATIONS: Final = 2
"""How many virtual machines migrate from or to a host at once, unless `migration-limit` is set."""

URGENT: Final = INFINITY
"""Actions with this priority, such as post-notifications, run even after an abort."""
type _QueuePosition = tuple[int, int]
"""The position in the queue: negated priority, then action id."""


@dataclass(frozen=True, slots=True)
class RunBegins:
    """The run begins: start all actions without inputs."""


@dataclass(frozen=True, slots=True)
class ActionConfirmed:
    """The action succeeded."""

    action: int


@dataclass(frozen=True, slots=True)
class Fail:
    """The action failed."""

    action: int
    why: str


@dataclass(frozen=True, slots=True)
class Postpone:
    """The action cannot be done now. It blocks its followers until its timeout or an abort."""

    action: int


@dataclass(frozen=True, slots=True)
class Retry:
    """Perform the action now, if it is still postponed."""

    action: int


@dataclass(frozen=True, slots=True)
class Skip:
    """The action must not be done. Its followers are given up, and all other actions go on."""

    action: int


@dataclass(frozen=True, slots=True)
class Abort:
    """The situation changed: start no more actions, and end when the running ones have returned."""

    why: str


RunEvent = RunBegins | ActionConfirmed | Fail | Postpone | Retry | Skip | Abort | Tick


@dataclass(frozen=True, slots=True)
class Perform:
    """Execute *action* and report the result to the run."""

    action: GraphAction


@dataclass(frozen=True, slots=True)
class RunEnded:
    """The run is over. *aborted* is the reason if it was aborted, else empty."""

    aborted: str


type RunEffect = Perform | RunEnded


@dataclass(slots=True)
class ClusterLoad:
    """What counts toward `batch-limit` and `migration-limit`, which all runs share."""

    actions: int = 0
    migrations: Counter[str | None] = field(default_factory=Counter)
    """The number of running migrations on each node."""
    migrations_ended: int = 0
    """Increases whenever a waiting migration may have become able to start."""


class TransitionRun:
    """One running transition, and which of its actions can start.

    While it `is_throttled`, it needs a `Tick` after each step of a run with the same *load*.
    """

    def __init__(self, transition: Transition, load: ClusterLoad | None = None) -> None:
        self.transition = transition
        self._load = load or ClusterLoad()
        self.actions = {action.id: action for action in transition.actions}

        self._missing_inputs = {action.id: len(set(action.inputs)) for action in transition.actions}
        self._followers: dict[int, list[int]] = {id: [] for id in self.actions}
        for action in transition.actions:
            for input in dict.fromkeys(action.inputs):
                # An action with an input that is not in the transition never runs, which is safe.
                if input in self._followers:
                    self._followers[input].append(action.id)

        self._ready: list[_QueuePosition] = []
        """A heap of the actions that can start."""
        self._queued_migrations: list[_QueuePosition] = []
        """The migrations that are waiting because one of their nodes is at its limit."""
        self._migrations_ended = self._load.migrations_ended

        self.open = set(self.actions)
        """The actions that are running or can still start."""
        self.busy = Counter(pair for action in transition.actions for pair in busy_with(action))
        """What the open actions concern, each with the number of these actions."""
        self.postponed: set[int] = set()
        self.in_flight: dict[int, int] = {}
        """The time (ms) at which each running action times out, by action id."""
        self._deadlines: list[tuple[int, int]] = []
        """A heap of these times. It may still contain actions that have returned."""

        self.total_count = sum(
            1 for action in transition.actions if action.kind is not ActionKind.PSEUDO
        )
        """The number of actions to execute, which excludes pseudo actions."""
        self.done_count = 0
        """The number of these that are done."""
        self.done: set[int] = set()
        self.failed: dict[int, str] = {}

        self.aborted = ""
        self.over = False

    @property
    def deadline_ms(self) -> int | None:
        """Return when (ms) the next running action times out."""
        while self._deadlines:
            deadline_ms, id = self._deadlines[0]
            if self.in_flight.get(id) == deadline_ms:
                return deadline_ms
            heappop(self._deadlines)  # that action has returned
        return None

    @property
    def is_throttled(self) -> bool:
        """Return whether an action waits only because of a limit."""
        return bool(self._ready or self._queued_migrations)

    def step(self, event: RunEvent, now: Now) -> list[RunEffect]:
        """Process *event* and return the actions to start. `RunEnded` is the last effect."""
        match event:
            case RunBegins():
                for id, missing_count in self._missing_inputs.items():
                    if missing_count == 0:
                        self._queue(id)
            case ActionConfirmed(action):
                if self._mark_returned(action):
                    self._complete(action)
            case Fail(action, why):
                self._fail(action, why)
            case Postpone(action):
                self.postponed.add(action)
            case Retry(action):
                if action in self.postponed:
                    self.postponed.remove(action)
                    return [Perform(self.actions[action])]
            case Skip(action):
                self._mark_returned(action)
                self._give_up([action])
            case Abort(why):
                self._abort(why)
            case Tick():
                while (deadline_ms := self.deadline_ms) is not None and deadline_ms <= now.ms:
                    self._fail(self._deadlines[0][1], "timed out")

        while self.aborted and self.postponed:
            action = min(self.postponed)
            self._mark_returned(action)
            self._give_up([action])
        return self._dispatch(now)

    def _queue(self, id: int) -> None:
        if id in self.open:
            heappush(self._ready, (-self.actions[id].priority, id))

    def _mark_returned(self, id: int) -> bool:
        """Remove an action from the running ones. Return whether it was running."""
        self.postponed.discard(id)
        if self.in_flight.pop(id, None) is None:
            return False
        self._load.actions -= 1
        if nodes := migration_nodes(self.actions[id]):
            self._load.migrations.subtract(nodes)
            self._load.migrations_ended += 1
        return True

    def _close(self, id: int) -> None:
        self.open.remove(id)
        for pair in busy_with(self.actions[id]):
            self.busy[pair] -= 1
            if not self.busy[pair]:
                del self.busy[pair]

    def _complete(self, action: int) -> None:
        self._close(action)
        self.done.add(action)
        if self.actions[action].kind is not ActionKind.PSEUDO:
            self.done_count += 1
        for follower in self._followers[action]:
            self._missing_inputs[follower] -= 1
            if self._missing_inputs[follower] == 0:
                self._queue(follower)

    def _give_up(self, actions: Iterable[int]) -> None:
        """Close *actions*, which will never be done, and all that depend on them."""
        pending = list(actions)
        while pending:
            if (id := pending.pop()) in self.open:
                self._close(id)
                pending += self._followers[id]

    def _fail(self, action: int, why: str) -> None:
        if not self._mark_returned(action):
            return
        self.failed[action] = why
        if self.actions[action].can_fail:
            self._complete(action)
        else:
            self._give_up([action])
            self._abort(f"{self.actions[action].key} failed: {why}")

    def _abort(self, why: str) -> None:
        """On the first abort, give up all actions that have not started, except urgent ones."""
        if self.aborted or not why:
            return
        self.aborted = why
        unstarted = self.open - self.in_flight.keys()
        self._give_up(id for id in unstarted if self.actions[id].priority < URGENT)
        waiting = [*self._ready, *self._queued_migrations]
        self._queued_migrations = []
        self._ready = sorted(position for position in waiting if position[1] in self.open)

    def _dispatch(self, now: Now) -> list[RunEffect]:
        if self._migrations_ended != self._load.migrations_ended:
            self._migrations_ended = self._load.migrations_ended
            while self._queued_migrations:
                heappush(self._ready, self._queued_migrations.pop())

        effects: list[RunEffect] = []
        batch_limit = self.transition.batch_limit  # 0 or less means none
        while self._ready and (batch_limit <= 0 or self._load.actions < batch_limit):
            position = heappop(self._ready)
            action = self.actions[position[1]]
            if action.kind is ActionKind.PSEUDO:
                self._complete(action.id)
            elif action.task in MOVES and not self._can_migrate(action):
                self._queued_migrations.append(position)
            else:
                effects.append(self._start(action, now))

        if not self.in_flight and not self.is_throttled and not self.over:
            self.over = True
            effects.append(RunEnded(self.aborted))
        return effects

    def _start(self, action: GraphAction, now: Now) -> Perform:
        timeout_at_ms = now.ms + action.timeout_ms + self.transition.cluster_delay_ms
        self.in_flight[action.id] = timeout_at_ms
        heappush(self._deadlines, (timeout_at_ms, action.id))
        self._load.actions += 1
        self._load.migrations.update(migration_nodes(action))
        return Perform(action)

    def _can_migrate(self, action: GraphAction) -> bool:
        """Return whether the nodes of the migration *action* are below their limit."""
        configured = self.transition.migration_limit
        default = GUEST_MIGRATIONS if action.agent in GUEST_AGENTS else math.inf
        limit = max(1, configured) if configured >= 0 else default
        return all(self._load.migrations[node] < limit for node in migration_nodes(action))


def busy_with(action: GraphAction) -> list[Busy]:
    """Return what later transitions must leave alone until *action* has ended."""
    if action.kind is ActionKind.PSEUDO:
        return []
    name = {"stonith": FENCING, "do_shutdown": SHUTTING_DOWN}.get(action.task, action.resource)
    if action.task not in MOVES:
        return [(name, action.node or "")] if name else []

    # A migration concerns both nodes. The entries with "" keep them from being fenced.
    ends = (action.node, action.meta_value("migrate_source"), action.meta_value("migrate_target"))
    return [(id, node) for id in (name or "", "") for node in dict.fromkeys(ends) if node]


def migration_nodes(action: GraphAction) -> tuple[str | None, ...]:
    """Return the nodes toward whose migration limit *action* counts.

    A virtual machine's memory is copied during `migrate_to`, which loads the links of both hosts.
    """
    if action.agent not in GUEST_AGENTS:
        return (action.node,) if action.task in MOVES else ()
    return (action.node, action.meta_value("migrate_target")) if action.task == "migrate_to" else ()
