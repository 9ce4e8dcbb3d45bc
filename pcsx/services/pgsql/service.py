"""The description of PostgreSQL with the stock agent `pgsql`."""

from typing import Final

from pcsx.services.model import Provides, ServiceAgent, ServiceDescription

SERVICE: Final = ServiceDescription(
    agents=(
        ServiceAgent(
            "ocf:heartbeat:pgsql",
            keeps_data=True,
            port=5432,
            provides=Provides.DATA,
            is_found_by_id=False,
            related_types=r"pgsql\w*",
            port_parameter="pgport",
        ),
    ),
)
