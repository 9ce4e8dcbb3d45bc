"""Keep a stack's volumes in a mirrored directory.

Each volume keeps its name, but becomes a bind mount of `VOLUME_DIR/volumes/NAME`. Removing such a
volume, as `down -v` and `volume prune` do, leaves the files alone. A `compose up` by hand gets the
same data on the active node, and fails on a standby. An anonymous volume gets a name first.
"""

import os
import shutil
from collections.abc import Iterator, Sequence
from itertools import count
from pathlib import Path

from pcsx.services.compose.agent.containers import PROJECT_LABEL, StackContainer
from pcsx.services.compose.agent.engine import Engine, EngineVolume
from pcsx.services.compose.config import StackSettings
from pcsx.services.compose.config_stack import Stack
from pcsx.services.ocf.call import ActionFailed


def locate(volume: EngineVolume) -> str:
    """Return the directory with the files of *volume*; empty if they are on other storage."""
    options = volume.get("Options") or {}
    if "bind" in options.get("o", ""):
        return options.get("device", "")
    return volume["Mountpoint"] if is_plain(volume) else ""


def is_plain(volume: EngineVolume) -> bool:
    """Return whether the files of *volume* are in the engine's own storage."""
    return volume["Driver"] == "local" and not (volume.get("Options") or {}).get("device")


def find_origins(
    engine: Engine, stack: Stack, containers: Sequence[StackContainer]
) -> dict[str, EngineVolume]:
    """Return the existing volume that has this node's files for each of the stack's volumes."""
    names = {name: name for name in stack.volumes} | dict(_pair_anonymous(stack, containers))
    existing = engine.list_volumes(names.values())
    return {name: existing[actual] for name, actual in names.items() if actual in existing}


def _pair_anonymous(
    stack: Stack, containers: Sequence[StackContainer]
) -> Iterator[tuple[str, str]]:
    """Yield our name for each anonymous volume, and that of the volume that a container has."""
    names = {
        (service.name, mount.target): mount.source
        for service in stack.services
        for mount in service.mounts
        if mount.kind == "anonymous" and mount.source
    }
    for container in containers:
        for mount in container.mounts:
            name = names.get((container.service, mount.target))
            if name and mount.is_volume and not container.is_one_off:
                yield name, mount.source


def find_unmirrored(
    engine: Engine, settings: StackSettings, stack: Stack, containers: Sequence[StackContainer]
) -> list[str]:
    """Return the volumes of *stack* that should be mirrored, but are not."""
    if not settings.volume_dir:
        return []

    origins = find_origins(engine, stack, containers)
    return [name for name in stack.volumes if not _is_mirrored(origins.get(name), settings)]


def mirror_volumes(engine: Engine, settings: StackSettings, stack: Stack, node: str) -> None:
    """Put the volumes of *stack* into the mirrored directory. No container may be running."""
    if not settings.volume_dir:
        return

    # Otherwise the stack would begin anew on this node's own disk. The files of a mirror that has
    # been released are in a plain directory, and stay in use.
    import_marker = Path(settings.volume_dir, "imported")
    if not (os.path.ismount(settings.volume_dir) or import_marker.exists()):
        raise ActionFailed(f"no file system is mounted at {settings.volume_dir}")

    # Only the source has the existing data. Any other node would begin with empty volumes.
    if not import_marker.exists() and settings.source.lower() not in ("", node.lower()):
        raise ActionFailed(
            f"the stack must first start on {settings.source}, which has its volumes"
        )

    names = stack.volumes
    existing = engine.list_volumes(names)
    unmirrored = [name for name in names if not _is_mirrored(existing.get(name), settings)]
    replaced = [existing[name] for name in unmirrored if name in existing]
    users = {id for volume in replaced for id in _list_users(engine, settings.project, volume)}

    # Only a container knows which anonymous volume is its own, so the copies come first.
    if new := [name for name in names if not _directory_of(name, settings).exists()]:
        origins = find_origins(engine, stack, engine.list_containers(settings.project))
        for name in new:
            _import(engine, origins.get(name), _directory_of(name, settings))
    if not import_marker.exists():
        import_marker.touch()
        _flush(engine, import_marker)

    # Podman refuses to remove a container that another one depends on.
    if users:
        engine.call("rm", *(["--depend"] if engine.name == "podman" else []), *sorted(users))
    for volume in replaced:
        _remove(engine, volume)
    for name in unmirrored:
        _create(engine, settings, name)


def _directory_of(name: str, settings: StackSettings) -> Path:
    return Path(settings.volume_dir, "volumes", name)


def _is_mirrored(volume: EngineVolume | None, settings: StackSettings) -> bool:
    return volume is not None and locate(volume) == str(_directory_of(volume["Name"], settings))


def _list_users(engine: Engine, project: str, volume: EngineVolume) -> list[str]:
    """Return the stack's stopped containers that refer to *volume*, which has to be replaced."""
    name = volume["Name"]
    if not locate(volume):
        raise ActionFailed(f"the volume {name} is on other storage, so it cannot be mirrored")

    own = {container.id for container in engine.list_containers(project)}
    users = engine.call(
        "ps", "--all", "--quiet", "--no-trunc", "--filter", f"volume={name}"
    ).split()
    if not own.issuperset(users):
        raise ActionFailed(f"the volume {name} is also used by a container outside the stack")
    return users


def _import(engine: Engine, volume: EngineVolume | None, directory: Path) -> None:
    """Create *directory* with the files that *volume* has on this node, if any."""
    directory.parent.mkdir(mode=0o700, exist_ok=True)
    origin = locate(volume) if volume else ""
    if not os.path.isdir(origin):
        directory.mkdir()
        directory.chmod(0o755)
        return

    # An interrupted copy must never be taken for the data.
    partial = directory.with_name(f".{directory.name}.partial")
    shutil.rmtree(partial, ignore_errors=True)
    output = engine.run(["cp", "--archive", "--no-target-directory", f"{origin}/.", str(partial)])
    if output.status:
        shutil.rmtree(partial, ignore_errors=True)
        raise ActionFailed(f"cannot copy the volume {directory.name} ({output.error})")

    _flush(engine, partial)
    partial.rename(directory)
    _flush(engine, directory)


def _flush(engine: Engine, path: Path) -> None:
    if engine.run(["sync", "--file-system", str(path)]).status:
        raise ActionFailed(f"cannot write {path} to disk")


def _remove(engine: Engine, volume: EngineVolume) -> None:
    """Remove *volume* from the engine, but keep its files in `before-pcsx` beside `volumes`."""
    files = Path(volume["Mountpoint"])
    if is_plain(volume) and files.is_dir() and any(files.iterdir()):
        kept = files.parents[2] / "before-pcsx"
        kept.mkdir(mode=0o700, exist_ok=True)
        candidates = (kept / f"{volume['Name']}.{number}" for number in count(1))
        target = next(path for path in candidates if not path.exists())

        output = engine.run(["mv", "--no-target-directory", str(files), str(target)])
        if output.status:
            raise ActionFailed(f"cannot set the volume {volume['Name']} aside ({output.error})")
        files.mkdir()

    engine.call("volume", "rm", volume["Name"])


def _create(engine: Engine, settings: StackSettings, name: str) -> None:
    engine.call(
        "volume",
        "create",
        f"--label={PROJECT_LABEL}={settings.project}",
        "--opt=type=none",
        "--opt=o=bind",
        f"--opt=device={_directory_of(name, settings)}",
        name,
    )
