"""The description of MariaDB Galera Cluster."""

from typing import Final

from pcsx.services.model import Provides, ServiceAgent, ServiceDescription

SERVICE: Final = ServiceDescription(
    agents=(
        ServiceAgent(
            "ocf:heartbeat:galera",
            keeps_data=True,
            port=3306,
            provides=Provides.DATA,
            is_found_by_id=False,
            has_adapter=True,
            record_suffixes=("-bootstrap", "-last-committed", "-no-grastate", "-safe-to-bootstrap"),
        ),
    ),
    queries=(("mysql-options", ("my_print_defaults", "--mysqld")),),
)
