"""The resources of the recipe `web`: Apache behind a virtual IP."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from pcsx.apps.elements import monitor, primitive, timeouts
from pcsx.apps.keys import URL, key
from pcsx.cib.editable import Element
from pcsx.services.virtual_ip.build_servers import ServerSpec

DEFAULT_CONFIG: Final = "/etc/httpd/conf/httpd.conf"


@dataclass(frozen=True, kw_only=True)
class WebSpec(ServerSpec):
    recipe = "web"

    configfile: str = key("the Apache configuration file; detected if possible", DEFAULT_CONFIG)
    statusurl: str = key("the URL of the server status page", "", pattern=URL)
    port: int = key("the port to check; defaults to the configured port. 0 disables checks", 0)

    def build_server(self) -> Iterator[Element]:
        # Any HTTP status passes, because a restart does not fix an application behind the server.
        url = f"http://{self.check_host}:{self.port}/server-status"
        check = f"{url} interval=2s timeout=5s status=200-599"

        yield primitive(
            self.server_id,
            "ocf:heartbeat:apache",
            {"configfile": self.configfile, "statusurl": self.statusurl},
            meta={"pcsx-check-1": check if self.port else ""},
            operations=[*timeouts(start=40, stop=60), monitor(10, timeout=20)],
        )
