"""The resources of the recipe `galera`: multi-primary MariaDB, with VIPs on a synced node."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Final, Self

from pcsx.apps.configured import ResourceIndex
from pcsx.apps.elements import clone, colocation, monitor, order, primitive, timeouts
from pcsx.apps.keys import key
from pcsx.catalog.galera import SERVER_AGENT
from pcsx.cib.editable import Element
from pcsx.services.virtual_ip.build import AddressSpec

_CHECK: Final = "interval=5s misses=6 role=Promoted timeout=5s -- mysqladmin ping"
"""It needs no password and no lock, so it passes on a server that is donating its state. It does
not run on a joining server, which is not promoted yet."""


def build_tls(id: str, private_key: str, user: str, stage: str = "") -> Element:
    """Return the clone that writes the key and the TLS settings on each node of the database."""
    certificate = primitive(
        f"{id}-certificate",
        "ocf:pcsx:galera-tls",
        {"private_key": private_key, "user": user, "stage": stage},
        operations=[*timeouts(start=20, stop=20), monitor(10, timeout=60)],
    )
    return clone(f"{id}-tls", certificate, {"interleave": "true"})


def build_tls_order(id: str) -> Element:
    return order(f"{id}-after-tls", f"{id}-tls:start", f"{id}:start")


@dataclass(frozen=True, kw_only=True)
class GaleraSpec(AddressSpec):
    recipe = "galera"

    nodes: tuple[str, ...] = key("the nodes, separated by commas; the last bootstraps the cluster")
    ip: tuple[str, ...] = key("virtual IPs for clients, which run on a node that is in sync", ())
    encryption: str = key(
        "none, to replicate in clear text with any machine that connects",
        "",
        choices=("tls", "none"),
    )
    data: str = key("the data directory; read from the server's configuration by default", "")
    socket: str = key("the server's socket; read from its configuration by default", "")
    user: str = key("the user that runs the server", "mysql")
    monitor_user: str = key(
        "the Unix user, and socket account, that monitors it; default: user", ""
    )

    private_key: str = ""
    """Empty if the cluster gives the servers no TLS settings."""
    present_params: Mapping[str, str] | None = None
    """Those of existing servers, which keep their socket and login. A change restarts them all."""

    def recall(self, configured: ResourceIndex) -> Self:
        exists = configured.has(self.server_id)
        tls = configured.params(f"{self.id}-certificate")
        return replace(
            super().recall(configured),
            private_key="" if self.encryption == "none" else tls.get("private_key", ""),
            present_params=configured.params(self.server_id) if exists else None,
        )

    def build(self) -> Iterator[Element]:
        # Servers join one at a time, because a second joiner can break the first one's state
        # transfer, and the agent then waits for its whole timeout.
        meta = {"promotable": "true", "promoted-max": str(len(self.nodes)), "ordered": "true"}
        yield clone(self.id, self._build_server(), meta | {"interleave": "true"})

        if self.private_key:
            yield build_tls(self.id, self.private_key, self.user)
            yield build_tls_order(self.id)

        addresses = [*self.build_ips({"resource-stickiness": 100}), *self.build_routes()]
        yield from addresses
        for id in (address.id for address in addresses):
            yield colocation(f"{id}-with-server", id, self.id, role="Promoted")
            yield order(f"{id}-after-promote", f"{self.id}:promote", f"{id}:start")
            if id != addresses[0].id:
                yield colocation(f"{id}-with-first", id, addresses[0].id)

    def _build_server(self) -> Element:
        # The agent logs in as a Unix user, through the socket, so there is no password to disclose.
        user = self.monitor_user or self.user
        params = {
            "wsrep_cluster_address": f"gcomm://{','.join(self.nodes)}",
            "datadir": self.data,
            "socket": self.socket,
            "user": self.user,
            "check_user": user,
            "client_binary": f"setpriv --reuid={user} mysql",
        }
        if self.present_params is not None:
            login = () if self.monitor_user else ("check_user", "client_binary")
            params |= {name: self.present_params.get(name, "") for name in ("socket", *login)}

        return primitive(
            self.server_id,
            SERVER_AGENT.name,
            params,
            meta={"pcsx-check-1": _CHECK},
            operations=[
                *timeouts(start=120, stop=120, promote=300, demote=120),
                monitor(20, timeout=30),
                monitor(10, timeout=30, role="Promoted"),
                monitor(30, timeout=30, role="Unpromoted"),
            ],
        )

    def read_values(self, configured: ResourceIndex) -> dict[str, str]:
        return super().read_values(configured) | {
            "data": configured.params(self.server_id).get("datadir", ""),
            "encryption": "tls" if configured.has(f"{self.id}-certificate") else "none",
        }
