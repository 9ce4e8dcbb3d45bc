"""The recipe `drbd-db`: a database whose data is on a disk that DRBD replicates."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.edit.tree import by_id
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.drbd import database_unit
from pcsx.shell.services.drbd.parts import (
    DrbdMirror,
    MirroredMount,
    MirrorEncryption,
    find_mirror_nodes,
)
from pcsx.shell.services.recipes.common_parts import GroupPart, UnitServer
from pcsx.shell.services.recipes.part import CheckPart, Gathered
from pcsx.shell.services.recipes.recipe import Recipe
from pcsx.shell.services.recipes.template import Values, invalid_value, service_values
from pcsx.shell.services.virtual_ip.parts import (
    ADDRESS_VALUES,
    VirtualAddress,
)
from pcsx.shell.services.virtual_ip.parts_choice import STOCK_AGENT

_VALUES: Final = f"""resource: the name of the DRBD resource
    device: the DRBD device, such as /dev/drbd0
    directory: the mount point, which must contain the database's data
    unit: the systemd unit of the database server, such as postgresql@17-main or mariadb
    ip: the virtual IPs, separated by commas
    {ADDRESS_VALUES}
    encryption=: none, to mirror in clear text; or ipsec, to encrypt an existing mirror
    fstype=xfs: the file system type
    port=: the port for the health check; not needed for Debian's PostgreSQL or for MariaDB
    nodes=: the DRBD nodes, separated by commas; read from the DRBD configuration by default"""


def _unit(values: Values) -> str:
    return values["unit"].removesuffix(".service")


class _DatabaseServer(UnitServer):
    """A database that keeps its data on the mirror."""

    resource = "${id}-db"
    monitor_interval = "20s"

    def needs(self, values: Values, node: MachineFacts) -> Iterable[Unmet]:
        return database_unit.unmet_by(node, _unit(values), values["directory"])

    def must_match(self, values: Values, node: MachineFacts) -> Values:
        user = database_unit.find_unit_data(node, _unit(values)).user
        passwd_fields = node.query("user", user).out.split(":") if user else []
        description = f"the UID and GID of {user}, who owns the data on the DRBD device"
        return {description: ":".join(passwd_fields[2:4])} if passwd_fields[2:4] else {}


class _DatabaseCheck(CheckPart):
    """A check with the database's own client, or else of its `port`."""

    meta = '?check  meta pcsx-check-1="$check"'

    def defaults(self, values: Values, node: MachineFacts) -> Values:
        if not find_mirror_nodes(values, node):
            return {}  # any server on this node is not the one that fails over
        port = database_unit.postgresql_setting(node, _unit(values), "port")
        return {"port": port} if port else {}

    def derive(self, values: Values) -> Values:
        if not re.fullmatch("[0-9]{0,5}", values["port"]):
            raise invalid_value("port", f"port={values['port']} is not a valid port number")

        has_address = values["host"] and not values.get("is_address_last")
        host = values["host"] if has_address else "127.0.0.1"
        return {"check": database_unit.build_health_check(_unit(values), host, values["port"])}


class _DatabaseGroup(GroupPart):
    """A group that starts its virtual IP first, because the server may listen on it.

    Up to 0.6.0, the address came last. Such a group keeps its order, since a change restarts it.
    """

    def gather(self, values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
        group = None if cib is None else by_id(cib.tree, values["id"])
        if group is None:
            return {}, []

        members = [member.get("id") for member in group.iterfind("primitive")]
        server = f"{values['id']}-db"
        later = members[members.index(server) :] if server in members else []
        return {"is_address_last": "true" if f"{values['id']}-ip" in later else ""}, []

    def lines(self, values: Values) -> Iterable[str]:
        group, *constraints = super().lines(values)
        if not values.get("is_address_last"):
            return [group, *constraints]

        keyword, id, *members = group.split()
        members.sort(key=lambda member: member not in (f"{id}-fs", f"{id}-db"))
        return [" ".join((keyword, id, *members)), *constraints]


_GROUP: Final = _DatabaseGroup(
    VirtualAddress(STOCK_AGENT),
    DrbdMirror(),
    MirroredMount(),
    _DatabaseServer("$unit", _DatabaseCheck()),
)


RECIPE: Final = Recipe(
    "drbd-db",
    "A database on a DRBD device that is replicated between two nodes",
    service_values(_VALUES),
    parts=(_GROUP, MirrorEncryption()),
)
