"""The resources of the recipe `postgresql`: a primary and replicas run by the bundled agent."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Self

from pcsx.apps.configured import ResourceIndex
from pcsx.apps.elements import clone, monitor, primitive, timeouts
from pcsx.apps.keys import SAFE_CHARACTERS, key
from pcsx.catalog.postgresql import AGENT
from pcsx.cib.editable import Element
from pcsx.services.virtual_ip.build_databases import DatabaseSpec


@dataclass(frozen=True, kw_only=True)
class PostgresqlSpec(DatabaseSpec):
    recipe = "postgresql"

    first: str = key("the node that creates or has the database; detected, or else the first", "")
    mode: str = key(
        "sync, strict (writes block if no replica is up) or async (commits may be lost)",
        "sync",
        choices=("sync", "strict", "async"),
    )
    data: str = key(
        "the data directory; defaults to a directory named ID in the postgres user's home",
        "",
        pattern=rf"~/[{SAFE_CHARACTERS}]+",
    )
    config: str = key("the path to your postgresql.conf, if it is not in the data directory", "")
    port: int = key("the TCP port", 5432)
    user: str = key("the account that runs the server, if it is not postgres", "")
    bindir: str = key("the directory of PostgreSQL's programs, if they are not from a package", "")
    ignore_databases: tuple[str, ...] = key(
        "databases that remote clients are not meant to write to, separated by commas", ()
    )

    password: str = ""
    """That of the replication role."""
    settings: str = ""
    """Those that an adopted server had, or that `pcsx postgresql set` has stored."""

    @property
    def data_directory(self) -> str:
        return self.data or f"~/{self.id}"

    @property
    def is_strict(self) -> bool:
        return self.mode == "strict"

    def recall(self, configured: ResourceIndex) -> Self:
        params = configured.params(self.server_id)
        return replace(
            super().recall(configured),
            password=params.get("password", ""),
            settings=params.get("settings", ""),
        )

    def build(self) -> Iterator[Element]:
        params: dict[str, str | int] = {
            "first": self.first,
            "password": self.password,
            "mode": self.mode,
            "encryption": self.encryption,
            "port": self.port,
            "data": self.data_directory,
            "config": self.config,
            "user": self.user,
            "bindir": self.bindir,
            "ignore_databases": ",".join(self.ignore_databases),
            "settings": self.settings,
        }

        operations = [
            *timeouts(start=120, stop=120, promote=300, demote=120, notify=60),
            monitor(2, timeout=30, role="Promoted"),
            monitor(3, timeout=30, role="Unpromoted"),
        ]
        meta = {"failure-timeout": "1min", **self.reader_meta}
        server = primitive(self.server_id, AGENT.name, params, meta=meta, operations=operations)

        yield clone(self.id, server, {"promotable": "true", "notify": "true"})
        yield from self.build_primary_addresses()
        yield from self.build_reader_addresses()
