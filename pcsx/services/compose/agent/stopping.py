"""Stop a stack's containers, and confirm that none is running or will return."""

import signal
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from pcsx.services.compose.agent import processes
from pcsx.services.compose.agent.containers import StackContainer, group_for_stop
from pcsx.services.compose.agent.engine import Engine, EngineError
from pcsx.services.compose.agent.record import StackRecord, load_record, save_record
from pcsx.services.compose.config import DOCKER
from pcsx.services.ocf.call import ActionFailed

POLL_S: Final = 0.2
_KILL_S: Final = 10
"""The time that is kept for killing the containers that have not stopped."""
_ANSWER_S: Final = 30
"""How long the engine may take for a list of containers."""


def remove_restart_policies(engine: Engine, containers: Sequence[StackContainer]) -> bool:
    """Take the restart policy from *containers* that were created by hand; return if that worked.

    Otherwise the engine would start them when this node boots, although it has been fenced.
    """
    outputs = [
        engine.attempt("update", "--restart=no", container.id)
        for container in containers
        if container.has_restart_policy
    ]
    return all(output.status == 0 for output in outputs)


def stop_stack(engine: Engine, project: str) -> None:
    """Return once no container of *project* is running, or raise `ActionFailed`."""
    record = load_record(project)
    while reason := _attempt_stop(engine, project, record):
        if engine.remaining_s < 5 * POLL_S:
            raise ActionFailed(reason)
        time.sleep(POLL_S)

    if record is not None:
        with suppress(OSError):  # a full /run must not get the node fenced
            save_record(record._replace(is_active=False))


def kill_stack(engine: Engine, project: str) -> None:
    """Kill all containers of *project* at once; raise `ActionFailed` unless none can return."""
    record = load_record(project)
    if engine.name == DOCKER:
        # This ends the service even if the engine is slow to confirm it.
        processes.send_signal(processes.find_processes(DOCKER, project).pids, signal.SIGKILL)

    while engine.remaining_s > 0:
        try:
            is_stopped = _kill_containers(engine, project)
        except EngineError:
            # Docker's processes have been killed above, so there is nothing to wait for.
            is_stopped = _stop_without_engine(engine.limited_to(0), project, record)
        if is_stopped:
            return
        time.sleep(POLL_S / 10)
    raise ActionFailed(f"cannot confirm that the containers of {project} have stopped")


def _kill_containers(engine: Engine, project: str) -> bool:
    """Have the engine kill the containers; return whether none was left to kill."""
    containers = engine.list_containers(project)

    # The engine would start these again, and Podman before 5.1 cannot change their policy.
    if not remove_restart_policies(engine, containers):
        ids = [container.id for container in containers if container.has_restart_policy]
        engine.call("rm", "--force", *ids)

    active = [container.id for container in containers if container.is_active]
    if active:
        engine.attempt("kill", *active)
    return not any(container.is_active or container.has_restart_policy for container in containers)


def _attempt_stop(engine: Engine, project: str, record: StackRecord | None) -> str:
    """Return why the stack may still be running; empty if it has stopped."""
    try:
        survivors = _stop_containers(engine, project, record)
    except EngineError as error:
        return "" if _stop_without_engine(engine, project, record) else str(error)

    if not survivors:
        return ""
    with suppress(EngineError):
        engine.attempt("kill", *(container.id for container in survivors))
    return f"the container {survivors[0].name} does not stop"


def _stop_containers(
    engine: Engine, project: str, record: StackRecord | None
) -> list[StackContainer]:
    """Have the engine stop the containers, and return those that are still active."""
    containers = engine.limited_to(_ANSWER_S).list_containers(project)
    is_policy_removed = remove_restart_policies(engine.limited_to(_ANSWER_S), containers)

    # Each container gets its own grace period, unless the operation would time out and fence.
    groups = group_for_stop(record.stack.services if record else (), containers)
    patient_engine = engine.limited_to(engine.remaining_s - _KILL_S)
    with suppress(EngineError):
        for group in groups:
            patient_engine.attempt("stop", *(container.id for container in group))

    # Podman before 5.1 cannot change a policy, so such containers have to go.
    if not is_policy_removed:
        ids = (container.id for container in containers if container.has_restart_policy)
        engine.call("rm", "--force", *ids)

    # The exit status of `stop` proves nothing, because somebody may have started another container.
    if groups:
        containers = engine.limited_to(_ANSWER_S).list_containers(project)
    return [container for container in containers if container.is_active]


def _stop_without_engine(engine: Engine, project: str, record: StackRecord | None) -> bool:
    """Stop what the kernel attributes to *project*; return whether it is certainly stopped."""
    # Podman has no daemon, and its commands were killed when they timed out.
    if engine.name != DOCKER:
        return not processes.find_processes(engine.name, project).may_be_running

    # A hung daemon may still carry out a start that we have requested, whenever it recovers.
    if processes.is_daemon_running():
        was_started = record is not None and record.is_active
        return not (was_started or processes.find_processes(DOCKER, project).may_be_running)

    grace_s = record.stack.stop_s if record else _KILL_S
    kill_at_s = time.monotonic() + min(grace_s, engine.remaining_s - _KILL_S)
    processes.send_signal(processes.find_processes(DOCKER, project).pids, signal.SIGTERM)

    while (remaining := processes.find_processes(DOCKER, project)).pids and engine.remaining_s > 0:
        if time.monotonic() >= kill_at_s:
            processes.send_signal(remaining.pids, signal.SIGKILL)
        time.sleep(POLL_S)
    return not remaining.may_be_running
