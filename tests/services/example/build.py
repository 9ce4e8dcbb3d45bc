"""The resources of the recipe `example`: a systemd unit behind a virtual IP."""

from collections.abc import Iterator
from dataclasses import dataclass

from pcsx.apps.keys import key
from pcsx.cib.editable import Element
from pcsx.services.virtual_ip.build_servers import ServerSpec


@dataclass(frozen=True, kw_only=True)
class ExampleSpec(ServerSpec):
    recipe = "example"

    port: int = key("the TCP port to check", 7070)

    def build_server(self) -> Iterator[Element]:
        yield self.build_unit("example", f"tcp://{self.check_host}:{self.port} interval=2s")
