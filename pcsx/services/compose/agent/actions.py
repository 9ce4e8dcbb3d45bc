"""The actions of the Compose agent.

A start has Compose create the containers without their restart policies. Monitors and stops ask the
engine for the containers with the project's label, so they also find those that were started by
hand. Stopped containers are kept, with their logs and anonymous volumes.
"""

import hashlib
import json
import os
import re
import sys
import time
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from pcsx.services.compose.agent import processes, volumes
from pcsx.services.compose.agent.compose_file import render_override
from pcsx.services.compose.agent.containers import (
    ContainerFailure,
    StackContainer,
    find_failures,
    is_running,
    list_completed,
)
from pcsx.services.compose.agent.engine import Engine, EngineError
from pcsx.services.compose.agent.firewall import repair_firewall
from pcsx.services.compose.agent.lease import locate_slice, was_just_paused
from pcsx.services.compose.agent.lone_restarts import LoneRestarts, find_fatal_failure
from pcsx.services.compose.agent.reading import CannotRun, read_stack, run_compose
from pcsx.services.compose.agent.record import (
    MIGRATION,
    StackRecord,
    load_record,
    locate_override,
    locate_run_directory,
    save_record,
    write_file,
)
from pcsx.services.compose.agent.stopping import (
    POLL_S,
    kill_stack,
    remove_restart_policies,
    stop_stack,
)
from pcsx.services.compose.config import DOCKER, ENGINES, PARAMETERS, PROJECT_NAME, StackSettings
from pcsx.services.compose.config_stack import LocalImage, Stack, name_anonymous_volumes
from pcsx.services.ocf.call import (
    FAILED,
    NOT_CONFIGURED,
    NOT_INSTALLED,
    NOT_RUNNING,
    OK,
    UNKNOWN_ACTION,
    ActionFailed,
    get_parameter,
    is_probe,
    print_exit_reason,
)
from pcsx.services.ocf.kill import KILL_S, run_killable
from pcsx.system.unhealthy_ports import publish_unhealthy_ports
lazy from pcsx.services.compose.agent.masking import mask_secrets

STABLE_S: Final = 5
"""How long the containers must stay up after a new version or a crash."""
STARTUP_S: Final = 60
"""For this long after a start, a container that crashes at once is started again."""
MANUAL_RESTART_S: Final = 5
"""How long a stopped container has to return, because a person or a job may be restarting it."""
RESTARTS_MAX: Final = 10
RESTART_DELAY_S: Final = 2
PROBE_S: Final = 25
_MARGIN_S: Final = 3
"""The agent gives up this long before its timeout, so that it can report why."""

Variables = Iterable[tuple[str, str]]


class PreparedStack(NamedTuple):
    record: StackRecord
    variables: Variables


def prepare(engine: Engine, settings: StackSettings, version: str = "") -> PreparedStack:
    """Do all that must precede the first container. A migration gives its own *version*."""
    file, original = read_stack(engine, settings)
    images = _require_images(engine, original)
    version = version or _compute_version(settings, original, images)
    stack = name_anonymous_volumes(original, images) if settings.volume_dir else original

    # This comes first, so that a stop knows that the engine may have a start pending.
    record = StackRecord(stack, version, started_s=0)
    save_record(record)
    repair_firewall(engine, stack)
    volumes.mirror_volumes(engine, settings, stack, os.environ.get("PCSX_NODE", ""))

    # The slice exists if the node's lease covers the stack.
    lease_slice = locate_slice(settings.project)
    is_leased = engine.name == DOCKER and lease_slice.is_dir() and not file.has_cgroup_parent()

    cgroup_parent = lease_slice.name if is_leased else ""
    override = render_override(stack, original, settings, version, cgroup_parent)
    write_file(locate_override(settings.project), override)
    return PreparedStack(record, file.list_variables())


def start(engine: Engine, settings: StackSettings) -> None:
    """Start the containers, and wait until they are running and healthy."""
    previous = load_record(settings.project)
    record, variables = prepare(engine, settings)
    stack = record.stack
    version = record.version

    override = str(locate_override(settings.project))
    options = ("-d", "--no-build", "--remove-orphans")
    output = run_compose(engine, settings, "-f", override, "up", *options)

    # A deployment is rolled back only if its start fails. A move does not need to wait for that.
    is_new_version = previous is not None and (
        previous.version != version or not previous.started_s
    )
    containers = _await_containers(engine, record, STABLE_S if is_new_version else 0)

    # podman-compose exits with 0 whatever happens, so the containers have the last word.
    failures = list(find_failures(stack.services, containers, ()))
    if failures and previous is not None and previous.version != version:
        failure: ContainerFailure | None = failures[0]  # a new version must work as a whole
    else:
        failure = find_fatal_failure(engine, settings, stack, failures)
    if failure:
        has_run = failure.container is not None and failure.container.state != "created"
        reason = failure.text if has_run else f"{failure.text}. {_mask(output.error, variables)}"
        raise _report(engine, failure._replace(text=reason))
    if output.status:
        raise ActionFailed(f"Compose failed with {_mask(output.error, variables)}")

    _require_no_restart_policy(engine, containers)
    save_record(_update_record(record._replace(started_s=time.monotonic()), containers))
    LoneRestarts(engine, settings, stack, _get_resource()).record_start(failures)


def _get_resource() -> str:
    return os.environ.get("OCF_RESOURCE_INSTANCE", "").partition(":")[0]


def _require_images(engine: Engine, stack: Stack) -> dict[str, LocalImage]:
    names = [service.image for service in stack.services]
    images = engine.list_images(names)
    if missing := [name for name in names if name not in images]:
        engine.call("ps", "--quiet")  # raises the better error if the engine is down
        raise ActionFailed(f"the image {missing[0]} is missing on this node", NOT_INSTALLED)
    return images


def _compute_version(settings: StackSettings, stack: Stack, images: dict[str, LocalImage]) -> str:
    """Return a digest of what the containers are created from."""
    digest = hashlib.sha256(json.dumps([stack, images]).encode())
    digest.update(settings.inputs.encode())
    for path in (*settings.files, *stack.files):
        with suppress(OSError):  # Compose reports it
            digest.update(Path(path).read_bytes())
    return digest.hexdigest()


def _await_containers(engine: Engine, record: StackRecord, stable_s: float) -> list[StackContainer]:
    """Return the containers once one has failed, or all have been healthy and up for *stable_s*.

    Many files rely on a restart policy until the database is ready, so early crashes are retried.
    """
    services = record.stack.services
    stable_at_s = time.monotonic() + stable_s
    restarts = 0
    while True:
        containers = engine.list_containers(record.stack.project)
        failures = list(find_failures(services, containers, record.completed))
        crashed = [failure.container for failure in failures if failure.is_early_crash]
        is_late = engine.remaining_s < 2 * RESTART_DELAY_S
        if failures and (len(crashed) < len(failures) or restarts == RESTARTS_MAX or is_late):
            return containers

        starting = [
            container.name
            for container in containers
            if container.is_working and container.health == "starting"
        ]
        if crashed:
            time.sleep(RESTART_DELAY_S)
            engine.attempt("start", *(container.id for container in crashed if container))
            restarts += 1
            stable_at_s = time.monotonic() + STABLE_S
        elif starting and is_late and not record.started_s:
            raise ActionFailed(f"the container {starting[0]} has not become healthy in time")
        elif is_late or (not starting and time.monotonic() >= stable_at_s):
            return containers
        else:
            time.sleep(POLL_S)


def probe(engine: Engine, project: str) -> int:
    """Report any part of the stack as running, so that the cluster learns of a stray copy."""
    # The cluster would stop the database under a migration, whose own resource stops it later.
    record = load_record(project)
    if record is not None and record.is_active and record.version == MIGRATION:
        return NOT_RUNNING

    try:
        containers = engine.limited_to(PROBE_S).list_containers(project)
    except EngineError:
        remaining = processes.find_processes(engine.name, project)
        if remaining.pids:
            return OK
        if remaining.has_unknown:
            raise
        return NOT_RUNNING

    with suppress(EngineError):  # the result is known, and the next probe tries again
        remove_restart_policies(engine.limited_to(PROBE_S), containers)
    return OK if is_running(containers) else NOT_RUNNING


def monitor(engine: Engine, settings: StackSettings) -> None:
    """Raise `ActionFailed` if the stack needs a recovery. Restart other failed containers."""
    record = load_record(settings.project)
    containers = _list_settled(engine, settings.project, record)
    if not is_running(containers):
        exited = [container for container in containers if container.exit_status]
        text = exited[0].describe_failure() if exited else "no container is running"
        raise _report(engine, ContainerFailure(text, exited[0] if exited else None), NOT_RUNNING)

    if record is None or record.container_ids != _list_ids(containers):
        record = _adopt(engine, settings, record, containers)
    _require_no_restart_policy(engine, containers)

    # The engine's health checks went on while the containers were frozen.
    if was_just_paused():
        containers = [container._replace(health="") for container in containers]

    failures = list(find_failures(record.stack.services, containers, record.completed))
    failure = find_fatal_failure(engine, settings, record.stack, failures)
    if failure and failure.is_early_crash and time.monotonic() < record.started_s + STARTUP_S:
        containers = _await_containers(engine, record, STABLE_S)
        failures = list(find_failures(record.stack.services, containers, record.completed))
        failure = find_fatal_failure(engine, settings, record.stack, failures)
    if failure:
        raise _report(engine, failure)

    restarts = LoneRestarts(engine, settings, record.stack, _get_resource())
    restarts.restart_failed(containers, failures)

    with suppress(OSError):  # a full /run is not the stack's failure
        save_record(_update_record(record, containers))


def _list_settled(engine: Engine, project: str, record: StackRecord | None) -> list[StackContainer]:
    """Return the containers, after waiting for any that somebody may be restarting.

    Otherwise, a job that ends with `compose restart nginx` would now and then restart the stack.
    """
    containers = _list_patiently(engine, project)
    if record is None or not record.is_active:
        return containers

    until_s = time.monotonic() + min(MANUAL_RESTART_S, engine.remaining_s / 2)
    while time.monotonic() < until_s:
        failures = list(find_failures(record.stack.services, containers, record.completed))
        if not failures or not all(failure.may_be_restarting for failure in failures):
            break
        time.sleep(POLL_S)
        containers = _list_patiently(engine, project)
    return containers


def _list_patiently(engine: Engine, project: str) -> list[StackContainer]:
    """Return the containers. Those that outlive a restart of their engine have not failed."""
    while True:
        try:
            return engine.list_containers(project)
        except EngineError:
            is_alive = processes.find_processes(engine.name, project).may_be_running
            if not is_alive or engine.remaining_s < 2 * RESTART_DELAY_S:
                raise
        time.sleep(RESTART_DELAY_S)


def _adopt(
    engine: Engine,
    settings: StackSettings,
    record: StackRecord | None,
    containers: Sequence[StackContainer],
) -> StackRecord:
    """Return the record for containers that somebody has created or removed by hand."""
    try:
        stack = read_stack(engine, settings).stack
    except CannotRun:
        if record is None:
            raise
        stack = record.stack

    if settings.volume_dir:
        images = engine.list_images(service.image for service in stack.services)
        stack = name_anonymous_volumes(stack, images)

    # After `down`, Compose creates empty volumes on this node's own disk.
    if unmirrored := volumes.find_unmirrored(engine, settings, stack, containers):
        raise ActionFailed(f"the stack was started with the volume {unmirrored[0]} unmirrored")

    if record is None:
        # Its one-shot containers may have been pruned long ago.
        completed = tuple(service.name for service in stack.services if service.is_awaited)
        return StackRecord(stack, "", time.monotonic(), completed=completed)
    return record._replace(stack=stack, is_active=True)


def _require_no_restart_policy(engine: Engine, containers: Sequence[StackContainer]) -> None:
    if not remove_restart_policies(engine, containers):
        raise ActionFailed(f"a container has a restart policy, which {engine.name} cannot remove")


def _list_ids(containers: Sequence[StackContainer]) -> tuple[str, ...]:
    return tuple(container.id for container in containers if not container.is_one_off)


def _update_record(record: StackRecord, containers: Sequence[StackContainer]) -> StackRecord:
    completed = {*record.completed, *list_completed(record.stack.services, containers)}
    return record._replace(container_ids=_list_ids(containers), completed=tuple(sorted(completed)))


def _report(engine: Engine, failure: ContainerFailure, code: int = FAILED) -> ActionFailed:
    """Print the last output of the failed container, which a rollback is about to replace."""
    if container := failure.container:
        with suppress(EngineError):
            output = engine.limited_to(2).attempt("logs", "--tail=10", container.id)
            for line in _mask(output.out + output.err, container.variables).splitlines():
                print(f"{container.service}: {line}", file=sys.stderr)
    return ActionFailed(failure.text, code)


def _mask(text: str, variables: Variables) -> str:
    return mask_secrets(text, variables)


def _is_identified(engine: Engine, project: str) -> bool:
    return engine.name in ENGINES and re.fullmatch(PROJECT_NAME, project) is not None


def _kill() -> None:
    engine = Engine(get_parameter("engine", DOCKER), time.monotonic() + KILL_S)
    if _is_identified(engine, project := get_parameter("project")):
        kill_stack(engine, project)


def _run_action(action: str) -> int:
    timeout_s = int(get_parameter("CRM_meta_timeout", "60000")) / 1000
    until_s = time.monotonic() + max(timeout_s - _MARGIN_S, timeout_s / 2)
    engine = Engine(get_parameter("engine", DOCKER), until_s)
    project = get_parameter("project")
    is_identified = _is_identified(engine, project)

    # These two ignore the other parameters. Invalid ones would fail the stop, and fence the node.
    if action == "stop":
        if is_identified:
            stop_stack(engine, project)
        with suppress(OSError):
            publish_unhealthy_ports(locate_run_directory(), _get_resource(), [])
        return OK
    if action == "monitor" and is_probe():
        return probe(engine, project) if is_identified else NOT_RUNNING

    try:
        settings = StackSettings.parse({name: get_parameter(name) for name in PARAMETERS})
    except ValueError as error:
        raise ActionFailed(str(error), NOT_CONFIGURED) from None
    if not project:
        raise ActionFailed("the parameter project is missing", NOT_CONFIGURED)

    if action == "start":
        start(engine, settings)
    elif action == "monitor":
        monitor(engine, settings)
    return OK


def main(action: str) -> int:
    """Run *action*, and return its exit status."""
    return run_killable(action, _perform, _kill)


def _perform(action: str) -> int:
    if action == "meta-data":
        print(Path(__file__).with_name("metadata.xml").read_text(), end="")
        return OK
    if action not in ("start", "stop", "monitor", "validate-all"):
        print_exit_reason(f"no such action: '{action}'")
        return UNKNOWN_ACTION

    try:
        return _run_action(action)
    except ActionFailed as error:
        print_exit_reason(error)
        return error.code
    except OSError as error:
        print_exit_reason(error)
        return FAILED
