"""The description of the web servers Apache and nginx."""

from collections.abc import Mapping
from typing import Final

from pcsx.catalog.model import LeaseScope, Provides, ServiceAgent, ServiceDescription

APACHE_CONFIGS: Final = (
    "/etc/apache2/httpd.conf",
    "/etc/apache2/apache2.conf",
    "/etc/httpd/conf/httpd.conf",
)
"""The main files on SUSE, Debian and Red Hat, in the order in which Apache's agent tries them."""


def find_apache_units(params: Mapping[str, str]) -> tuple[str, ...]:
    """Return the distributions' units, if they would start the same Apache as *params*."""
    is_packaged = params.get("configfile", "") in ("", *APACHE_CONFIGS)
    return ("apache2", "httpd") if is_packaged else ()


def find_nginx_units(params: Mapping[str, str]) -> tuple[str, ...]:
    """Return the distribution's unit, if it would start the same nginx as *params*."""
    is_packaged = params.get("configfile", "") in ("", "/etc/nginx/nginx.conf")
    return ("nginx",) if is_packaged else ()


def _server(name: str, provides: Provides) -> ServiceAgent:
    return ServiceAgent(
        name,
        keeps_data=False,
        port=None,
        provides=provides,
        is_found_by_id=False,
        is_web_server=True,
        lease_scope=LeaseScope.PROCESSES,
    )


_APACHE: Final = _server("ocf:heartbeat:apache", Provides.NOTHING)
_NGINX: Final = _server("ocf:heartbeat:nginx", Provides.NOTHING)

SERVICE: Final = ServiceDescription(
    agents=(
        _APACHE._replace(
            find_packaged_units=find_apache_units, server_programs=("apache2", "httpd")
        ),
        _NGINX._replace(find_packaged_units=find_nginx_units, server_programs=("nginx",)),
        _server("systemd:apache2", Provides.ANYTHING),
        _server("systemd:httpd", Provides.ANYTHING),
    ),
)
