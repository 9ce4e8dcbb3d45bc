"""The resources of the recipe `drbd-db`: a database on a DRBD device that the user has set up."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Self

from pcsx.apps.configured import ResourceIndex
from pcsx.apps.elements import clone, colocation, monitor, order, primitive, timeouts
from pcsx.apps.keys import invalid_value, key
from pcsx.cib.editable import Element
from pcsx.services.drbd.database_unit import build_health_check
from pcsx.services.filesystem.build import MountSpec
from pcsx.services.virtual_ip.build import STOCK_AGENT
from pcsx.services.virtual_ip.build_servers import ServerSpec


@dataclass(frozen=True, kw_only=True)
class DrbdSpec(MountSpec, ServerSpec):
    recipe = "drbd-db"
    ip_agent = STOCK_AGENT

    nodes: tuple[str, ...] = key("the DRBD nodes; read from the DRBD configuration by default", ())
    resource: str = key("the name of the DRBD resource")
    device: str = key("the DRBD device, such as /dev/drbd0")
    directory: str = key("the mount point, which must contain the database's data")
    unit: str = key(
        "the systemd unit of the database server, such as postgresql@17-main or mariadb"
    )
    port: int = key(
        "the port for the health check; not needed for Debian's PostgreSQL or MariaDB", 0
    )
    encryption: str = key(
        "none, to mirror in clear text; or ipsec, to encrypt an existing mirror",
        "",
        choices=("ipsec", "none"),
    )

    is_address_last: bool = False
    """Up to release 0.6, the virtual IP started after the server, so no check can use it."""

    @property
    def server_id(self) -> str:
        return f"{self.id}-db"

    @property
    def unit_name(self) -> str:
        return self.unit.removesuffix(".service")

    def check(self) -> None:
        super().check()
        if len(self.nodes) == 1:
            raise invalid_value("nodes", "DRBD needs at least two nodes")

    def recall(self, configured: ResourceIndex) -> Self:
        members = configured.members(self.id)
        later = members[members.index(self.server_id) :] if self.server_id in members else []
        return replace(super().recall(configured), is_address_last=self.ip_id(0) in later)

    def read_values(self, configured: ResourceIndex) -> dict[str, str]:
        encryption = "ipsec" if configured.has(f"{self.id}-keys") else "none"
        return super().read_values(configured) | {"encryption": encryption}

    def build(self) -> Iterator[Element]:
        id = self.id
        disk = f"{id}-disk"
        mirror = primitive(
            f"{id}-drbd",
            "ocf:linbit:drbd",
            {"drbd_resource": self.resource},
            operations=[
                *timeouts(start=240, promote=90, demote=90, stop=100),
                monitor(10, timeout=20, role="Promoted"),
                monitor(20, timeout=20, role="Unpromoted"),
            ],
        )
        copies = str(len(self.nodes) or 2)
        meta = {"promotable": "true", "promoted-max": "1", "clone-max": copies, "notify": "true"}
        yield clone(disk, mirror, meta)

        yield from super().build()
        yield colocation(f"{id}-with-disk", id, disk, role="Promoted")
        yield order(f"{id}-after-disk", f"{disk}:promote", f"{id}:start")

        if self.encryption == "ipsec":
            yield from self._build_encryption()

    def build_server(self) -> Iterator[Element]:
        host = "127.0.0.1" if self.is_address_last else self.check_host
        check = build_health_check(self.unit_name, host, str(self.port or ""))
        yield self.build_mount(f"{self.id}-fs")
        yield self.build_unit(self.unit, check, interval=20)

    def _build_encryption(self) -> Iterator[Element]:
        id = self.id
        operations = [*timeouts(start=60, stop=20), monitor(5, timeout=60)]
        params = {"drbd_resource": self.resource}
        keys = primitive(f"{id}-keys", "ocf:pcsx:drbd-ipsec", params, operations=operations)
        yield clone(f"{id}-encryption", keys)

        # A mandatory order would restart a mirror that gets its encryption later.
        starts = (f"{id}-encryption:start", f"{id}-disk:start")
        yield order(f"{id}-disk-after-encryption", *starts, is_optional=True)
