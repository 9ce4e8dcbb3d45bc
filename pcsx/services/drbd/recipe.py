"""The recipe `drbd-db`: a database whose data is on a disk that DRBD replicates."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from pcsx.errors import Finding, Refused
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.drbd import database_unit, readiness
from pcsx.services.recipes.recipe import Recipe, Values, service_values

_VALUES: Final = """resource: the name of the DRBD resource
    device: the DRBD device, such as /dev/drbd0
    directory: the mount point, which must contain the database's data
    unit: the systemd unit of the database server, such as postgresql@17-main or mariadb
    ip: the virtual IP
    fstype=xfs: the file system type
    port=: the port for the health check; not needed for Debian's PostgreSQL or for MariaDB
    nodes=: the DRBD nodes, separated by commas; read from the DRBD configuration by default"""

_TEXT: Final = """
primitive ${id}-drbd ocf:linbit:drbd params drbd_resource=$resource \\
  op start timeout=240s op promote timeout=90s op demote timeout=90s op stop timeout=100s \\
  op monitor interval=10s role=Promoted timeout=20s \\
  op monitor interval=20s role=Unpromoted timeout=20s
clone ${id}-disk ${id}-drbd meta promotable=true promoted-max=1 clone-max=$copies notify=true
primitive ${id}-fs ocf:heartbeat:Filesystem params device=$device directory=$directory \\
  fstype=$fstype op start timeout=60s op stop timeout=60s op monitor interval=20s timeout=40s
primitive ${id}-db systemd:$unit \\
?check  meta pcsx-check-1="$check" \\
  op start timeout=120s op stop timeout=120s op monitor interval=20s timeout=60s
primitive ${id}-ip ocf:heartbeat:IPaddr2 params ip=$ip op monitor interval=10s timeout=20s
group $id ${id}-fs ${id}-db ${id}-ip
colocation ${id}-with-disk inf: $id ${id}-disk:Promoted
order ${id}-after-disk Mandatory: ${id}-disk:promote $id:start
"""


def _unit(values: Values) -> str:
    return values["unit"].removesuffix(".service")


def _defaults(values: Values, node: MachineFacts) -> Values:
    resource = readiness.read_resource(node, values["resource"])
    if resource is None or node.name.lower() not in resource.devices:
        return {}
    defaults = {"nodes": ",".join(sorted(resource.devices))}
    port = database_unit.postgresql_setting(node, _unit(values), "port")
    return defaults | {"port": port} if port else defaults


def _derived(values: Values) -> Values:
    if values["node_count"] == "1":
        raise Refused([Finding.error("recipe-value", "nodes", "DRBD needs at least two nodes")])
    if not re.fullmatch("[0-9]{0,5}", values["port"]):
        text = f"port={values['port']} is not a valid port number"
        raise Refused([Finding.error("recipe-value", "port", text)])
    check = database_unit.build_health_check(_unit(values), values["port"])
    return {"copies": values["node_count"] or "2", "check": check}


def _needs(values: Values, node: MachineFacts) -> Iterator[Unmet]:
    yield from _drbd_needs(values, node)
    yield from needs.left_to_cluster(node, "drbd")
    yield from needs.not_mounted(node, values["directory"])
    yield from database_unit.unmet_by(node, _unit(values), values["directory"])


def _drbd_needs(values: Values, node: MachineFacts) -> Iterator[Unmet]:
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


def _must_match(values: Values, node: MachineFacts) -> Values:
    user = database_unit.find_unit_data(node, _unit(values)).user
    passwd_fields = node.query("user", user).out.split(":") if user else []
    description = f"the UID and GID of {user}, who owns the data on the DRBD device"
    return {description: ":".join(passwd_fields[2:4])} if passwd_fields[2:4] else {}


RECIPE: Final = Recipe(
    "drbd-db",
    "A database on a DRBD device that is replicated between two nodes",
    service_values(_VALUES),
    _TEXT,
    defaults=_defaults,
    derived=_derived,
    needs=_needs,
    must_match=_must_match,
)
