"""Runs resources inside the bundle containers on this machine, a cluster node or a remote node.

To the cluster, the inside of such a container is a node, but no daemon runs there. Its host keeps
an executor, an operation history and attributes for it, and runs each operation (*order*) with
`podman exec` or `docker exec`. Each start of the node's connection resource counts as a new
incarnation (*boot*) of the node, so its resources are probed again. The *tools* are the scripts,
such as `crm_attribute`, that the host mounts into the container for the agents.

Three kinds of operation pass through here. Those of the *container* (`web-podman-0`) run its agent
on the host, with changes by `intercept_spawn`. Those of the *connection* (`web-0`, also the node's
name) go to `run`, and those of the resources *inside* go to `order`. A connection's start writes
the tools, looks up the container's init process, waits for any control port, and reports the node
as online. When that process exits, the container and the connection both fail.
"""

from collections.abc import Callable
from dataclasses import field, replace
from functools import partial
from typing import Final

from pcsx.agents.types import Exit, Invocation
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import ForgetStart, Kill, LeaveContainer, ServeContainer, Spawn
from pcsx.daemon.events import ChildExited, Stored
from pcsx.daemon.executor.executor import Executor
from pcsx.daemon.executor.local_node import LocalEffect, LocalNode, MulticastStatus
from pcsx.daemon.executor.port import AllStopped, DropPendingOrders, ExecuteOrder, ExecutorEvent
from pcsx.daemon.remote import inside
from pcsx.daemon.remote.port import (
    ConnectionEffect,
    ConnectionEnded,
    ConnectionEventHandler,
    ConnectionFailed,
    Numbers,
    Report,
)
from pcsx.daemon.remote.wire_format import Claim
from pcsx.daemon.state.messages import (
    AttributesChanged,
    CleanupRequested,
    Declined,
    ForwardedReports,
    NodeStatus,
    Pairs,
    RemoteGone,
    ViewMessage,
    encode,
)
from pcsx.daemon.state.records import ActionOrder
from pcsx.daemon.state.remote_registry import RemoteEntry
from pcsx.ring.port import Note, Priority
from pcsx.ring.transport.frames import Boot, ReachReason
from pcsx.values import Now, Tick, count_of, earlier

NO_UNITS: Final = b"ocf-exit-reason:only ocf and lsb agents can run in a container"


@dataclass(slots=True, eq=False)
class _Container:
    """A container that hosts the bundle node *remote*."""

    remote: RemoteEntry
    id: str
    """The id of the container's resource, which is also the container's name."""
    engine: str
    local: LocalNode
    boot: Boot
    start: int = 0
    """The child id of the connection's pending start; 0 once the node is online."""
    is_probe: bool = False
    """Whether that start is really a probe, to which a stopped container is no failure."""
    port: int = 0
    """The control port that the container must open before it is used; 0: none."""
    calls: dict[int, str] = field(default_factory=dict)
    """The resource of each agent call that is running inside, by child id."""


@dataclass(frozen=True, slots=True)
class ContainerFacts:
    """What the host of containers needs to know about the cluster."""

    named: Callable[[str], RemoteEntry | None]
    last: Callable[[RemoteEntry], tuple[int, Pairs]]
    """Returns a node's newest boot and its transient attributes."""
    start_failure_is_fatal: Callable[[], bool]


class Containers:
    """The containers on this machine that are nodes, and the resources in them.

    *own* holds the machine's own resources, including the containers. *numbers* allocates child ids
    whose events are passed to the given callback.
    """

    def __init__(
        self,
        facts: ContainerFacts,
        own: LocalNode,
        sees_lease: Callable[[int, Now], bool],
        numbers: Numbers,
        boot: Boot,
    ) -> None:
        self._facts = facts
        self._host_node = own
        self._sees_lease = sees_lease
        self._numbers = numbers
        self._boot = boot

        self._running: dict[str, _Container] = {}
        """The containers by the name of their node."""
        self._newly_started: set[str] = set()
        """Containers that have been started since their node was last online."""
        self._handled: set[str] = set()
        """Containers that this boot has started, stopped or connected to."""
        self._exited: set[str] = set()
        """Containers whose init process has exited, and which have not been stopped since."""
        self._start_deadlines: dict[int, int] = {}
        """The deadline of each start that is waiting for the container's tools to be written."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when the next recurring operation in a container is due."""
        due = (hosted.local.executor.deadline_ms for hosted in self._running.values())
        due_ms = min((due_ms for due_ms in due if due_ms is not None), default=None)
        return earlier(due_ms, min(self._start_deadlines.values(), default=None))

    def is_up(self, name: str) -> bool:
        """Return whether the node *name* is online here."""
        hosted = self._running.get(name)
        return hosted is not None and not hosted.start

    # --- the containers as resources of this node -------------------------------------------------

    def intercept_spawn(
        self, order: ActionOrder, spawn: Spawn, now: Now
    ) -> list[ConnectionEffect] | None:
        """Return the effects that start or stop a container of a bundle.

        Return None if *order* is for another resource.
        """
        name = node_of(order.resource, order.agent)
        remote = self._facts.named(name)
        if remote is None or remote.key:  # a node with a key runs its own daemon
            return None

        host = self._host_node.executor.host
        command = spawn.invocation
        if order.task in ("start", "stop"):
            self._forget_attributes(name)
            self._handled.add(order.resource)

        if order.task == "stop":
            if order.resource in self._exited:
                self._exited.discard(order.resource)
                command = inside.wrap_in_engine_script(
                    command, order.agent[2], order.resource, host
                )
            return [LeaveContainer(order.resource), replace(spawn, invocation=command)]

        if order.task == "monitor" and order.interval_ms:
            if order.resource in self._exited or self._host_node.executor.is_traced(order):
                return None
            return [replace(spawn, invocation=inside.monitor_inside(command, order.resource))]
        if order.task != "start":
            return None

        self._newly_started.add(order.resource)
        self._exited.discard(order.resource)
        command = inside.with_tools_mounted(command, order.resource, host)
        command = inside.wrap_in_engine_script(command, order.agent[2], order.resource, host)
        until_ms = now.ms + command.timeout_ms

        def begin(later: Now) -> list[ConnectionEffect]:
            left_ms = max(1, until_ms - later.ms)
            return [replace(spawn, invocation=replace(command, timeout_ms=left_ms))]

        return self._serve_tools(spawn.child, order.resource, name, until_ms, begin, fresh=True)

    def _forget_attributes(self, name: str) -> None:
        """Keep the next run of the daemon from giving old attributes to a new container."""
        carryover = self._host_node.carryover
        carryover.containers.pop(name, None)
        carryover.inherited_containers.pop(name, None)
        carryover.is_changed = True

    def _inherit_attributes(self, hosted: _Container, known: Pairs, now: Now) -> Pairs:
        """Return the attributes of a container that has kept running: *known*, or else saved."""
        saved = self._host_node.carryover.inherited_containers.pop(hosted.remote.name, None)
        if known or saved is None:
            return known
        # All members have restarted, and many agents set their promotion score only at the start.
        return hosted.local.carryover.inherit(saved.attributes, now.ms - saved.at_ms)

    def _save_changed_attributes(self, hosted: _Container) -> None:
        if hosted.local.carryover.is_changed:
            hosted.local.carryover.is_changed = False
            self._host_node.carryover.is_changed = True

    def _serve_tools(
        self,
        child: int,
        container: str,
        node: str,
        until_ms: int,
        begin: Callable[[Now], list[ConnectionEffect]],
        *,
        fresh: bool = False,
    ) -> list[ConnectionEffect]:
        """Write the tools for *container*, then call *begin*; time out if the disk hangs."""

        def on_written(event: Stored, now: Now) -> list[ConnectionEffect]:
            if self._start_deadlines.pop(child, None) is None:
                return []
            if not event.failure:
                return begin(now)
            text = f"cannot write the tools for the agents in {container}: {event.failure}"
            return self._fail_start(child, Exit(code=1, stderr=text.encode()))

        self._start_deadlines[child] = until_ms
        ticket = self._new_child_id(on_written)
        return [ServeContainer(ticket, container, node, fresh)]

    def _fail_start(self, child: int, exit: Exit) -> list[ConnectionEffect]:
        """End the start *child* of a container or its connection with *exit*."""
        self._start_deadlines.pop(child, None)
        self._running = {
            name: hosted for name, hosted in self._running.items() if hosted.start != child
        }
        return [ConnectionEnded(child, exit)]

    # --- connections ------------------------------------------------------------------------------

    def run(self, child: int, order: ActionOrder, now: Now) -> list[ConnectionEffect]:
        """Carry out an operation of the connection to a container, with OCF exit codes.

        0 is success, 1 a generic error, and 7 "not running".
        """
        match order.task:
            case "start" | "migrate_from":
                return self._start(child, order, now)
            case "stop":
                hosted = self._running.pop(order.resource, None)
                done = ConnectionEnded(child, Exit(code=0))
                if hosted is None:
                    return [done]
                return [*_kill_calls(hosted), _report_gone(hosted, ReachReason.HEARD), done]
            case "monitor" if self._is_left_running(dict(order.meta).get("container", "")):
                # In maintenance no start would follow, so the service inside would stay unknown.
                return self._start(child, order, now)
            case "monitor":
                return [ConnectionEnded(child, Exit(code=0 if self.is_up(order.resource) else 7))]
        return [ConnectionEnded(child, Exit(code=0))]

    def _is_left_running(self, container: str) -> bool:
        """Return whether a probe has found *container*, which an earlier boot must have started."""
        return container not in self._handled and container in self._host_node.executor.active

    def kill(self, child: int) -> list[ConnectionEffect] | None:
        """Abort the start *child*; return None if it is unknown here or runs as a process."""
        is_pending_start = any(hosted.start == child for hosted in self._running.values())
        if child in self._start_deadlines or is_pending_start:
            return self._fail_start(child, Exit(signal=9))
        return None

    def _start(self, child: int, order: ActionOrder, now: Now) -> list[ConnectionEffect]:
        container_id = dict(order.meta).get("container", "")
        remote = self._facts.named(order.resource)
        container_order = self._host_node.executor.active.get(container_id)
        is_probe = order.task == "monitor"
        if remote is None or container_order is None:
            host_name = self._host_node.executor.host.node
            text = f"its container {container_id} is not running on {host_name}".encode()
            return [ConnectionEnded(child, Exit(code=7 if is_probe else 1, stderr=text))]

        old = self._running.pop(remote.name, None)
        last_boot, attributes = self._facts.last(remote)
        boot = Boot(last_boot + 1, self._boot.nonce)
        engine = container_order.agent[2]
        local = self._local_node(remote)
        hosted = _Container(
            remote, container_id, engine, local, boot, start=child, is_probe=is_probe
        )
        self._running[remote.name] = hosted

        if container_id in self._newly_started:
            hosted.port = inside.control_port_of(container_order, order)
        else:
            hosted.local.attributes |= self._inherit_attributes(hosted, attributes, now)

        self._host_node.carryover.containers[remote.name] = hosted.local.attributes
        self._handled.add(container_id)
        self._newly_started.discard(container_id)

        def begin(_: Now) -> list[ConnectionEffect]:
            inspect_command = inside.build_pid_query(
                hosted.engine, container_id, self._host_node.executor.host
            )
            number = self._new_child_id(partial(self._on_inspected, hosted))
            return [Spawn(number, inspect_command)]

        effects = _kill_calls(old) if old is not None else []
        until_ms = now.ms + order.timeout_ms
        return [*effects, *self._serve_tools(child, container_id, remote.name, until_ms, begin)]

    def _new_child_id(self, callback: ConnectionEventHandler) -> int:
        return next(self._numbers(callback))

    def _local_node(self, remote: RemoteEntry) -> LocalNode:
        host = inside.host_inside(self._host_node.executor.host, remote.name)
        executor = Executor(
            host,
            children=self._numbers(
                lambda event, now: self._on_call_exit(self._running.get(remote.name), event, now)
            ),
            sees_lease=self._sees_lease,
            metadata={},
        )
        return LocalNode(remote.id, executor, self._facts.start_failure_is_fatal)

    def _on_inspected(
        self, hosted: _Container, event: ChildExited, now: Now
    ) -> list[ConnectionEffect]:
        """Bring the node online if its container is running, once any control port is open."""
        if self._running.get(hosted.remote.name) is not hosted or not hosted.start:
            return []

        text = event.exit.stdout.strip()
        process = count_of(text.decode("ascii", "replace")) if event.exit.code == 0 else 0
        if not process:
            del self._running[hosted.remote.name]
            if hosted.is_probe:
                return [ConnectionEnded(hosted.start, Exit(code=7))]
            stderr = event.exit.stderr or f"the container {hosted.id} is not running".encode()
            exit = replace(event.exit, code=1, stderr=stderr)
            return [ConnectionFailed(hosted.id), ConnectionEnded(hosted.start, exit)]

        if not hosted.port:
            return self._bring_online(hosted, process, event, now)
        number = self._new_child_id(partial(self._on_port_open, hosted, process))
        wait = inside.wait_for(process, hosted.port, self._host_node.executor.host)
        return [Spawn(number, wait)]

    def _on_port_open(
        self, hosted: _Container, process: int, event: ChildExited, now: Now
    ) -> list[ConnectionEffect]:
        """Bring the node online, unless its connection has been stopped in the meantime."""
        if self._running.get(hosted.remote.name) is not hosted or not hosted.start:
            return []
        return self._bring_online(hosted, process, event, now)

    def _bring_online(
        self, hosted: _Container, process: int, event: ChildExited, now: Now
    ) -> list[ConnectionEffect]:
        start = hosted.start
        hosted.start = 0
        return [
            Report(self._status(hosted, now)),
            ConnectionEnded(start, Exit(code=0, took_ms=event.exit.took_ms)),
            *self._watch_init_process(hosted, process),
        ]

    def _watch_init_process(self, hosted: _Container, process: int) -> list[ConnectionEffect]:
        def on_exit(event: ChildExited, now: Now) -> list[ConnectionEffect]:
            if not event.exit.timed_out:
                self._exited.add(hosted.id)

            if self._running.get(hosted.remote.name) is not hosted:
                return []
            if event.exit.timed_out:
                return self._watch_init_process(hosted, process)

            del self._running[hosted.remote.name]
            text = f"the container {hosted.id} has exited"
            return [
                Note("remote", text, Priority.WARNING),
                *_kill_calls(hosted),
                _report_gone(hosted, ReachReason.SILENCE),
                ConnectionFailed(hosted.id),
                ConnectionFailed(hosted.remote.name),
            ]

        number = self._new_child_id(on_exit)
        return [Spawn(number, inside.watch(process, self._host_node.executor.host))]

    def _status(self, hosted: _Container, now: Now) -> ForwardedReports:
        return ForwardedReports(hosted.remote.id, (encode(hosted.local.status(hosted.boot, now)),))

    def status(self, name: str, now: Now) -> NodeStatus | None:
        """Return the full status of the node *name*; None if it is not online here."""
        hosted = self._running.get(name)
        return hosted.local.status(hosted.boot, now) if hosted and not hosted.start else None

    def running(self, name: str) -> list[Claim]:
        """Return the ids of the operations that are running on the online node *name*."""
        return self._running[name].local.executor.running

    # --- operations inside ------------------------------------------------------------------------

    def order(self, name: str, orders: list[ActionOrder], now: Now) -> list[ConnectionEffect]:
        """Carry out *orders* for the node *name*, or decline them if it is not online here."""
        hosted = self._running.get(name)
        if hosted is None or hosted.start:
            why = f"{self._host_node.executor.host.node} is not connected to {name}"
            return [
                Report(Declined(item.term, item.transition, item.action, why)) for item in orders
            ]

        effects = self._renumber_if_outdated(hosted, now)
        for order in orders:
            effects += self._step(hosted, ExecuteOrder(order), now)
        return effects

    def _renumber_if_outdated(self, hosted: _Container, now: Now) -> list[ConnectionEffect]:
        """Give *hosted* a new boot if its number came from a log that was behind.

        The other members ignore the status of a boot that is older than the last that they know.
        """
        last_boot, _ = self._facts.last(hosted.remote)
        if last_boot <= hosted.boot.counter:
            return []

        hosted.boot = Boot(last_boot + 1, self._boot.nonce)
        return [Report(self._status(hosted, now))]

    def _step(self, hosted: _Container, event: ExecutorEvent, now: Now) -> list[ConnectionEffect]:
        return self._apply_local_effects(hosted, hosted.local.step(event, now), now)

    def _apply_local_effects(
        self, hosted: _Container, local_effects: list[LocalEffect], now: Now
    ) -> list[ConnectionEffect]:
        effects: list[ConnectionEffect] = []
        self._save_changed_attributes(hosted)
        for effect in local_effects:
            match effect:
                case MulticastStatus(message):
                    effects.append(Report(ForwardedReports(hosted.remote.id, (encode(message),))))
                case Spawn(child, invocation):
                    effects += self._spawn_inside(hosted, child, invocation, now)
                case AllStopped() | ForgetStart():
                    pass
                case Note():  # distinguish it from log lines about the host's own resources
                    effects.append(replace(effect, text=f"{effect.text} on {hosted.remote.name}"))
                case _:
                    effects.append(effect)
        return effects

    def _spawn_inside(
        self, hosted: _Container, child: int, invocation: Invocation, now: Now
    ) -> list[ConnectionEffect]:
        order = hosted.local.executor.order_of(child)
        if order is None or invocation.unit is not None:
            refused = ChildExited(child, Exit(code=5, stderr=NO_UNITS))  # OCF: not installed
            return self._step(hosted, refused, now)

        hosted.calls[child] = order.resource
        command = inside.call_inside(
            invocation,
            hosted.engine,
            hosted.id,
            order.resource,
            child,
            self._host_node.executor.host,
        )
        return [Spawn(child, command)]

    def _on_call_exit(
        self, hosted: _Container | None, event: ChildExited, now: Now
    ) -> list[ConnectionEffect]:
        """Handle the exit of a call. If it was killed, the agent may still be running inside."""
        resource = hosted.calls.pop(event.child, None) if hosted is not None else None
        if hosted is None or resource is None:
            return []
        if not event.exit.timed_out and event.exit.signal is None:
            return self._step(hosted, event, now)

        def on_killed(_: ChildExited, later: Now) -> list[ConnectionEffect]:
            is_same = self._running.get(hosted.remote.name) is hosted
            return self._step(hosted, event, later) if is_same else []

        number = self._new_child_id(on_killed)
        host = self._host_node.executor.host
        kill_command = inside.kill_inside(hosted.engine, hosted.id, resource, event.child, host)
        return [Spawn(number, kill_command)]

    # --- messages from the cluster ---

    def forward(self, node: int, message: ViewMessage, now: Now) -> list[ConnectionEffect]:
        """Handle a message about the node *node*, if it is online here."""
        hosted = next(
            (container for container in self._running.values() if container.remote.id == node), None
        )
        match message:
            case AttributesChanged(_, pairs) if hosted is not None:
                hosted.local.set(pairs)
                self._save_changed_attributes(hosted)
            case CleanupRequested(_, resource, refresh, operation, interval_ms) if (
                hosted is not None
            ):
                cleaned = hosted.local.clean(
                    resource, refresh=refresh, operation=operation, interval_ms=interval_ms
                )
                return self._apply_local_effects(hosted, cleaned, now)
        return []

    def drop(self, name: str) -> list[ConnectionEffect]:
        """Take the node *name* offline, and kill the calls in its container."""
        return _kill_calls(self._running.pop(name)) if self.is_up(name) else []

    def drop_pending_orders(self, name: str, now: Now) -> list[ConnectionEffect]:
        """Decline the orders for the node *name* that have not started."""
        return self._step(self._running[name], DropPendingOrders(), now) if self.is_up(name) else []

    def view_changed(self, now: Now) -> list[ConnectionEffect]:
        """Report the state of all online nodes again, because new members do not have it."""
        effects: list[ConnectionEffect] = []
        for hosted in list(self._running.values()):
            if not hosted.start:
                effects += self._step(hosted, DropPendingOrders(), now)
                effects.append(Report(self._status(hosted, now)))
        return effects

    def poll(self, now: Now) -> list[ConnectionEffect]:
        """Start recurring operations that are due, and fail starts that have timed out."""
        effects: list[ConnectionEffect] = []
        text = b"timed out writing the tools for the agents in the container"
        timed_out = [
            child for child, until_ms in self._start_deadlines.items() if until_ms <= now.ms
        ]
        for child in timed_out:
            effects += self._fail_start(child, Exit(timed_out=True, stderr=text))

        online = [hosted for hosted in self._running.values() if not hosted.start]
        for hosted in online:
            effects += self._step(hosted, Tick(), now)
        return effects


def node_of(container: str, agent: tuple[str, str, str]) -> str:
    """Return the node in *container*, such as `web-0` for `web-podman-0`; empty if it has none."""
    bundle, _, rest = container.rpartition(f"-{agent[2]}-")
    return f"{bundle}-{rest}" if agent[2] in inside.ENGINES and bundle else ""


def _kill_calls(hosted: _Container) -> list[ConnectionEffect]:
    """Return the effects that kill the calls in a container that is no longer used."""
    return [Kill(child) for child in hosted.calls]


def _report_gone(hosted: _Container, why: ReachReason) -> Report:
    return Report(RemoteGone(hosted.remote.id, hosted.boot, why))
