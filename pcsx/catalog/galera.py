"""The description of MariaDB Galera Cluster."""

from collections.abc import Mapping
from typing import Final

from pcsx.catalog.model import Provides, ServiceAgent, ServiceDescription


def _find_units(params: Mapping[str, str]) -> tuple[str, ...]:
    return () if params.get("config") else ("mariadb",)


SERVER_AGENT: Final = ServiceAgent(
    "ocf:heartbeat:galera",
    keeps_data=True,
    port=3306,
    provides=Provides.DATA,
    is_found_by_id=False,
    has_adapter=True,
    find_packaged_units=_find_units,
    record_suffixes=("-bootstrap", "-last-committed", "-no-grastate", "-safe-to-bootstrap"),
)
_TLS_AGENT: Final = ServiceAgent(
    "ocf:pcsx:galera-tls",
    keeps_data=True,  # its type begins with that of an agent that does
    port=None,
    provides=Provides.NOTHING,
    is_found_by_id=True,
    program="agent/__main__.py",
)

SERVICE: Final = ServiceDescription(
    agents=(SERVER_AGENT, _TLS_AGENT),
    command_summary="Operate a MariaDB Galera cluster.",
    queries=(("mysql-options", ("my_print_defaults", "--mysqld")),),
)
