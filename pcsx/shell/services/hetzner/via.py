"""`via=hetzner` in recipes, which is the default in a cluster that has the fence device."""

from __future__ import annotations

from typing import Final

from pcsx.catalog.hetzner import ADDRESS_AGENT
from pcsx.cib.document import Cib
from pcsx.cib.edit import read
from pcsx.services.hetzner.agent.identity import is_in_range
from pcsx.services.hetzner.config import ENABLE_COMMAND, FENCE_AGENT
from pcsx.shell.services.recipes.template import Values, invalid_value
from pcsx.shell.services.virtual_ip.via import Provider


class HetznerProvider(Provider):
    """Floating IPs and alias IPs."""

    name = "hetzner"
    agent = ADDRESS_AGENT.name

    def is_default(self, cib: Cib) -> bool:
        return bool(read.parameters_of_agent(cib, ("stonith", "", FENCE_AGENT)))

    def parameters(self, ip: str, values: Values, cib: Cib | None) -> Values:
        hint = f"To store the cluster's token, run: {ENABLE_COMMAND}"
        if values.get("via_token"):
            raise invalid_value("via_token", "via=hetzner uses the cluster's own token", hint)
        if cib is not None and not self.is_default(cib):
            raise invalid_value("via", "this cluster has no token for Hetzner Cloud", hint)

        # A floating IPv6 network moves as a whole, so two nodes would keep taking it back.
        for other in _list_separate_addresses(ip, values, cib):
            if ":" in ip and is_in_range(other, f"{ip}/64"):
                text = f"{ip} and {other} are in one floating IPv6 network, and cannot move apart"
                raise invalid_value("ip", text, "Create another floating IP.")
        return {"ip": ip}


def _list_separate_addresses(ip: str, values: Values, cib: Cib | None) -> list[str]:
    """Return the addresses that may be on another node than *ip*."""
    own = [address for address in (values.get("ip", ""), values.get("read_ip", "")) if address]
    separate = [values["ip"]] if ip == values.get("read_ip") and len(own) > 1 else []
    if cib is None:
        return separate

    prefixes = (f"{values['id']}-route", f"{values['id']}-read-route")
    movers = read.parameters_of_agent(cib, ADDRESS_AGENT.key)
    return separate + [params.get("ip", "") for id, params in movers if not id.startswith(prefixes)]


VIA: Final = HetznerProvider()
