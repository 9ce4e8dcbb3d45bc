"""The resources of the recipe `redis`. The password stays in each node's redis.conf."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Final, Self

from pcsx.apps.configured import ResourceIndex
from pcsx.apps.elements import clone, monitor, order, primitive, timeouts
from pcsx.apps.keys import key
from pcsx.cib.editable import Element
from pcsx.services.virtual_ip.build_databases import DatabaseSpec

AGENT: Final = "ocf:pcsx:redis"
STOCK_CLIENT: Final = "redis-cli -s /var/run/redis/redis.sock"
"""The client command, with the socket that the stock agent configures for the server."""


@dataclass(frozen=True, kw_only=True)
class RedisSpec(DatabaseSpec):
    recipe = "redis"

    config: str = key("the configuration file; detected if possible", "/etc/redis/redis.conf")
    program: str = key("the server binary; detected if possible", "/usr/bin/redis-server")
    port: int = key("the port; read from the configuration if it is set there", 6379)
    user: str = key("the account that runs the server; valkey if Valkey is detected", "redis")
    tls_port: int = key("the port for encrypted replication; by default, port plus 10000", 0)
    persistence: str = key(
        "none, to leave appendonly as it is in the configuration file", "", choices=("aof", "none")
    )
    agent: str = key(
        "pcsx, or heartbeat for the stock agent (default: pcsx, or that of an earlier run)",
        "",
        choices=("pcsx", "heartbeat"),
    )

    has_former_order: bool = False
    """Whether the virtual IP stops before the demotion, as it did up to release 0.5."""

    @property
    def is_stock(self) -> bool:
        return self.agent == "heartbeat"

    def recall(self, configured: ResourceIndex) -> Self:
        has_former_order = configured.has(f"{self.ip_id(0)}-before-demote")
        return replace(super().recall(configured), has_former_order=has_former_order)

    def read_values(self, configured: ResourceIndex) -> dict[str, str]:
        server = configured.find(self.server_id)
        return super().read_values(configured) | {
            "program": configured.params(self.server_id).get("bin", ""),
            "agent": "" if server is None else server.get("provider"),
        }

    def build(self) -> Iterator[Element]:
        server = self._build_stock_server() if self.is_stock else self._build_server()
        yield clone(self.id, server, {"promotable": "true", "notify": "true"})
        yield from self.build_primary_addresses()
        yield from self.build_reader_addresses()

    def order_ip(self, id: str) -> list[Element]:
        """The virtual IP need not wait for the promotion, because a replica refuses writes."""
        if not (self.is_stock or self.has_former_order):  # both orders together would be a cycle
            return [self.stop_after_demotion(id)]

        actions = (f"{id}:stop", f"{self.id}:demote")
        return [order(f"{id}-before-demote", *actions, is_optional=True, is_symmetrical=False)]

    def _build_server(self) -> Element:
        return primitive(
            self.server_id,
            AGENT,
            {
                "config": self.config,
                "bin": self.program,
                "port": self.port,
                "user": self.user,
                "encryption": self.encryption,
                "tls_port": self.tls_port,
                "persistence": self.persistence,
            },
            meta={"migration-threshold": 3, "failure-timeout": "1min", **self.reader_meta},
            operations=[
                *timeouts(start=120, stop=120, promote=120, demote=120, notify=90),
                monitor(2, timeout=60, role="Promoted"),
                monitor(3, timeout=60, role="Unpromoted"),
            ],
        )

    def _build_stock_server(self) -> Element:
        login = f"sed -n s/^[[:blank:]]*requirepass/auth/p {self.config}"
        states = "-e link_status:up -e sync_in_progress:1 -e master_host:no-such-master"
        link_options = "interval=10s misses=12 role=Unpromoted timeout=10s"
        is_linked = (
            f"({login}; echo info replication) | {STOCK_CLIENT} | grep -q {states} "
            "|| ! echo the replica is not connected to its primary"
        )

        return primitive(
            self.server_id,
            "ocf:heartbeat:redis",
            {
                "config": self.config,
                "bin": self.program,
                "port": self.port,
                "wait_last_known_master": "true",
            },
            meta={
                "migration-threshold": 1,
                "failure-timeout": "1min",
                "pcsx-check-1": f"interval=5s misses=6 timeout=5s -- {STOCK_CLIENT} ping",
                "pcsx-check-2": f"{link_options} -- '{is_linked}'",
            },
            operations=[
                *timeouts(start=300, stop=120, promote=120, demote=120, notify=90),
                monitor(5, timeout=60, role="Promoted"),
                monitor(10, timeout=60, role="Unpromoted"),
            ],
        )
