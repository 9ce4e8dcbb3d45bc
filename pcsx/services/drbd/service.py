"""The description of DRBD, which mirrors a block device."""

from typing import Final

from pcsx.services.model import Provides, ServiceAgent, ServiceDescription

SERVICE: Final = ServiceDescription(
    agents=(
        ServiceAgent(
            "ocf:linbit:drbd",
            keeps_data=True,
            port=None,
            provides=Provides.STORAGE,
            is_found_by_id=False,
            has_adapter=True,
        ),
    ),
    queries=(
        ("drbd-configuration", ("drbdadm", "dump-xml")),
        ("drbd-disk", ("drbdadm", "dstate", "{}")),
        ("drbd-version", ("drbdadm", "--version")),
    ),
)
