"""What the cluster needs to know about a stack, and about its state on one node.

A `StackInspection` is sent to recipes and readiness checks, so no field may hold the value of a
variable, which can be a password.
"""

import hashlib
import re
from collections.abc import Mapping
from typing import Final, Literal, NamedTuple

MountKind = Literal["volume", "bind", "anonymous", "remote", "foreign", "tmpfs", "inherited"]
"""A *remote* volume is on a file server, and needs no mirror. A *foreign* one has its own driver or
device, and cannot get one. *inherited* stands for all mounts of the service that is its source."""
FirewallState = Literal["intact", "repairable", "lost"]
"""Whether Docker has its firewall rules, and if not, whether a start would restore them."""

_DISPENSABLE_TARGET: Final = re.compile(r"/(var/)?(tmp|(run|log|cache)(/.*)?)|.*/(logs|\.?cache)/?")
"""Some images keep their settings in a directory below /tmp."""
_DISPENSABLE_SOURCE: Final = re.compile(r"/(var/)?(run(?!/media/)|log|cache)(/.*)?|.*[-_/]cache/?")


class StackMount(NamedTuple):
    """A directory or file at *target* in a container."""

    kind: MountKind
    source: str
    """The engine's name for a volume, the path of a bind mount, or else empty."""
    target: str
    is_writable: bool


class PublishedPort(NamedTuple):
    """A port of the node that leads to a container. An empty *address* stands for all."""

    address: str
    first: int
    last: int
    protocol: str


class StackService(NamedTuple):
    """One service of a Compose file."""

    name: str
    image: str
    replicas: int = 1
    depth: int = 0
    """The length of its longest chain of dependencies. The deepest services stop first."""
    restart: str = "no"
    """The restart policy in the file, which the engine never gets."""
    has_deploy_policy: bool = False
    is_awaited: bool = False
    """Whether another service waits for it to complete."""
    is_built: bool = False
    grace_s: int = 10
    uses_host_network: bool = False
    ports: tuple[PublishedPort, ...] = ()
    mounts: tuple[StackMount, ...] = ()
    digest: str = ""
    """A digest of its variables and its command; empty if the variables are unknown."""


class Stack(NamedTuple):
    """The services that the selected profiles enable, and the other *files* that they read."""

    project: str
    services: tuple[StackService, ...]
    files: tuple[str, ...]

    @property
    def volumes(self) -> list[str]:
        """The engine's names for the volumes that can be mirrored."""
        mounts = (mount for service in self.services for mount in service.mounts)
        names = {mount.source for mount in mounts if mount.kind in ("volume", "anonymous")}
        return sorted(names - {""})

    @property
    def stop_s(self) -> int:
        """The longest time that the containers may take to stop, in the order of dependencies."""
        by_depth: dict[int, int] = {}
        for service in self.services:
            by_depth[service.depth] = max(by_depth.get(service.depth, 0), service.grace_s)
        return sum(by_depth.values())


class LocalImage(NamedTuple):
    """A local image. Its *digest* is equal on all nodes that have the same image."""

    digest: str
    volumes: tuple[str, ...]
    """The paths for which it creates anonymous volumes."""
    id: str = ""
    """What this node's engine calls it."""


class StackFault(NamedTuple):
    """Why a node cannot run the stack."""

    kind: Literal["not-installed", "missing-file", "invalid", "no-engine", "no-answer"]
    text: str
    subject: str = ""
    """The package or the file that is missing."""


class StackDifference(NamedTuple):
    """How the existing containers of a *service* differ from those that the cluster would start."""

    kind: Literal["project", "file", "service", "mount", "variable", "image"]
    service: str = ""
    subject: str = ""
    """The project or the file in use, a mount's target, the name of a variable, or the image."""
    actual: str = ""
    planned: str = ""
    """These two are the sources of a mount. An empty one stands for no mount."""


class StackNeed(NamedTuple):
    """Something that Compose expects to find on the node, and does not create."""

    kind: Literal["network", "volume", "container", "device"]
    name: str


class StackInspection(NamedTuple):
    """A stack as one node sees it. After a *fault*, the other fields may be incomplete."""

    fault: StackFault | None = None
    stack: Stack | None = None
    images: dict[str, LocalImage] = {}
    """Those of its images that the node has."""
    volume_bytes: dict[str, int] = {}
    """The space that each of the engine's volumes with files would need on a mirror."""
    is_running: bool = False
    has_containers: bool = False
    written_paths: tuple[str, ...] = ()
    """The node's directories and files that the running containers can write."""
    drifted: tuple[str, ...] = ()
    """The services that are running another image than their next start would use."""
    differences: tuple[StackDifference, ...] = ()
    missing: tuple[StackNeed, ...] = ()
    firewall: FirewallState = "intact"


def name_anonymous_volumes(stack: Stack, images: Mapping[str, LocalImage]) -> Stack:
    """Return *stack* with the volumes that its *images* declare, and a name for each that has none.

    The names are the same on all nodes. Replicas get none, because they cannot share a volume.
    """
    services = []
    for service in stack.services:
        inherited = {
            path
            for provider in stack.services
            if StackMount("inherited", provider.name, "", True) in service.mounts
            for path in _list_volume_paths(provider, images)
        }
        mounts = list(service.mounts)
        declared = _list_volume_paths(service, images) - {mount.target for mount in mounts}
        mounts += (StackMount("anonymous", "", path, True) for path in sorted(declared - inherited))

        if service.replicas == 1:
            mounts = [_name_if_anonymous(mount, stack.project, service.name) for mount in mounts]
        services.append(service._replace(mounts=tuple(mounts)))
    return stack._replace(services=tuple(services))


def _list_volume_paths(service: StackService, images: Mapping[str, LocalImage]) -> set[str]:
    declared = images[service.image].volumes if service.image in images else ()
    return {*declared, *(mount.target for mount in service.mounts)}


def _name_if_anonymous(mount: StackMount, project: str, service: str) -> StackMount:
    if mount.kind != "anonymous":
        return mount

    # podman-compose gives this name to an anonymous volume in the file, and it cannot be changed.
    digest = hashlib.sha256(mount.target.encode()).hexdigest()
    return mount._replace(source=f"{project}_{service}_{digest}")


def may_be_data(source: str, target: str) -> bool:
    """Return whether a volume or path *source*, mounted at *target*, is not for logs or a cache."""
    return not (_DISPENSABLE_TARGET.fullmatch(target) or _DISPENSABLE_SOURCE.fullmatch(source))
