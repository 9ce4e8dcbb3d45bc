"""The description of a mounted file system."""

from typing import Final

from pcsx.catalog.model import Provides, ServiceAgent, ServiceDescription

SERVICE: Final = ServiceDescription(
    agents=(
        ServiceAgent(
            "ocf:heartbeat:Filesystem",
            keeps_data=True,
            port=None,
            provides=Provides.MOUNT,
            is_found_by_id=False,
            has_write_probe=True,
        ),
    ),
)
