"""Decide for each writable mount of a stack whether it follows the stack, and name the others."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import Enum, auto
from typing import Final, NamedTuple

from pcsx.errors import Finding
from pcsx.readiness.machine.data_files import FileSystems
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import is_within
from pcsx.services.compose.config_stack import Stack, StackMount, may_be_data
from pcsx.services.compose.stack_facts import is_nodes_own, is_system_path, list_data_mounts
from pcsx.services.deployment.config import is_in_release
from pcsx.services.volume.paths import find_unsuitable
from pcsx.text.mount_table import parse_mounts

_ENGINE_STORAGE: Final = re.compile(
    r"/var/lib/(docker/(containers|image|overlay2|volumes)|containers/storage|containerd)(/.*)?"
)


class BindSource(Enum):
    """What the source of a bind mount with data is."""

    DIRECTORY = auto()
    """A directory on the node's own disk, or a path at which the engine would create one."""
    FILE = auto()
    ELSEWHERE = auto()
    """It is on shared storage or in memory."""


type BindMounts = Mapping[str, BindSource]


class MirrorChoice(NamedTuple):
    """What the user has chosen to mirror."""

    directories: Sequence[str]
    has_volumes: bool
    """Whether one of the directories is for the engine's volumes."""
    is_all: bool
    is_rest_dispensable: bool


class LeftBehind(NamedTuple):
    """A writable *place* that is not mirrored, and the *obstacle* if it cannot be."""

    place: str
    is_data: bool
    obstacle: str = ""


def survey_bind_mounts(stack: Stack, nodes: Iterable[MachineFacts]) -> dict[str, BindSource]:
    """Return the bind mounts that may have data, as *nodes* see them, or raise a `PcsxError`."""
    kinds: dict[str, set[BindSource]] = {}
    for node in nodes:
        # A volume's own directories must stay in the list when the recipe runs again.
        mounts = parse_mounts(node.lines("/proc/self/mounts"))
        others = [mount for mount in mounts if not mount.source.startswith("/dev/drbd")]
        file_systems = FileSystems(others, fstab=[], moving=(), has_providers=False)

        for path in list_data_mounts(stack, node):
            kind = BindSource.DIRECTORY if node.kind(path) in ("", "directory") else BindSource.FILE
            if not file_systems.is_local(node.real_path(path)):
                kind = BindSource.ELSEWHERE
            kinds.setdefault(path, set()).add(kind)

    # A share that is mounted on only some nodes counts as local, because it would not follow.
    order = (BindSource.FILE, BindSource.DIRECTORY, BindSource.ELSEWHERE)
    return {path: min(found, key=order.index) for path, found in sorted(kinds.items())}


def list_mirrorable(bind_mounts: BindMounts) -> list[str]:
    """Return those of the *bind_mounts* that `data=all` puts on the volume."""
    return [
        path
        for path, storage in bind_mounts.items()
        if storage is BindSource.DIRECTORY and not _find_obstacle(path)
        # Each node keeps its own logs and caches.
        if not (is_system_path(path) and not may_be_data(path, ""))
    ]


def _find_obstacle(directory: str) -> str:
    if _ENGINE_STORAGE.fullmatch(directory):
        return f"{directory} belongs to the engine"
    if is_in_release(directory):
        return f"{directory} is in the release"
    return next(find_unsuitable([directory]), "")


def find_left_behind(
    stack: Stack, bind_mounts: BindMounts, choice: MirrorChoice
) -> list[LeftBehind]:
    """Return each writable mount that *choice* does not mirror, except for the node's own paths."""
    places = (
        _judge_bind_mount(mount, bind_mounts, choice)
        if mount.kind == "bind"
        else _judge_volume(mount, service.name, choice)
        for service in stack.services
        for mount in service.mounts
        if mount.is_writable
    )
    return sorted(set(filter(None, places)))


def _judge_bind_mount(
    mount: StackMount, bind_mounts: BindMounts, choice: MirrorChoice
) -> LeftBehind | None:
    path = mount.source
    if is_nodes_own(path) or any(is_within(path, directory) for directory in choice.directories):
        return None

    storage = bind_mounts.get(path)
    if storage is None:
        return LeftBehind(f"{path} (configuration)", is_data=False)
    if storage is BindSource.ELSEWHERE:
        return LeftBehind(f"{path} (shared storage or memory)", is_data=False)

    obstacle = _find_obstacle(path)
    if storage is BindSource.FILE:
        obstacle = f"{path} is a single file; mount the directory that contains it"
    return LeftBehind(path, may_be_data(path, mount.target), obstacle)


def _judge_volume(mount: StackMount, service: str, choice: MirrorChoice) -> LeftBehind | None:
    place = f"the volume {mount.source}"
    if mount.kind == "anonymous":
        place = f"the anonymous volume {mount.target} of {service}"
    is_data = may_be_data(mount.source, mount.target)

    match mount.kind:
        case "remote":
            return LeftBehind(f"{place} (shared storage)", is_data=False)
        case "foreign":
            return LeftBehind(place, is_data, f"{place} has its own driver, device or owner")
        case "anonymous" if not mount.source:
            return LeftBehind(place, is_data, f"the replicas of {service} cannot share a volume")
        case "anonymous" | "volume" if not choice.has_volumes:
            return LeftBehind(place, is_data)
    return None


def check_left_behind(
    id: str, places: Sequence[LeftBehind], choice: MirrorChoice, *, refuses: bool
) -> Iterator[Finding]:
    """Yield a finding for the *places* with data, which is an error if it *refuses*, and a note."""
    lost = [] if choice.is_rest_dispensable else [place for place in places if place.is_data]

    # The lists are never shortened, because the user has to decide about each place.
    lost_names = dict.fromkeys(place.place for place in lost)
    others = [place.place for place in places if place.place not in lost_names]
    if choice.is_all and others:
        yield Finding.info("note", id, f"Not mirrored: {', '.join(dict.fromkeys(others))}.")
    if not lost:
        return

    text = f"the stack keeps data in {', '.join(lost_names)}, which would not follow it"
    advice = "To mirror it, add data=all. If it is dispensable, add data=none."
    if choice.is_all:
        obstacles = "; ".join(dict.fromkeys(place.obstacle for place in lost))
        advice = (
            f"It cannot be mirrored, because {obstacles}. If it is dispensable or all nodes share "
            "it, write data=all,none."
        )
    if any(place.startswith("/") for place in lost_names):
        advice += " If nothing writes to a bind mount, add :ro to it."

    if refuses:
        yield Finding.error("recipe-value", "data", text, hint=advice)
    else:
        yield Finding.warning("recipe-value", id, f"{text}. {advice}")
