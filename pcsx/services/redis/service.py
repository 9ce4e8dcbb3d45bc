"""The description of Redis and Valkey, with the bundled or the stock agent."""

from typing import Final

from pcsx.services.model import Provides, ServiceAgent, ServiceDescription

SERVICE: Final = ServiceDescription(
    agents=(
        ServiceAgent(
            "ocf:pcsx:redis",
            keeps_data=True,
            port=6379,
            provides=Provides.DATA,
            is_found_by_id=False,
            related_types="redis|valkey",
            program="agent/__main__.py",
            is_killable=True,
            is_preloaded=True,
            replaces="ocf:heartbeat:redis",
            is_database=True,
            connects_by_node_name=True,
        ),
        ServiceAgent(
            "ocf:heartbeat:redis",
            keeps_data=True,
            port=6379,
            provides=Provides.DATA,
            is_found_by_id=False,
            has_adapter=True,
        ),
    ),
)
