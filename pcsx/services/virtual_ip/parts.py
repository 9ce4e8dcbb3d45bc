"""The address parts of recipes: a virtual IP, and its ties to a database's primary."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.edit.delete import delete
from pcsx.cib.edit.read import agents_everywhere
from pcsx.cib.edit.tree import by_id
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.recipes.common_parts import FixedText
from pcsx.services.recipes.part import AddressPart, Gathered
from pcsx.services.recipes.template import (
    Values,
    filled,
    invalid_value,
    substitute,
)

AGENT: Final = "ocf:pcsx:virtual-ip"
STOCK_AGENT: Final = "ocf:heartbeat:IPaddr2"
_RESOURCE: Final = "${id}-ip"
_MONITOR: Final = "op monitor interval=10s timeout=20s"

WITH_PRIMARY: Final = FixedText("colocation ${id}-ip-with-primary inf: ${id}-ip ${id}:Promoted")
AFTER_PROMOTION: Final = FixedText(
    "order ${id}-ip-after-promote Mandatory: ${id}:promote ${id}-ip:start symmetrical=false"
)
UNTIL_DEMOTION: Final = FixedText(
    "order ${id}-ip-till-demote Optional: ${id}:demote ${id}-ip:stop symmetrical=false"
)
"""Keeps the virtual IP until the demotion, or clients never learn that their connections closed."""


class VirtualAddress(AddressPart):
    """The virtual IP in the value `ip`, with `prefix` and `nic` if the recipe has them.

    A subclass may have another layout of the *text*.
    """

    def __init__(self, resource: str = _RESOURCE) -> None:
        self._resource = resource
        self.members = (resource,)
        self.text = self.text or (
            f"primitive {resource} {AGENT} params ip=$ip \\\n"
            "?prefix  cidr_netmask=$prefix \\\n"
            "?nic  nic=$nic \\\n"
            f"  {_MONITOR}"
        )

    def gather(self, values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
        # A change of the agent would restart the virtual IP, and the services that follow it.
        agents = {} if cib is None else dict(agents_everywhere(cib))
        is_stock = agents.get(substitute(self._resource, values)) == STOCK_AGENT
        return {"ip_agent": STOCK_AGENT if is_stock else AGENT}, []

    def lines(self, values: Values) -> Iterable[str]:
        return filled(self.text.replace(AGENT, values.get("ip_agent", AGENT)), values)

    def needs(self, values: Values, node: MachineFacts) -> Iterable[Unmet]:
        if values["ip"]:
            yield from needs.address(node, values["ip"], values.get("nic", ""))


class PlainAddress(VirtualAddress):
    """A virtual IP of *agent*, which chooses the interface and the prefix length."""

    def __init__(self, agent: str = AGENT) -> None:
        super().__init__()
        self.text = f"primitive {_RESOURCE} {agent} params ip=$ip {_MONITOR}"


class OptionalAddress(VirtualAddress):
    """A virtual IP that the user may omit, and remove again. *hint* accompanies its errors."""

    text = f"""
?ip primitive {_RESOURCE} {AGENT} params ip=$ip \\
?prefix   cidr_netmask=$prefix \\
?nic   nic=$nic \\
?ip   {_MONITOR}
"""

    def __init__(self, hint: str = "") -> None:
        super().__init__()
        self._hint = hint

    def derive(self, values: Values) -> Values:
        if not values["ip"] and (values.get("prefix") or values.get("nic")):
            raise invalid_value("ip", "prefix= and nic= need ip=", self._hint)
        return {}

    def prune(self, values: Values, cib: Cib) -> Cib:
        resource = substitute(self._resource, values)
        group = by_id(cib.tree, values["id"])
        is_member = group is not None and any(member.get("id") == resource for member in group)
        return delete(cib, resource).cib if is_member and not values["ip"] else cib

    def owned_settings(self, values: Values) -> Mapping[str, Sequence[str]]:
        return {substitute(self._resource, values): ("cidr_netmask", "nic")}
