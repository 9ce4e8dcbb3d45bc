"""The description of the example service."""

from typing import Final

from pcsx.catalog.model import Provides, ServiceAgent, ServiceDescription

SERVICE: Final = ServiceDescription(
    agents=(
        ServiceAgent(
            "systemd:example",
            keeps_data=True,
            port=7070,
            provides=Provides.DATA,
            is_found_by_id=False,
        ),
    ),
)
