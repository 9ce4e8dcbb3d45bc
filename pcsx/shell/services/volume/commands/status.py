"""`volume status`: the copies of each volume, its space, its verification and its originals."""

from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Literal, TypedDict

from pcsx.change.intent import Intent
from pcsx.common.health import VolumeState
from pcsx.errors import PcsxError
from pcsx.services.volume.configured import (
    ConfiguredVolume,
    find_services,
    find_volumes,
    format_size,
    read_integrity,
)
from pcsx.services.volume.integrity import IntegrityRecord
from pcsx.services.volume.settings import storage_directory
from pcsx.services.volume.suitability import inspect_node
from pcsx.shell.core.review_facts import ask_nodes
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.services.volume.commands.lookup import (
    InstanceStatus,
    find_primary,
    find_volume,
    read_instances,
)
from pcsx.text.listing import listed


class VolumeNodeRow(TypedDict):
    """A node that runs the volume's agent, or holds a copy."""

    node: str
    role: Literal["primary", "standby", "spare"]
    is_running: bool
    is_current: bool
    resync_percent: int | None
    health: str
    originals: list[str] | None
    """What the node had in the directories before; null if it could not be asked."""
    copied_originals: list[str]
    """Those of them whose files are known to have been copied onto the volume."""


class VerificationRow(TypedDict):
    """The comparison of a volume's copies."""

    at: str | None
    """When the last complete one ended, in ISO 8601."""
    differences: int
    """How many blocks have been repaired since the copies were last found equal."""
    summary: str
    percent: int | None
    """How far the one that is running has come."""


class VolumeRow(TypedDict):
    """A volume in the output. Only a volume with a primary reports its space."""

    id: str
    name: str
    services: list[str]
    directories: list[str]
    storage: str
    is_encrypted: bool
    size_bytes: int | None
    free_bytes: int | None
    verification: VerificationRow
    nodes: list[VolumeNodeRow]


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    level.verb("status", usage="[ID]", intent=Intent.READS)(status)


def status(run: Run, words: list[str]) -> None:
    """Show where the copies are, the free space, the last verification, and kept originals.

    \b
    Example:
        pcsx volume status
    """
    run.live_only("it reads the state of the copies")
    volumes = [find_volume(run.cib(), words[0])] if words else find_volumes(run.cib())
    rows = [_read_volume(run, volume) for volume in volumes]
    run.give({"volumes": rows})

    texts = ["\n".join(_describe_volume(row)) for row in rows]
    run.print("\n\n".join(texts) or "The cluster has no volume.")


def _read_volume(run: Run, volume: ConfiguredVolume) -> VolumeRow:
    instances = read_instances(run, volume)
    primary = find_primary(instances)
    state = instances[primary].state if primary else None

    holders = volume.record.nodes if volume.record else frozenset()
    nodes = [
        _read_node(volume, node, instances.get(node)) for node in sorted({*instances, *holders})
    ]
    answers = ask_nodes([*instances], lambda node: inspect_node(node, volume.directories))
    for row in nodes:
        answer = answers.get(row["node"])
        if answer is not None and not isinstance(answer, PcsxError):
            directories = answer["directories"].values()
            row["originals"] = [path for facts in directories for path in facts["originals"]]
            row["copied_originals"] = [
                path
                for facts in directories
                for path, name in facts.get("copied_to", {}).items()
                if name == volume.name
            ]

    return VolumeRow(
        id=volume.id,
        name=volume.name,
        services=find_services(run.cib(), volume, datetime.now(UTC)),
        directories=volume.directories,
        storage=volume.device or f"{storage_directory(volume.name)}/data.img",
        is_encrypted=volume.params.get("encryption") != "none",
        size_bytes=state["size_bytes"] if state else None,
        free_bytes=state["free_bytes"] if state else None,
        verification=describe_verification(read_integrity(run.cib(), volume.name), state),
        nodes=nodes,
    )


def describe_verification(integrity: IntegrityRecord, state: VolumeState | None) -> VerificationRow:
    """Return the result of the last verification. *state* is the primary's."""
    moment = datetime.fromtimestamp(integrity.verified_at, UTC).astimezone()
    summary = f"Verified at {moment:%F %T %Z}" if integrity.verified_at else "Not verified yet"
    if differences := integrity.describe_differences():
        summary += f": {differences}"
    elif integrity.verified_at:
        summary += ": the copies were equal"

    return VerificationRow(
        at=moment.isoformat() if integrity.verified_at else None,
        differences=integrity.differences + integrity.new_differences,
        summary=summary,
        percent=state["verify_percent"] if state else None,
    )


def _read_node(
    volume: ConfiguredVolume, node: str, instance: InstanceStatus | None
) -> VolumeNodeRow:
    record = volume.record
    row = VolumeNodeRow(
        node=node,
        role="standby" if record and node in record.nodes else "spare",
        is_running=instance is not None,
        is_current=bool(record and node in record.current),
        resync_percent=None,
        health="",
        originals=None,
        copied_originals=[],
    )
    if instance is None:
        row["health"] = f"not running; its copy is {'current' if row['is_current'] else 'stale'}"
        return row

    row["is_current"] = instance.is_current
    row["health"] = instance.health.line or "no report yet"
    if instance.state is not None:
        row["role"] = instance.state["role"]
        row["resync_percent"] = instance.state["resync_percent"]
    return row


def _describe_volume(row: VolumeRow) -> Iterator[str]:
    users = f"for {listed(row['services'])}" if row["services"] else "which no service uses"
    yield f"{row['id']}, {users}: {', '.join(row['directories'])}"

    if row["size_bytes"] is not None and row["free_bytes"] is not None:
        yield f"  {format_size(row['free_bytes'])} of {format_size(row['size_bytes'])} free"
    traffic = "encrypted" if row["is_encrypted"] else "not encrypted"
    yield f"  Stored in {row['storage']}; the mirror's traffic is {traffic}"

    yield f"  {row['verification']['summary']}"
    if row["verification"]["percent"] is not None:
        yield f"  A verification is running ({row['verification']['percent']}%)"

    for node in row["nodes"]:
        yield f"  {node['node']}: {node['health']}"

    yield from _describe_originals(row["nodes"], are_copied=True)
    yield from _describe_originals(row["nodes"], are_copied=False)


def _describe_originals(rows: list[VolumeNodeRow], *, are_copied: bool) -> Iterator[str]:
    nodes_by_original: dict[str, list[str]] = {}
    for row in rows:
        for path in row["originals"] or ():
            if (path in row["copied_originals"]) == are_copied:
                nodes_by_original.setdefault(path, []).append(row["node"])

    if nodes_by_original and are_copied:
        yield "  Originals that were copied onto the volume, and can be deleted:"
    elif nodes_by_original:
        yield "  Files that were set aside, and may exist nowhere else:"
    for path, nodes in nodes_by_original.items():
        yield f"    {path} on {', '.join(nodes)}"
