"""The description of the lock managers that a cluster file system needs."""

from typing import Final

from pcsx.catalog.model import Provides, ServiceAgent, ServiceDescription

SERVICE: Final = ServiceDescription(
    agents=(
        ServiceAgent(
            "ocf:pacemaker:controld",
            keeps_data=True,
            port=None,
            provides=Provides.NOTHING,
            is_found_by_id=False,
            related_types="controld|dlm",
            is_lock_manager=True,
        ),
        ServiceAgent(
            "ocf:heartbeat:lvmlockd",
            keeps_data=True,
            port=None,
            provides=Provides.STORAGE,
            is_found_by_id=False,
        ),
    ),
)
