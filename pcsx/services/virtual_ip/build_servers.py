"""A server behind virtual IPs, in one group with them."""

from collections.abc import Iterator
from dataclasses import dataclass

from pcsx.apps import elements
from pcsx.cib.editable import Element
from pcsx.services.virtual_ip.build import AddressSpec


@dataclass(frozen=True, kw_only=True)
class ServerSpec(AddressSpec):
    """The virtual IPs start first, because the server may listen on them."""

    def build(self) -> Iterator[Element]:
        members = [*self.build_ips(), *self.build_server(), *self.build_routes()]
        yield elements.group(self.id, members)

    def build_server(self) -> Iterator[Element]:
        """Yield the primitive `server_id`, and any others of the group."""
        raise NotImplementedError

    def build_unit(self, unit: str, check: str, *, interval: int = 10) -> Element:
        """Return the server as a systemd *unit*, with a health *check* unless that is empty."""
        operations = [
            *elements.timeouts(start=120, stop=120),
            elements.monitor(interval, timeout=60),
        ]
        meta = {"pcsx-check-1": check}
        return elements.primitive(
            self.server_id, f"systemd:{unit}", meta=meta, operations=operations
        )
