"""`via=hetzner` in recipes, which is the default in a cluster that has the fence device."""

from collections.abc import Sequence
from itertools import product
from typing import Final

from pcsx.apps.configured import ResourceIndex
from pcsx.apps.keys import invalid_value
from pcsx.catalog.hetzner import ADDRESS_AGENT
from pcsx.services.hetzner.agent.identity import is_in_range
from pcsx.services.hetzner.config import ENABLE_COMMAND, FENCE_AGENT
from pcsx.services.virtual_ip.via import Provider


class HetznerProvider(Provider):
    """Floating IPs and alias IPs."""

    name = "hetzner"
    agent = ADDRESS_AGENT.name

    def is_default(self, configured: ResourceIndex) -> bool:
        return bool(configured.with_type(FENCE_AGENT))

    def check(self, ips: Sequence[str], others: Sequence[str], configured: ResourceIndex) -> None:
        if not self.is_default(configured):
            hint = f"To store the cluster's token, run: {ENABLE_COMMAND}"
            raise invalid_value("via", "this cluster has no token for Hetzner Cloud", hint)

        # A floating IPv6 network moves as a whole, so two nodes would keep taking it back.
        for ip, other in product(ips, others):
            if ":" in ip and is_in_range(other, f"{ip}/64"):
                text = f"{ip} and {other} are in one floating IPv6 network, and cannot move apart"
                raise invalid_value("ip", text, "Create another floating IP.")


VIA: Final = HetznerProvider()
