"""The resources of the recipe `pgsql`: PostgreSQL with the stock agent."""

from collections.abc import Iterator
from dataclasses import dataclass
from posixpath import dirname
from typing import Final

from pcsx.apps.elements import clone, monitor, primitive, timeouts
from pcsx.apps.keys import key
from pcsx.cib.editable import Element
from pcsx.services.virtual_ip.build import STOCK_AGENT
from pcsx.services.virtual_ip.build_databases import PrimarySpec

DEFAULT_DATA: Final = "/var/lib/pgsql/data"
_KEEPALIVES: Final = "keepalives_idle=10 keepalives_interval=5 keepalives_count=3"


@dataclass(frozen=True, kw_only=True)
class PgsqlSpec(PrimarySpec):
    recipe = "pgsql"
    ip_agent = STOCK_AGENT
    needs_ip = True

    nodes: tuple[str, ...] = key("the nodes, separated by commas")
    pgdata: str = key("the data directory; detected if possible", DEFAULT_DATA)
    bindir: str = key("the directory containing psql and pg_ctl; detected if possible", "/usr/bin")
    config: str = key("the path to postgresql.conf, if it is outside the data directory", "")
    socketdir: str = key("the Unix socket directory; read from the configuration by default", "")
    port: int = key("the port; read from the configuration if it is set there", 5432)
    logfile: str = key("the server log; defaults to Debian's, or one beside the data directory", "")
    repuser: str = key("the replication role", "postgres")

    def build(self) -> Iterator[Element]:
        params: dict[str, str | int] = {
            "pgdata": self.pgdata,
            "pgctl": f"{self.bindir}/pg_ctl",
            "psql": f"{self.bindir}/psql",
            "rep_mode": "sync",
            "node_list": " ".join(self.nodes),
            "master_ip": self.first_ip,
            "repuser": self.repuser,
            "pgport": self.port,
            "logfile": self.logfile or f"{dirname(self.pgdata.rstrip('/'))}/{self.id}.log",
            "config": self.config,
            "socketdir": self.socketdir,
            "primary_conninfo_opt": _KEEPALIVES,
        }

        # The agent's validation appends to postgresql.conf, so readiness checks must not run it.
        # Its monitors call many tools, and a timeout forces a rebuild of the primary, so their
        # timeouts are long. The health check detects a frozen server instead.
        probe = f"{self.bindir}/pg_isready -t 15 -h localhost -p {self.port}"
        server = primitive(
            self.server_id,
            "ocf:heartbeat:pgsql",
            params,
            meta={
                "pcsx-skip-checks": "agent",
                "pcsx-check-1": f"interval=5s timeout=20s -- {probe}",
            },
            operations=[
                *timeouts(start=120, stop=120, promote=300, demote=120),
                monitor(7, timeout=180),
                monitor(4, timeout=180, role="Promoted"),
                *timeouts(notify=180),
            ],
        )

        meta = dict.fromkeys(("promotable", "notify", "interleave"), "true")
        yield clone(self.id, server, meta | {"clone-max": str(len(self.nodes))})
        yield from self.build_primary_addresses()
