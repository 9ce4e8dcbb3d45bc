"""The recipe `drbd-db`: a database whose data is on a disk that DRBD replicates."""

import glob
import shlex
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from pcsx.apps.keys import Texts, invalid_value
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.drbd import database_unit, readiness
from pcsx.services.drbd.build import DrbdSpec
from pcsx.shell.services.recipes.recipe import Site
from pcsx.shell.services.virtual_ip.recipe import AddressRecipe


class _DrbdRecipe(AddressRecipe[DrbdSpec]):
    def detect(self, spec: DrbdSpec, node: MachineFacts) -> Texts:
        resource = readiness.read_resource(node, spec.resource)
        if resource is None or node.name.lower() not in resource.devices:
            return {}  # any server on this node is not the one that fails over

        defaults = {"nodes": ",".join(sorted(resource.devices))}
        if port := database_unit.postgresql_setting(node, spec.unit_name, "port"):
            defaults["port"] = port
        return defaults

    def resolve(self, spec: DrbdSpec, site: Site) -> DrbdSpec:
        id = spec.id
        is_encrypted = site.configured.has(f"{id}-keys")
        if is_encrypted and spec.encryption == "none":
            hint = f"Run: pcsx resource delete {id}-encryption"
            raise invalid_value("encryption", f"{id} is encrypted", hint)

        # An existing mirror is encrypted only on request.
        default = "ipsec" if is_encrypted or not site.configured.has(f"{id}-drbd") else ""
        return replace(super().resolve(spec, site), encryption=spec.encryption or default)

    def needs(self, spec: DrbdSpec, node: MachineFacts, site: Site) -> Iterator[Unmet]:
        yield from _check_resource(spec, node)
        yield from needs.left_to_cluster(node, "drbd")

        # The file system cannot be read before the device is promoted.
        yield from needs.not_mounted(node, spec.directory)
        yield from _check_empty(node, spec.directory)

        yield from database_unit.unmet_by(node, spec.unit_name, spec.directory)
        yield from super().needs(spec, node, site)

    def must_match(self, spec: DrbdSpec, node: MachineFacts) -> Texts:
        user = database_unit.find_unit_data(node, spec.unit_name).user
        passwd_fields = node.query("user", user).out.split(":") if user else []
        description = f"the UID and GID of {user}, who owns the data on the DRBD device"
        return {description: ":".join(passwd_fields[2:4])} if passwd_fields[2:4] else {}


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


def _check_resource(spec: DrbdSpec, node: MachineFacts) -> Iterator[Unmet]:
    name = spec.resource
    device = spec.device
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


RECIPE: Final = _DrbdRecipe(
    DrbdSpec, "A database on a DRBD device that is replicated between two nodes"
)
