"""The addresses of a replicated database: that of its primary, and the keys for reads.

The daemon sets a node attribute on the replicas that are current enough, and on the primary
(`daemon/readiness/readable_replicas.py`). A location rule keeps the reader's address there. No
constraint ties it to the database, so a failover never waits for it.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Final, Self

from pcsx.apps import elements
from pcsx.apps.configured import ResourceIndex
from pcsx.apps.keys import ANY_TEXT, Values, invalid_value, key
from pcsx.cib.editable import Element
from pcsx.cib.resources import readers
from pcsx.services.virtual_ip.build import (
    AddressSpec,
    check_addresses,
    check_via,
    is_command,
    is_moved,
    list_outdated,
)
from pcsx.values import parse_duration_ms

_STICKINESS: Final = 100
_REPLICA_SCORE: Final = 100_000
"""Far more than the stickiness, so that the address leaves the primary for any replica."""


@dataclass(frozen=True, kw_only=True)
class PrimarySpec(AddressSpec):
    """The promotable clone `id`, with virtual IPs that follow its primary."""

    def build_primary_addresses(self) -> Iterator[Element]:
        ips = list(self.build_ips())
        routes = list(self.build_routes())
        yield from (*ips, *routes)

        for address in (*ips, *routes):
            id = address.id
            yield elements.colocation(f"{id}-with-primary", id, self.id, role="Promoted")
            yield from self.order_ip(id) if address in ips else [self.start_after_promotion(id)]

    def order_ip(self, id: str) -> list[Element]:
        """Return the order constraints of the virtual IP *id*."""
        return [self.start_after_promotion(id), self.stop_after_demotion(id)]

    def start_after_promotion(self, id: str) -> Element:
        actions = (f"{self.id}:promote", f"{id}:start")
        return elements.order(f"{id}-after-promote", *actions, is_symmetrical=False)

    def stop_after_demotion(self, id: str) -> Element:
        """Without this, clients never learn that their connections were closed."""
        actions = (f"{self.id}:demote", f"{id}:stop")
        return elements.order(f"{id}-till-demote", *actions, is_optional=True, is_symmetrical=False)


@dataclass(frozen=True, kw_only=True)
class DatabaseSpec(PrimarySpec):
    """A database with a bundled agent, which serves reads and adopts the servers that it finds."""

    ip: tuple[str, ...] = key("the virtual IPs of the primary, separated by commas", ())
    read_ip: tuple[str, ...] = key("a virtual IP for reads from a replica, or else the primary", ())
    read_via: str = key(
        "what moves it, like via; needed if that is a command or an agent", "", pattern=ANY_TEXT
    )
    max_lag: str = key(
        f"how far behind a replica may be to serve reads; defaults to {readers.LAG_DEFAULT}", ""
    )
    encryption: str = key("none, to replicate in clear text", "", choices=("tls", "none"))
    port: int = key("the TCP port", 0)

    adopted: tuple[str, ...] = ()
    """The nodes whose servers this change adopts."""

    @property
    def reader(self) -> AddressSpec:
        """The addresses in the group `ID-read`."""
        return AddressSpec(
            id=f"{self.id}-read",
            ip=self.read_ip,
            prefix=self.prefix,
            nic=self.nic,
            via=self.read_via,
            via_token=self.via_token,
            ip_agents=self.ip_agents,
            on_loopback=self.on_loopback,
        )

    @property
    def is_strict(self) -> bool:
        """Whether its primary accepts no writes without a replica."""
        return False

    @property
    def serves_reads(self) -> bool:
        return bool(self.read_ip or is_moved(self.read_via) or self.max_lag)

    @property
    def uses_token(self) -> bool:
        return is_command(self.via) or is_command(self.read_via)

    @property
    def reader_meta(self) -> elements.Settings:
        """The meta attributes of the server that the reader's addresses depend on."""
        if not self.serves_reads:
            return {}
        return {readers.NAME: self.id, readers.MAX_LAG: self.max_lag or readers.LAG_DEFAULT}

    def check(self) -> None:
        super().check()
        check_addresses("read_ip", self.read_ip)
        check_via("read_via", self.read_via, has_ip=bool(self.read_ip))

        own = {address.ip for address in self.addresses}
        if any(address.ip in own for address in self.reader.addresses):
            raise invalid_value("read_ip", "read_ip= must differ from ip=")

        if self.max_lag and (parse_duration_ms(self.max_lag) or 0) < readers.LAG_MIN_MS:
            minimum_s = readers.LAG_MIN_MS // 1000
            raise invalid_value("max_lag", f"max_lag must be a duration of at least {minimum_s}s")

    def recall(self, configured: ResourceIndex) -> Self:
        primary = super().recall(configured)
        reader = self.reader.recall(configured)
        return replace(
            primary,
            ip_agents={**primary.ip_agents, **reader.ip_agents},
            on_loopback=primary.on_loopback | reader.on_loopback,
        )

    def build_reader_addresses(self) -> Iterator[Element]:
        group = self.reader.id
        members = [*self.reader.build_ips(), *self.reader.build_routes()]
        if not members:
            return

        attribute = readers.attribute_of(self.id)
        is_unreadable = elements.condition(attribute, "not_defined")
        is_replica = elements.condition(attribute, "eq", readers.REPLICA)
        yield elements.group(group, members, {"resource-stickiness": _STICKINESS})
        yield elements.location(f"{group}-if-readable", group, elements.NEVER, [is_unreadable])
        yield elements.location(f"{group}-on-replica", group, _REPLICA_SCORE, [is_replica])

    def read_values(self, configured: ResourceIndex) -> dict[str, str]:
        texts = super().read_values(configured)
        reader = self.reader.read_addresses(configured)
        return texts | {
            "read_ip": reader["ip"],
            "read_via": reader["via"],
            "via_token": texts.get("via_token") or reader.get("via_token", ""),
            "max_lag": configured.meta(self.server_id).get(readers.MAX_LAG, ""),
        }

    @classmethod
    def update_values(cls, present: Values, given: Values) -> Values:
        outdated = list_outdated("read_ip", "read_via", present, given)
        kept = {name: value for name, value in present.items() if name not in outdated}
        return super().update_values(kept, given)
