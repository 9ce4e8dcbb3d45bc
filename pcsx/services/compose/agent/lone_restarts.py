"""Restart a failed container alone, while the rest of the stack keeps answering.

This applies to any unhealthy container, and to a worker that has exited. Their cause is often an
outside server, so a restart or a move of the whole stack would only add an outage. The stack's own
health check decides whether it still answers. But a check of a port passes as long as the engine's
proxy listens. So the agent publishes the ports of containers that a restart has not helped, and of
those that depend on them, and the check then fails.
"""

import json
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from pcsx.common.health import AgentHealth, critical, warning
from pcsx.services.compose.agent.containers import ContainerFailure, StackContainer
from pcsx.services.compose.agent.engine import Engine, EngineError
from pcsx.services.compose.agent.reading import CannotRun, read_stack
from pcsx.services.compose.agent.record import locate_file, locate_run_directory, write_file
from pcsx.services.compose.config import StackSettings
from pcsx.services.compose.config_stack import Stack
from pcsx.services.ocf import tools
from pcsx.services.ocf.call import ActionFailed
from pcsx.system.unhealthy_ports import UnhealthyPorts, publish_unhealthy_ports
from pcsx.text.typed_json import decode

PAUSES_S: Final = (10, 20, 40, 60, 120)
"""The pause after each consecutive restart of a container. The last one repeats."""
RECOVERED_S: Final = 30
"""A container that is working this long after its restart has recovered."""
_FAILED_AGAIN: Final = 2
"""The number of failures from which a restart counts as having been in vain."""
_ALL_PORTS: Final = (1, 65_535)


class _Restarts(NamedTuple):
    """How often in a row a container has failed, why, and the monotonic time of its restart."""

    failures: int
    text: str
    last_s: float
    service: str

    @property
    def has_not_helped(self) -> bool:
        return self.failures >= _FAILED_AGAIN


def find_fatal_failure(
    engine: Engine, settings: StackSettings, stack: Stack, failures: Sequence[ContainerFailure]
) -> ContainerFailure | None:
    """Return the first of *failures* that needs a recovery of the whole stack."""
    # A container that fails while it is running is only unhealthy.
    stopped = [failure for failure in failures if not _is_running(failure.container)]
    side_services = _list_side_services(engine, settings, stack) if stopped else set()

    for failure in stopped:
        container = failure.container
        if container is None or not container.has_exited or container.service not in side_services:
            return failure
    return None


def _list_side_services(engine: Engine, settings: StackSettings, stack: Stack) -> set[str]:
    """Return the services with a restart policy that the stack can answer without."""
    try:
        file, _ = read_stack(engine, settings)
    except CannotRun:
        return set()

    restarting = {service.name for service in stack.services if service.restart != "no"}
    return restarting - file.list_vital_services()


def _is_running(container: StackContainer | None) -> bool:
    return container is not None and container.state == "running"


class LoneRestarts:
    """The containers of *stack* that have failed lately. The status shows them for *resource*."""

    def __init__(
        self, engine: Engine, settings: StackSettings, stack: Stack, resource: str
    ) -> None:
        self._engine = engine
        self._settings = settings
        self._stack = stack
        self._resource = resource
        self._path = locate_file(stack.project, "restarts.json")
        self._restarts: dict[str, _Restarts] = {}
        with suppress(OSError, ValueError):
            self._restarts = decode(dict[str, _Restarts], json.loads(self._path.read_bytes()))

    def record_start(self, failures: Sequence[ContainerFailure]) -> None:
        """Begin anew after a start of the stack, which has not cured its *failures*."""
        self._restarts = {
            container.name: _Restarts(_FAILED_AGAIN, text, time.monotonic(), container.service)
            for text, container, _ in failures
            if container is not None
        }
        self._publish()

    def restart_failed(
        self, containers: Sequence[StackContainer], failures: Sequence[ContainerFailure]
    ) -> None:
        """Restart the containers with *failures* whose pause is over, and forget recovered ones."""
        now_s = time.monotonic()
        unsettled = {
            container.name
            for container in containers
            if not container.is_working or container.health == "starting"
        }
        self._restarts = {
            name: restarts
            for name, restarts in self._restarts.items()
            if name in unsettled or now_s < restarts.last_s + RECOVERED_S
        }

        due = []
        for text, container, _ in failures:
            if container is None:
                continue
            last = self._restarts.get(container.name)
            count = last.failures if last else 0
            if last is None or now_s >= last.last_s + PAUSES_S[min(count, len(PAUSES_S)) - 1]:
                self._restarts[container.name] = _Restarts(
                    count + 1, text, now_s, container.service
                )
                due.append(container)

        self._publish()
        for container in due:
            self._restart(container)

    def _restart(self, container: StackContainer) -> None:
        engine = self._engine
        graces = {service.name: service.grace_s for service in self._stack.services}
        grace_s = min(graces[container.service], int(engine.remaining_s / 2))

        # After a single `restart`, the engine could start it when the stack has been stopped.
        with suppress(EngineError):  # the next monitor sees the result
            engine.attempt("stop", "-t", str(grace_s), container.id)
            engine.attempt("start", container.id)

    def _publish(self) -> None:
        if not (self._restarts or self._path.exists()):
            return

        health = AgentHealth().plus(*map(_describe, self._restarts.values()))
        # Neither a full /run nor a busy daemon is the stack's failure.
        with suppress(OSError, ActionFailed):
            if self._restarts:
                write_file(self._path, json.dumps(self._restarts))
            publish_unhealthy_ports(locate_run_directory(), self._resource, self._list_ports())
            tools.publish_health(self._resource, health)
            if not self._restarts:
                self._path.unlink()

    def _list_ports(self) -> list[UnhealthyPorts]:
        """Return the ports that depend on a container which a restart has not helped."""
        reasons = {
            restarts.service: restarts.text
            for restarts in self._restarts.values()
            if restarts.has_not_helped
        }
        if not reasons:
            return []
        try:
            file, stack = read_stack(self._engine, self._settings)
        except CannotRun:
            return []  # with a broken file, the stack could not start again

        ports: list[UnhealthyPorts] = []
        for service in stack.services:
            ranges = [(port.first, port.last) for port in service.ports]
            if service.uses_host_network:
                ranges = [_ALL_PORTS]

            for name in sorted(file.add_dependencies([service.name]) & reasons.keys()):
                ports += (UnhealthyPorts(first, last, reasons[name]) for first, last in ranges)
        return ports


def _describe(restarts: _Restarts) -> AgentHealth:
    if not restarts.has_not_helped:
        return warning(f"{restarts.text}, and was restarted")
    return critical(f"{restarts.text}, and a restart has not helped")
