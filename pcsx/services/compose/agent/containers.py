"""Decide from the engine's description of a stack's containers whether the stack is working."""

from collections.abc import Collection, Iterator, Sequence
from datetime import datetime
from posixpath import join, normpath
from typing import Final, NamedTuple, NotRequired, TypedDict

from pcsx.services.compose.config_stack import StackService

PROJECT_LABEL: Final = "com.docker.compose.project"
EARLY_CRASH_S: Final = 10
"""A container that fails this soon has probably not found a dependency that was still starting."""

_STOPPED_STATES: Final = ("created", "configured", "initialized", "exited", "stopped", "dead")
_SIGNAL_STATUS: Final = 128


class _Health(TypedDict, total=False):
    Status: str


class _State(TypedDict):
    Status: str
    ExitCode: int
    StartedAt: str
    FinishedAt: str
    Health: NotRequired[_Health | None]
    StoppedByUser: NotRequired[bool]


class _Config(TypedDict):
    Labels: dict[str, str]
    Env: NotRequired[list[str] | None]


class _RestartPolicy(TypedDict, total=False):
    Name: str


class _HostConfig(TypedDict, total=False):
    RestartPolicy: _RestartPolicy | None


class _Mount(TypedDict, total=False):
    Type: str
    Name: str
    Source: str
    Destination: str
    RW: bool


class ContainerJson(TypedDict):
    """An entry in the output of `container inspect`, which is alike in Docker and Podman."""

    Id: str
    Name: str
    Image: str
    State: _State
    Config: _Config
    HostConfig: _HostConfig
    Mounts: list[_Mount] | None


class ContainerMount(NamedTuple):
    """A volume, or a path of the node, that a container has at *target*."""

    is_volume: bool
    source: str
    """The name of the volume, or the path."""
    target: str
    is_writable: bool


class StackContainer(NamedTuple):
    """A container of the stack."""

    id: str
    name: str
    service: str
    state: str
    health: str = ""
    exit_status: int = 0
    lifetime_s: float = 0
    """How long it ran, if it has exited."""
    was_stopped: bool = False
    """Whether it has exited because somebody stopped it."""
    has_restart_policy: bool = False
    is_one_off: bool = False
    """Whether `compose run` has created it."""
    mounts: tuple[ContainerMount, ...] = ()
    variables: tuple[tuple[str, str], ...] = ()
    image_id: str = ""
    project: str = ""
    files: tuple[str, ...] = ()
    """The Compose files from which it was created."""

    @classmethod
    def parse(cls, entry: ContainerJson) -> StackContainer:
        """Return the container that *entry* describes, or raise `ValueError`."""
        state = entry["State"]
        labels = entry["Config"]["Labels"]
        policy = entry["HostConfig"].get("RestartPolicy") or {}
        started = datetime.fromisoformat(state["StartedAt"])
        finished = datetime.fromisoformat(state["FinishedAt"])
        mounts = (mount for mount in entry["Mounts"] or () if mount["Type"] in ("bind", "volume"))
        variables = (text.partition("=") for text in entry["Config"].get("Env") or ())

        return cls(
            entry["Id"],
            name=entry["Name"].removeprefix("/"),
            service=labels.get("com.docker.compose.service", ""),
            state=state["Status"],
            health=(state.get("Health") or {}).get("Status", ""),
            exit_status=state["ExitCode"],
            lifetime_s=(finished - started).total_seconds(),
            was_stopped=state.get("StoppedByUser", False),
            has_restart_policy=policy.get("Name", "") not in ("", "no"),
            is_one_off=labels.get("com.docker.compose.oneoff") == "True",
            mounts=tuple(map(_read_mount, mounts)),
            variables=tuple((name, value) for name, _, value in variables),
            image_id=entry["Image"],
            project=labels.get(PROJECT_LABEL, ""),
            files=_read_files(labels),
        )

    @property
    def is_active(self) -> bool:
        """Whether it may have processes. A state that we do not know is no proof of a stop."""
        return self.state not in _STOPPED_STATES

    @property
    def has_exited(self) -> bool:
        return self.state in ("exited", "stopped")

    @property
    def has_crashed(self) -> bool:
        """Whether it has exited with an error, and not on a signal."""
        return self.has_exited and 0 < self.exit_status < _SIGNAL_STATUS

    @property
    def is_working(self) -> bool:
        return self.state == "running" and self.health != "unhealthy"

    def describe_failure(self) -> str:
        """Return what is wrong with a container that is not working."""
        if self.has_exited:
            return f"the container {self.name} has exited with status {self.exit_status}"
        if self.state == "running":
            return f"the container {self.name} is unhealthy"
        return f"the container {self.name} is not running (its state is {self.state})"


def _read_mount(mount: _Mount) -> ContainerMount:
    is_volume = mount["Type"] == "volume"
    source = mount["Name"] if is_volume else normpath(mount["Source"])
    return ContainerMount(is_volume, source, normpath(mount["Destination"]), bool(mount.get("RW")))


def _read_files(labels: dict[str, str]) -> tuple[str, ...]:
    directory = labels.get(f"{PROJECT_LABEL}.working_dir", "/")
    files = labels.get(f"{PROJECT_LABEL}.config_files", "").split(",")
    return tuple(normpath(join(directory, file)) for file in files if file)


class ContainerFailure(NamedTuple):
    """Why a service is not working, and the *container* at fault unless that is missing."""

    text: str
    container: StackContainer | None = None
    is_early_crash: bool = False
    """Whether the file's restart policy was meant to bridge it."""

    @property
    def may_be_restarting(self) -> bool:
        """Whether `compose restart` or `compose up` could be between its stop and its start."""
        if self.container is None:
            return True
        return not (self.container.state in ("running", "paused") or self.container.has_crashed)


def has_completed(container: StackContainer, service: StackService) -> bool:
    """Return whether *container* has exited because its job is done.

    As for Compose, that can take any time. But a server also exits with 0 when somebody stops it.
    """
    if not container.has_exited or container.exit_status != 0:
        return False
    if service.is_awaited:
        return True

    is_server = service.restart in ("always", "unless-stopped") or service.ports
    return not (is_server or container.was_stopped)


def list_completed(
    services: Sequence[StackService], containers: Sequence[StackContainer]
) -> set[str]:
    """Return the names of the one-shot services that have done their job."""
    return {
        service.name
        for service in services
        if any(has_completed(container, service) for container in _select(containers, service))
    }


def find_failures(
    services: Sequence[StackService],
    containers: Sequence[StackContainer],
    completed: Collection[str],
) -> Iterator[ContainerFailure]:
    """Yield the failure of each service. Those that have *completed* may have been pruned since."""
    for service in services:
        own = _select(containers, service)
        failed = [
            container
            for container in own
            if not (container.is_working or has_completed(container, service))
        ]
        if len(own) - len(failed) >= service.replicas:
            continue

        if failed:
            # A stack of one service has no dependency to wait for.
            is_early = len(services) > 1 and _is_early_crash(failed[0], service)
            yield ContainerFailure(failed[0].describe_failure(), failed[0], is_early)
        elif service.name not in completed:
            yield ContainerFailure(f"a container of the service {service.name} is missing")

    if not is_running(containers):
        yield ContainerFailure("all containers have exited")


def is_running(containers: Sequence[StackContainer]) -> bool:
    """Return whether any part of the stack is running."""
    return any(container.is_active and not container.is_one_off for container in containers)


def group_for_stop(
    services: Sequence[StackService], containers: Sequence[StackContainer]
) -> list[list[StackContainer]]:
    """Return the active containers in groups, so that each stops before its dependencies."""
    depths = {service.name: service.depth for service in services}
    groups: dict[int, list[StackContainer]] = {}
    for container in containers:
        if container.is_active:
            groups.setdefault(depths.get(container.service, len(depths)), []).append(container)
    return [groups[depth] for depth in sorted(groups, reverse=True)]


def _select(containers: Sequence[StackContainer], service: StackService) -> list[StackContainer]:
    return [
        container
        for container in containers
        if container.service == service.name and not container.is_one_off
    ]


def _is_early_crash(container: StackContainer, service: StackService) -> bool:
    is_early = container.lifetime_s < EARLY_CRASH_S
    return container.has_crashed and is_early and service.restart != "no"
