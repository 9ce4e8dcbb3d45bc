"""Compare the containers that a node has with those that the cluster would create.

Compose's result depends on who calls it, where, and with which variables and options. Only the
existing containers show what it was. No value of a variable leaves this module.
"""

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from pcsx.services.compose.agent import volumes
from pcsx.services.compose.agent.compose_file import ComposeFile
from pcsx.services.compose.agent.containers import ContainerMount, StackContainer, is_running
from pcsx.services.compose.agent.engine import Engine
from pcsx.services.compose.agent.record import locate_override
from pcsx.services.compose.config import StackSettings
from pcsx.services.compose.config_stack import (
    LocalImage,
    Stack,
    StackDifference,
    StackMount,
    StackService,
)
from pcsx.services.deployment.config import is_in_release

_ENGINES_VARIABLE: Final = re.compile(r"PATH|HOME|HOSTNAME|TERM|container|(?i:\w+_proxy)")
_RANDOM_NAME: Final = re.compile(r"[0-9a-f]{64}")


def find_differences(
    engine: Engine,
    settings: StackSettings,
    file: ComposeFile,
    stack: Stack,
    images: Mapping[str, LocalImage],
) -> tuple[StackDifference, ...]:
    """Return what would change if the cluster took over the containers on this node."""
    containers = [
        container for container in engine.list_all_containers() if not container.is_one_off
    ]
    own = [container for container in containers if container.project == stack.project]
    differences = [*_find_other_projects(settings, own, containers)]

    names = (mount.source for container in own for mount in container.mounts if mount.is_volume)
    places = {name: volumes.locate(volume) for name, volume in engine.list_volumes(names).items()}
    services = {service.name: service for service in stack.services}

    for container in own:
        service = services.get(container.service)
        if service is None:
            if container.is_active:
                differences.append(StackDifference("service", container.service))
            continue

        differences += _compare_files(settings, container)
        differences += _compare_mounts(stack, service, container.mounts, places)

        # A stopped container still shows where the data is, but the rest may be long outdated.
        if container.is_active:
            differences += _compare_variables(engine, file, container)
            if service.name not in settings.images:
                differences += _compare_image(service, container, images)
    return tuple(dict.fromkeys(differences))


def _find_other_projects(
    settings: StackSettings, own: Sequence[StackContainer], containers: Sequence[StackContainer]
) -> Iterator[StackDifference]:
    """Yield the projects under whose name the file has been started instead."""
    if is_running(own):
        return

    main_file = os.path.realpath(settings.files[0])
    for container in containers:
        is_from_file = main_file in map(os.path.realpath, container.files)
        if is_from_file and (container.is_active or not own):
            yield StackDifference("project", subject=container.project)


def _compare_files(settings: StackSettings, container: StackContainer) -> Iterator[StackDifference]:
    override = str(locate_override(container.project))
    known = {os.path.realpath(path) for path in (*settings.files, override)}

    # A release replaces the file of the same name, wherever that has been.
    replaced = {os.path.basename(path) for path in settings.files if is_in_release(path)}

    # Compose keeps an unchanged container, so its label can name a file that has been renamed.
    for path in container.files:
        is_known = os.path.realpath(path) in known or os.path.basename(path) in replaced
        if not is_known and os.path.exists(path):
            yield StackDifference("file", subject=path)


def _compare_mounts(
    stack: Stack,
    service: StackService,
    mounts: Sequence[ContainerMount],
    places: Mapping[str, str],
) -> Iterator[StackDifference]:
    """*places* has the directory of each volume, which is how the file may refer to it."""
    providers = {mount.source for mount in service.mounts if mount.kind == "inherited"}
    planned = {
        mount.target: mount
        for owner in (*(other for other in stack.services if other.name in providers), service)
        for mount in owner.mounts
        if mount.target
    }
    actual = {mount.target: mount for mount in mounts}

    for target in sorted(planned.keys() | actual.keys()):
        wanted = planned.get(target)
        present = actual.get(target)
        if not _is_same_mount(wanted, present, places):
            sources = (mount.source if mount else "" for mount in (present, wanted))
            yield StackDifference("mount", service.name, target, *sources)


def _is_same_mount(
    wanted: StackMount | None, present: ContainerMount | None, places: Mapping[str, str]
) -> bool:
    if present is None:
        return wanted is None or wanted.kind not in ("bind", "volume")
    if wanted is None:
        # Secrets and configs are read-only, and an older image may have declared other volumes.
        return not present.is_writable or bool(_RANDOM_NAME.fullmatch(present.source))

    if wanted.kind == "volume":
        return present.source == wanted.source
    if wanted.kind != "bind":
        return present.is_volume
    if is_in_release(wanted.source) and (is_in_release(present.source) or not present.is_writable):
        return True

    path = places.get(present.source) if present.is_volume else present.source
    return bool(path and os.path.realpath(path) == os.path.realpath(wanted.source))


def _compare_variables(
    engine: Engine, file: ComposeFile, container: StackContainer
) -> Iterator[StackDifference]:
    actual = dict(container.variables)
    planned = file.read_environment(container.service)

    # podman-compose does not show the variables in an `env_file`.
    if container.service not in file.list_variable_files():
        defaults = engine.read_image_variables(container.image_id)
        for name in actual.keys() - planned.keys():
            if not _ENGINES_VARIABLE.fullmatch(name):
                planned[name] = defaults.get(name, "")

    for name, value in sorted(planned.items()):
        if actual.get(name, "") != value:
            yield StackDifference("variable", container.service, name)


def _compare_image(
    service: StackService, container: StackContainer, images: Mapping[str, LocalImage]
) -> Iterator[StackDifference]:
    image = images.get(service.image)
    if image is None or image.id != container.image_id:
        yield StackDifference("image", service.name, service.image)
