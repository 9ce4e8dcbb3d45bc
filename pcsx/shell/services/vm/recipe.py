"""The recipe `vm`. It reads the guest's definition on the nodes, and stores it in the CIB."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final

from pcsx.catalog.vm import VIRTUAL_DOMAIN, VM_AGENT
from pcsx.cib.document import Cib
from pcsx.cib.edit import read
from pcsx.errors import Finding
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.shell.crm.lexer import quote
from pcsx.shell.services.recipes.part import Gathered, RecipePart
from pcsx.shell.services.recipes.recipe import Recipe
from pcsx.shell.services.recipes.template import (
    URL,
    Values,
    choose_protection,
    filled,
    service_values,
)

_VALUES: Final = """config: the path to the guest's domain XML file, on any of the nodes
    hypervisor=qemu:///system: the libvirt connection URI
    encryption=: none, to migrate the guest's memory in clear text"""

_TEXT: Final = """
primitive $id ocf:pcsx:vm params uuid=$uuid hypervisor="$hypervisor" definition=$definition \\
?encryption  encryption=$encryption \\
  meta allow-migrate=true op start timeout=180s op stop timeout=120s \\
  op migrate_to timeout=${migration_s}s op migrate_from timeout=120s \\
  op monitor interval=10s timeout=60s
"""

_VIRTUAL_DOMAIN_TEXT: Final = """
primitive $id ocf:heartbeat:VirtualDomain params config=$config hypervisor="$hypervisor" \\
?is_tunnelled  migrate_options="--p2p --tunnelled" \\
  migration_transport=ssh meta allow-migrate=true op start timeout=90s op stop timeout=90s \\
  op migrate_to timeout=120s op migrate_from timeout=60s op monitor interval=10s timeout=30s
"""
"""The text where `ocf:pcsx:vm` cannot be used, and for guests that were created with it."""


class _Guest(RecipePart):
    text = _TEXT
    patterns = {"hypervisor": URL}

    def gather(self, values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
        """Return `uuid`, `xml` and what follows from them; else `VirtualDomain` is used."""
        from pcsx.services.vm.agent.parameters import LOCAL_QEMU
        from pcsx.shell.services.vm.commands import definitions

        id = values["id"]
        config = values["config"]
        uri = values["hypervisor"]
        peers = {"peers": ",".join(node.name for node in nodes)}
        agent = read.agent_of(cib, id) if cib is not None else None
        if agent is not None:
            peers["is_update"] = "true"
        stored = read.every_parameter(cib, id) if cib is not None and agent == VM_AGENT else {}

        def fall_back(reason: str) -> Gathered:
            text = f"{id} uses the VirtualDomain agent, because {reason}"
            return peers, [Finding.warning("start-risk", id, text)]

        if agent == VIRTUAL_DOMAIN:  # a repeated run must not replace the agent
            return peers, []
        if not re.fullmatch(LOCAL_QEMU, uri):
            return fall_back("ocf:pcsx:vm supports only the local QEMU driver")

        xml = definitions.read_on_nodes(id, nodes, config) or stored.get("definition", "")
        if not xml:
            return fall_back(f"the file {config} does not exist")

        uuid = definitions.identify(id, xml, nodes, uri, stored.get("uuid", ""))
        if cib is not None and not stored:
            definitions.refuse_second_resource(cib, id, xml, uuid, nodes)
        timeout_s = definitions.migration_timeout_s(xml)
        return peers | {"uuid": uuid, "xml": xml, "migration_s": str(timeout_s)}, []

    def derive(self, values: Values) -> Values:
        encryption = choose_protection(values, "encryption", "tunnel")
        return {"encryption": encryption, "is_tunnelled": "true" if encryption == "tunnel" else ""}

    def lines(self, values: Values) -> Iterator[str]:
        if "xml" not in values:
            return filled(_VIRTUAL_DOMAIN_TEXT, values)
        return filled(_TEXT, {**values, "definition": quote(values["xml"])})

    def needs(self, values: Values, node: MachineFacts) -> Iterator[Unmet]:
        from pcsx.services.vm import readiness
        from pcsx.services.vm.domain_xml import GuestDomain

        config = values["config"]
        uri = values["hypervisor"]
        if "xml" in values:
            domain = GuestDomain(values["xml"])
        elif missing := list(needs.path(node, config, "file")):
            yield from missing
            return
        else:
            try:
                domain = readiness.read_domain(node, config)
            except ValueError as error:
                yield Unmet(f"{config} is not a valid guest definition ({error})")
                return

        yield from readiness.storage_and_network(node, domain)
        yield from readiness.backing_chains(node, domain)
        yield from readiness.hypervisor(node, domain, uri)

        if "xml" in values:
            remote_uri = readiness.REMOTE_URI
        else:
            params = {"migration_transport": "ssh", "hypervisor": uri}
            remote_uri = readiness.virtual_domain_remote_uri(params)
        peers = [name for name in values.get("peers", "").split(",") if name not in ("", node.name)]
        yield from readiness.migration(node, domain, uri, remote_uri, peers)


def _advice(values: Values) -> str:
    return f"To migrate the guest: pcsx resource move {values['id']} NODE --wait"


RECIPE: Final = Recipe(
    "vm",
    "A virtual machine with live migration and failover",
    service_values(_VALUES),
    parts=(_Guest(),),
    advice=_advice,
)
