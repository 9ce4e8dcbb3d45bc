"""The storage parts of recipes whose data is on a DRBD device that the user has configured."""

from __future__ import annotations

import glob
import shlex
from collections.abc import Iterable, Iterator, Sequence

from pcsx.cib.document import Cib
from pcsx.cib.edit import read
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.drbd import readiness
from pcsx.shell.services.filesystem.parts import FileSystemMount
from pcsx.shell.services.recipes.part import Gathered, RecipePart
from pcsx.shell.services.recipes.template import (
    Values,
    choose_protection,
    invalid_value,
)


def find_mirror_nodes(values: Values, node: MachineFacts) -> list[str]:
    """Return the nodes of the DRBD resource, if *node* is one of them."""
    resource = readiness.read_resource(node, values["resource"])
    if resource is None or node.name.lower() not in resource.devices:
        return []
    return sorted(resource.devices)


class DrbdMirror(RecipePart):
    """The DRBD `resource` with its `device`. The group runs where it is promoted."""

    text = """
primitive ${id}-drbd ocf:linbit:drbd params drbd_resource=$resource \\
  op start timeout=240s op promote timeout=90s op demote timeout=90s op stop timeout=100s \\
  op monitor interval=10s role=Promoted timeout=20s \\
  op monitor interval=20s role=Unpromoted timeout=20s
clone ${id}-disk ${id}-drbd meta promotable=true promoted-max=1 clone-max=$copies notify=true
"""
    constraints = """
colocation ${id}-with-disk inf: $id ${id}-disk:Promoted
order ${id}-after-disk Mandatory: ${id}-disk:promote $id:start
"""

    def defaults(self, values: Values, node: MachineFacts) -> Values:
        nodes = find_mirror_nodes(values, node)
        return {"nodes": ",".join(nodes)} if nodes else {}

    def derive(self, values: Values) -> Values:
        if values["node_count"] == "1":
            raise invalid_value("nodes", "DRBD needs at least two nodes")
        return {"copies": values["node_count"] or "2"}

    def needs(self, values: Values, node: MachineFacts) -> Iterable[Unmet]:
        yield from _check_resource(values, node)
        yield from needs.left_to_cluster(node, "drbd")


class MirrorEncryption(RecipePart):
    """IPsec for the `DrbdMirror`. A mandatory order would restart a mirror that gets it later."""

    text = """
primitive ${id}-keys ocf:pcsx:drbd-ipsec params drbd_resource=$resource \\
  op start timeout=60s op stop timeout=20s op monitor interval=5s timeout=60s
clone ${id}-encryption ${id}-keys
order ${id}-disk-after-encryption Optional: ${id}-encryption:start ${id}-disk:start
"""

    def gather(self, values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
        id = values["id"]
        if cib is None:
            return {}, []

        if read.kind_of(cib, f"{id}-keys") and values["encryption"] == "none":
            hint = f"Run: pcsx resource delete {id}-encryption"
            raise invalid_value("encryption", f"{id} is encrypted", hint)
        return {"is_update": "true" if read.kind_of(cib, f"{id}-drbd") else ""}, []

    def derive(self, values: Values) -> Values:
        return {"encryption": choose_protection(values, "encryption", "ipsec")}

    def lines(self, values: Values) -> Iterable[str]:
        return super().lines(values) if values["encryption"] == "ipsec" else ()


class MirroredMount(FileSystemMount):
    """The file system on the DRBD device, which cannot be read before its promotion."""

    def needs(self, values: Values, node: MachineFacts) -> Iterable[Unmet]:
        yield from needs.not_mounted(node, values["directory"])
        yield from _check_empty(node, values["directory"])


def _check_empty(node: MachineFacts, directory: str) -> Iterator[Unmet]:
    """Require that the mount hides no files. The server would start without them."""
    real = node.real_path(directory)
    if node.mount_of(directory) == real:
        return  # these are the files of another mount, which is reported

    patterns = (f"{glob.escape(real)}/{names}" for names in ("*", ".*"))
    if any(node.paths(pattern) for pattern in patterns):
        yield Unmet(
            f"{directory} has files, which the DRBD device would hide when it is mounted there; "
            "copy any data to the device (the DRBD page of the manual shows how), and then move "
            "the directory aside",
            shlex.join(("mv", "--no-target-directory", real, f"{real}.old")),
        )


def _check_resource(values: Values, node: MachineFacts) -> Iterator[Unmet]:
    name = values["resource"]
    device = values["device"]
    missing = list(readiness.configuration(node, name))
    resource = readiness.read_resource(node, name)
    if missing or resource is None:
        yield from missing
        return

    devices = resource.devices.get(node.name.lower(), [device])
    if device not in devices and not device.startswith(f"/dev/drbd/by-res/{name}"):
        yield Unmet(
            f"the DRBD resource {name} uses the device {' or '.join(devices)}, not {device}"
        )

    disk = node.query("drbd-disk", name)
    if "No valid meta data" in disk.out + disk.err:
        yield Unmet(f"the backing disk of {name} has no DRBD metadata", f"drbdadm create-md {name}")
    elif disk.status:
        yield Unmet(f"DRBD cannot read the backing disk of {name}: {' '.join(disk.err.split())}")
    yield from readiness.fence_handlers(resource, node)
