"""The description of DRBD, which mirrors a block device."""

from typing import Final

from pcsx.catalog.model import Provides, ServiceAgent, ServiceDescription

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
        ServiceAgent(
            "ocf:pcsx:drbd-ipsec",
            keeps_data=True,  # its type begins with that of an agent that does
            port=None,
            provides=Provides.NOTHING,
            is_found_by_id=True,
            program="agent/__main__.py",
            is_preloaded=True,
        ),
    ),
    queries=(
        ("drbd-configuration", ("drbdadm", "dump-xml")),
        ("drbd-disk", ("drbdadm", "dstate", "{}")),
        ("drbd-version", ("drbdadm", "--version")),
    ),
)
