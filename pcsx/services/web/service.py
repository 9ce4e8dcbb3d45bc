"""The description of the web servers Apache and nginx."""

from typing import Final

from pcsx.services.model import Provides, ServiceAgent, ServiceDescription


def _server(name: str, provides: Provides) -> ServiceAgent:
    return ServiceAgent(
        name,
        keeps_data=False,
        port=None,
        provides=provides,
        is_found_by_id=False,
        is_web_server=True,
    )


SERVICE: Final = ServiceDescription(
    agents=(
        _server("ocf:heartbeat:apache", Provides.NOTHING),
        _server("ocf:heartbeat:nginx", Provides.NOTHING),
        _server("systemd:apache2", Provides.ANYTHING),
        _server("systemd:httpd", Provides.ANYTHING),
    ),
)
