"""The description of the load balancer HAProxy."""

from typing import Final

from pcsx.catalog.model import Provides, ServiceAgent, ServiceDescription

SERVICE: Final = ServiceDescription(
    agents=(
        ServiceAgent(
            "systemd:haproxy",
            keeps_data=False,
            port=None,
            provides=Provides.ANYTHING,
            is_found_by_id=False,
            is_web_server=True,
        ),
    ),
    queries=(("haproxy", ("haproxy", "-c", "-f", "/etc/haproxy/haproxy.cfg")),),
)
