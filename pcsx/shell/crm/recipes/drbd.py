"""The recipe `drbd-db`: a database whose data is on a disk that DRBD mirrors."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final, NamedTuple
from xml.etree import ElementTree

from pcsx.errors import Finding, Refused
from pcsx.pe.reserve.machine import needs
from pcsx.pe.reserve.machine.facts import MachineFacts
from pcsx.pe.reserve.machine.needs import Unmet
from pcsx.shell.crm.recipes import database_unit
from pcsx.shell.crm.recipes.recipe import Recipe, Values, service_values

_VALUES: Final = """resource: the name of DRBD's resource
    device: its device, as /dev/drbd0
    directory: where it is mounted; the data of the database must be in it
    unit: the systemd unit of the database's server, as postgresql@17-main or mariadb
    ip: the address
    fstype=xfs: the type of the file system
    port=: the port to check, if the database is neither Debian's PostgreSQL nor MariaDB
    nodes=: the nodes with the mirror, with a comma between; by default those that DRBD names"""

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


class _Mirror(NamedTuple):
    """A resource in DRBD's configuration. Its *options* include the common ones."""

    file: str
    devices: dict[str, list[str]]
    """The devices of each host, by its name in lower case."""
    options: dict[str, str]


def _mirror(node: MachineFacts, name: str) -> _Mirror | None:
    """Return the resource *name*, or None if the node's DRBD does not know it."""
    output = node.query("drbd-configuration")
    # drbdadm does not escape the commands of handlers.
    text = re.sub(r'value="[^"]*"', lambda m: re.sub("[<>&]", " ", m[0]), output.out)
    try:
        config = ElementTree.fromstring(text)
    except ElementTree.ParseError:
        return None
    for resource in config.iterfind("resource"):
        if resource.get("name") == name:
            devices = {
                host.get("name", "").lower(): [
                    f"/dev/drbd{device.get('minor')}" for device in host.iter("device")
                ]
                for host in resource.iterfind("host[@name]")
            }
            given = (*config.iterfind("common//option"), *resource.iter("option"))
            options = {each.get("name", ""): each.get("value", "") for each in given}
            return _Mirror(resource.get("conf-file-line", "").partition(":")[0], devices, options)
    return None


def _unit(values: Values) -> str:
    return values["unit"].removesuffix(".service")


def _defaults(values: Values, node: MachineFacts) -> Values:
    mirror = _mirror(node, values["resource"])
    if mirror is None or node.name.lower() not in mirror.devices:
        return {}
    found = {"nodes": ",".join(sorted(mirror.devices))}
    port = database_unit.postgresql_setting(node, _unit(values), "port")
    return found | {"port": port} if port else found


def _derived(values: Values) -> Values:
    if values["node_count"] == "1":
        raise Refused([Finding.error("recipe-value", "nodes", "a mirror needs two nodes")])
    if not re.fullmatch("[0-9]{0,5}", values["port"]):
        fault = f"port={values['port']} is not a port number"
        raise Refused([Finding.error("recipe-value", "port", fault)])
    check = database_unit.check_of(_unit(values), values["port"])
    return {"copies": values["node_count"] or "2", "check": check}


def _needs(values: Values, node: MachineFacts) -> Iterator[Unmet]:
    yield from needs.program(node, "drbdadm", needs.install(node, "drbd-utils"))
    if node.program("drbdadm"):
        yield from _of_mirror(values, node)
    yield from needs.left_to_cluster(node, "drbd")
    yield from needs.not_mounted(node, values["directory"])
    yield from database_unit.unmet_by(node, _unit(values), values["directory"])


def _of_mirror(values: Values, node: MachineFacts) -> Iterator[Unmet]:
    name, device = values["resource"], values["device"]
    if (mirror := _mirror(node, name)) is None:
        output = node.query("drbd-configuration")
        is_invalid = output.status and "no resources defined" not in output.err
        why = " ".join(output.err.split()) if is_invalid else f"write /etc/drbd.d/{name}.res"
        yield Unmet(f"DRBD does not have the resource {name}: {why}")
        return
    if mirror.devices and node.name.lower() not in mirror.devices:
        hosts = " and ".join(mirror.devices)
        yield Unmet(f"{mirror.file} mirrors between {hosts}, which must be the nodes' names")
        return
    devices = mirror.devices.get(node.name.lower(), [device])
    if device not in devices and not device.startswith(f"/dev/drbd/by-res/{name}"):
        yield Unmet(f"the device of {name} is {' or '.join(devices)}, not {device}")
    disk = node.query("drbd-disk", name)
    if "No valid meta data" in disk.out + disk.err:
        yield Unmet(f"the disk of {name} is not prepared for DRBD", f"drbdadm create-md {name}")
    elif disk.status:
        yield Unmet(f"DRBD cannot read the disk of {name}: {' '.join(disk.err.split())}")
    yield from _of_fencing(mirror, node)


def _of_fencing(mirror: _Mirror, node: MachineFacts) -> Iterator[Unmet]:
    """Need the handlers that keep a node with old data from being promoted, or DRBD 9's quorum."""
    if mirror.options.get("quorum", "off") != "off":
        return
    is_9 = "DRBD_KERNEL_VERSION_CODE=0x09" in node.query("drbd-version").out
    section, suffix = ("net", ".9.sh") if is_9 else ("disk", ".sh")
    release = "unfence-peer" if is_9 else "after-resync-target"
    handlers = {"fence-peer": f"crm-fence-peer{suffix}", release: f"crm-unfence-peer{suffix}"}
    is_fencing = mirror.options.get("fencing", "dont-care") != "dont-care"
    lacking = [] if is_fencing else [f"{section} {{ fencing resource-and-stonith; }}"]
    given = " ".join(mirror.options.values())
    if absent := [f"{key} /usr/lib/drbd/{sh};" for key, sh in handlers.items() if sh not in given]:
        lacking.append(f"handlers {{ {' '.join(absent)} }}")
    if lacking:
        yield Unmet(
            "a node with old data could be promoted after the replication link broke; "
            f"add to the resource in {mirror.file}: {' '.join(lacking)}"
        )
    if not node.kind("/usr/sbin/cibadmin"):
        yield Unmet("DRBD's fence handler does not find cibadmin", "pcsx compat install")


def _alike(values: Values, node: MachineFacts) -> Values:
    user = database_unit.data_of(node, _unit(values)).user
    entry = node.query("user", user).out.split(":") if user else []
    what = f"the user and group numbers of {user}, who owns the data on the mirror"
    return {what: ":".join(entry[2:4])} if entry[2:4] else {}


RECIPE: Final = Recipe(
    "drbd-db",
    "A replicated disk, and a database on the node where it is primary",
    service_values(_VALUES),
    _TEXT,
    defaults=_defaults,
    derived=_derived,
    needs=_needs,
    alike=_alike,
)
