"""Check on a node that directories can be moved onto a volume, and that it has room for a copy."""

import json
from collections.abc import Iterator, Sequence
from typing import Final

from pcsx.errors import Failed
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.data_files import FileSystems
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet, is_within
from pcsx.services.volume.agent.inspection import InspectionRequest, NodeInspection
from pcsx.services.volume.configured import format_size
from pcsx.services.volume.settings import STORAGE_DIRECTORY, VolumeSettings
from pcsx.text.mount_table import parse_mounts
from pcsx.text.typed_json import decode

HEADROOM_BYTES: Final = 128 << 20
"""The space that must stay free on a node's disk, which usually has the cluster's log too."""


def inspect_node(
    node: MachineFacts,
    directories: Sequence[str],
    *,
    measured: Sequence[str] = (),
    program: str = "",
    device: str = "",
) -> NodeInspection:
    """Return the answer of *node* to an `InspectionRequest`, or raise a `PcsxError`."""
    request = InspectionRequest(
        directories=list(directories), measured=list(measured), program=program, device=device
    )
    try:
        return decode(NodeInspection, node.inspect("volume", json.dumps(request)))
    except ValueError as error:
        raise Failed(f"its answer cannot be read ({error})") from None


def check_directory(node: MachineFacts, inspection: NodeInspection, path: str) -> Iterator[Unmet]:
    """Require that *path* is missing, or a plain directory on the node's own disk."""
    facts = inspection["directories"][path]
    mounted = parse_mounts(node.lines("/proc/self/mounts"))
    fstab = parse_mounts(node.lines("/etc/fstab"))
    points = [mount.point for mount in (*mounted, *fstab) if is_within(mount.point, path)]

    if facts["real_path"] != path:
        yield Unmet(f"{path} leads through a symbolic link to {facts['real_path']}; name that")
    elif facts["exists"] and not facts["is_directory"]:
        yield Unmet(f"{path} is not a directory; name the directory that contains it")
    elif points:
        yield Unmet(
            f"{points[0]} is a mount point, so {path} cannot be moved. Name a directory inside "
            "that file system, or unmount it and remove it from /etc/fstab"
        )
    elif not FileSystems(mounted, fstab, moving=(), has_providers=False).is_local(path):
        yield Unmet(f"{path} is on shared storage or in memory, not on the node's own disk")
    elif any(is_within(own, path) for own in inspection["own_files"]):
        yield Unmet(f"pcsx itself runs from {path}")


def check_storage(
    node: MachineFacts, inspection: NodeInspection, settings: VolumeSettings
) -> Iterator[Unmet]:
    """Require that the node can create a copy of the volume, and connect it."""
    if settings.is_encrypted and (fault := inspection.get("encryption_fault")):
        yield Unmet(fault)

    own_bytes = inspection["images"].get(settings.name)
    if not settings.device:
        yield from check_space(inspection, settings.size_bytes - (own_bytes or 0))
        if fault := inspection.get("storage_fault"):
            yield Unmet(fault)
    elif own_bytes is None:
        yield from check_device(node, settings.device)

    # A copy that is running has these numbers itself.
    if own_bytes is None:
        if settings.minor in inspection["minors"]:
            yield Unmet(f"DRBD's minor number {settings.minor} is in use; set another minor=")
        if settings.port in inspection["ports"]:
            yield Unmet(f"port {settings.port} is in use; give the volume another port=")


def check_space(inspection: NodeInspection, needed_bytes: int) -> Iterator[Unmet]:
    """Require *needed_bytes* for a volume's files."""
    free_bytes = inspection["free_bytes"]
    if needed_bytes > 0 and free_bytes < needed_bytes + HEADROOM_BYTES:
        yield Unmet(
            f"the volume needs {format_size(needed_bytes + HEADROOM_BYTES)} in "
            f"{STORAGE_DIRECTORY}, but {format_size(free_bytes)} is free. Free some space, mount a "
            "disk there, or choose a smaller size"
        )


def check_device(node: MachineFacts, device: str) -> Iterator[Unmet]:
    """Require the block *device*, without any signature."""
    yield from needs.path(node, device, "device")
    if node.kind(device) != "device":
        return

    lines = node.query("file-system", device).out.splitlines()
    properties = dict(line.partition("=")[::2] for line in lines)
    if signature := properties.get("TYPE") or properties.get("PTTYPE"):
        yield Unmet(
            f"{device} has data ({signature}). If you are sure that it is dispensable, erase it "
            f"with wipefs --all {device}"
        )
