"""The resources of the recipe `haproxy`: the load balancer as a unit, behind a virtual IP."""

from collections.abc import Iterator
from dataclasses import dataclass

from pcsx.apps.keys import URL, key
from pcsx.cib.editable import Element
from pcsx.services.virtual_ip.build_servers import ServerSpec


@dataclass(frozen=True, kw_only=True)
class HaproxySpec(ServerSpec):
    recipe = "haproxy"

    port: int = key("the port to check; defaults to the first in haproxy.cfg. 0 disables checks", 0)
    uri: str = key(
        "the path to check; defaults to monitor-uri. With no path, only the connection is tested",
        "",
        pattern=f"/{URL}",
    )

    def build_server(self) -> Iterator[Element]:
        scheme = "http" if self.uri else "tcp"
        check = f"{scheme}://{self.check_host}:{self.port}{self.uri} interval=2s timeout=3s"
        yield self.build_unit("haproxy", check if self.port else "")
