"""The recipe `vm`. It reads the guest's definition on the nodes, and stores it in the CIB."""

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from pcsx.catalog.vm import VIRTUAL_DOMAIN
from pcsx.errors import Finding
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.vm import readiness
from pcsx.services.vm.agent.parameters import LOCAL_QEMU
from pcsx.services.vm.build import VmSpec
from pcsx.services.vm.domain_xml import GuestDomain
from pcsx.shell.services.recipes.recipe import Recipe, Site
lazy from pcsx.shell.services.vm.commands import definitions


class _VmRecipe(Recipe[VmSpec]):
    def resolve(self, spec: VmSpec, site: Site) -> VmSpec:
        encryption = site.choose_protection(spec.id, "encryption", "tunnel")
        if "--tunnelled" in site.configured.params(spec.id).get("migrate_options", ""):
            encryption = "tunnel"
        spec = replace(spec, encryption=spec.encryption or encryption)

        # An update must not replace the agent, nor turn the definition back to that of an old file.
        is_stock = site.configured.agent(spec.id) == ":".join(VIRTUAL_DOMAIN)
        is_same_file = isinstance(site.previous, VmSpec) and site.previous.config == spec.config
        return spec if is_stock or is_same_file else _read_definition(spec, site)

    def needs(self, spec: VmSpec, node: MachineFacts, site: Site) -> Iterator[Unmet]:
        uri = spec.hypervisor
        if spec.definition:
            domain = GuestDomain(spec.definition)
            remote_uri = readiness.REMOTE_URI
        elif missing := list(needs.path(node, spec.config, "file")):
            yield from missing
            return
        else:
            params = {"migration_transport": "ssh", "hypervisor": uri}
            remote_uri = readiness.virtual_domain_remote_uri(params)
            try:
                domain = readiness.read_domain(node, spec.config)
            except ValueError as error:
                yield Unmet(f"{spec.config} is not a valid guest definition ({error})")
                return

        yield from readiness.storage_and_network(node, domain)
        yield from readiness.backing_chains(node, domain)
        yield from readiness.hypervisor(node, domain, uri)

        peers = [peer.name for peer in site.nodes if peer.name != node.name]
        yield from readiness.migration(node, domain, uri, remote_uri, peers)

    def advise(self, spec: VmSpec) -> Iterator[str]:
        yield f"To migrate the guest: pcsx resource move {spec.id} NODE --wait"


def _read_definition(spec: VmSpec, site: Site) -> VmSpec:
    """Return *spec* with the definition in its file. Without one, `VirtualDomain` is used."""
    id = spec.id
    xml = ""
    reason = "ocf:pcsx:vm supports only the local QEMU driver"
    if re.fullmatch(LOCAL_QEMU, spec.hypervisor):
        xml = definitions.read_on_nodes(id, site.nodes, spec.config) or spec.definition
        reason = f"the file {spec.config} does not exist"

    if not xml:
        text = f"{id} uses the VirtualDomain agent, because {reason}"
        site.findings.append(Finding.warning("start-risk", id, text))
        return replace(spec, definition="")

    uuid = definitions.identify(id, xml, site.nodes, spec.hypervisor, spec.uuid)
    if not spec.definition and (cib := site.cib) is not None:
        definitions.refuse_second_resource(cib, id, xml, uuid, site.nodes)
    return replace(spec, uuid=uuid, definition=xml)


RECIPE: Final = _VmRecipe(VmSpec, "A virtual machine with live migration and failover")
