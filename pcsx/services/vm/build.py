"""The resource of the recipe `vm`: a guest whose definition is stored in the CIB."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Self

from pcsx.apps.configured import ResourceIndex
from pcsx.apps.elements import monitor, primitive, timeouts
from pcsx.apps.keys import URL, key
from pcsx.apps.spec import ServiceSpec
from pcsx.catalog.vm import VIRTUAL_DOMAIN, VM_AGENT
from pcsx.cib.editable import Element
from pcsx.services.vm.agent.definition import memory_mib


def migration_timeout_s(xml: str) -> int:
    """Return a timeout in which a 1 Gbit/s link copies the guest's memory about three times."""
    return max(600, 30 * memory_mib(xml) // 1024)


@dataclass(frozen=True, kw_only=True)
class VmSpec(ServiceSpec):
    recipe = "vm"

    config: str = key("the path to the guest's domain XML file, on any of the nodes")
    hypervisor: str = key("the libvirt connection URI", "qemu:///system", pattern=URL)
    encryption: str = key(
        "none, to migrate the guest's memory in clear text", "", choices=("tunnel", "none")
    )

    uuid: str = ""
    definition: str = ""
    """Empty where `ocf:pcsx:vm` cannot be used, and for guests that `VirtualDomain` runs."""

    @property
    def server_id(self) -> str:
        return self.id

    def recall(self, configured: ResourceIndex) -> Self:
        params = configured.params(self.id)
        return replace(self, uuid=params.get("uuid", ""), definition=params.get("definition", ""))

    def build(self) -> Iterator[Element]:
        yield self._build_guest() if self.definition else self._build_stock_guest()

    def _build_guest(self) -> Element:
        migration_s = migration_timeout_s(self.definition)
        return primitive(
            self.id,
            ":".join(VM_AGENT),
            {
                "uuid": self.uuid,
                "hypervisor": self.hypervisor,
                "definition": self.definition,
                "encryption": self.encryption,
            },
            meta={"allow-migrate": "true"},
            operations=[
                *timeouts(start=180, stop=120, migrate_to=migration_s, migrate_from=120),
                monitor(10, timeout=60),
            ],
        )

    def _build_stock_guest(self) -> Element:
        return primitive(
            self.id,
            ":".join(VIRTUAL_DOMAIN),
            {
                "config": self.config,
                "hypervisor": self.hypervisor,
                "migrate_options": "--p2p --tunnelled" if self.encryption == "tunnel" else "",
                "migration_transport": "ssh",
            },
            meta={"allow-migrate": "true"},
            operations=[
                *timeouts(start=90, stop=90, migrate_to=120, migrate_from=60),
                monitor(10, timeout=30),
            ],
        )
