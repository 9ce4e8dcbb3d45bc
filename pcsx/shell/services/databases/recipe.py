"""The base of the recipes whose agent serves reads, and adopts the servers that the nodes have.

The code for adoptions is imported only when it is needed, because it takes long to load.
"""

from collections.abc import Collection, Iterator
from dataclasses import replace

from pcsx.apps.keys import Texts, Values, invalid_value
from pcsx.errors import Finding
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.virtual_ip.build import ARP, GUIDE, NONE, is_command
from pcsx.services.virtual_ip.build_databases import DatabaseSpec
from pcsx.shell.core.run import Run
from pcsx.shell.services.recipes.recipe import Site
from pcsx.shell.services.recipes.survey import NodeSurvey
from pcsx.shell.services.virtual_ip.recipe import (
    AddressRecipe,
    check_addresses_on,
    resolve_addresses,
)
lazy from pcsx.shell.services.databases.adoption import (
    DatabaseAdoption,
    ExistingServers,
    check_added_nodes,
    find_servers,
)
lazy from pcsx.shell.services.databases.handover import AgentCaller


class DatabaseRecipe[DatabaseSpecT: DatabaseSpec](AddressRecipe[DatabaseSpecT]):
    check_path = "promoted"
    agent: str

    def resolve(self, spec: DatabaseSpecT, site: Site) -> DatabaseSpecT:
        reader = spec.reader
        if spec.read_ip and not (spec.read_via or site.configured.has(reader.id)):
            # The command may have the primary's name built in. Both addresses would fight over it.
            if is_command(spec.via):
                text = (
                    "read_ip= needs a read_via= of its own, because via= is a command or an agent"
                )
                raise invalid_value("read_via", text, f"For a local address, use {ARP}. {GUIDE}")
            reader = replace(reader, via="" if spec.via == NONE else spec.via)

        spec = super().resolve(spec, site)
        reader = resolve_addresses(reader, site, apart=[address.ip for address in spec.addresses])
        return replace(spec, read_via=reader.via, on_loopback=spec.on_loopback | reader.on_loopback)

    def inspection_parameters(self, spec: DatabaseSpecT, given: Values) -> Texts:
        """Return the parameters with which the agent looks for servers; none if it must not."""
        raise NotImplementedError

    def adopt(self, spec: DatabaseSpecT, servers: ExistingServers) -> DatabaseSpecT:
        """Return *spec* with what follows from the *servers*, among which is a primary."""
        return replace(spec, adopted=servers.adopted)

    def plan_adoption(
        self, run: Run, spec: DatabaseSpecT, given: Values, survey: NodeSurvey[DatabaseSpecT]
    ) -> tuple[DatabaseSpecT, DatabaseAdoption | None]:
        """Look for servers on the nodes. If one is a primary, return how to adopt them."""
        inspector = self._make_inspector(spec, given)
        first = str(given.get("first", ""))
        servers = inspector and find_servers(inspector, survey.node_names, first, run.cib())
        if not servers:
            return spec, None

        adoption = None
        if servers.primary:
            servers.vip_holders = survey.find_holders(spec.first_ip)
            spec = self.adopt(spec, servers)
            adoption = DatabaseAdoption(run, servers, spec)

        survey.site.findings += servers.findings(run.cib())
        return spec, adoption

    def check_added_nodes(
        self, spec: DatabaseSpecT, given: Values, nodes: Collection[str]
    ) -> Iterator[Finding]:
        """Yield the errors for a database's new *nodes* that have a server of their own."""
        if (inspector := self._make_inspector(spec, given)) is not None:
            yield from check_added_nodes(inspector, list(nodes))

    def _make_inspector(self, spec: DatabaseSpecT, given: Values) -> AgentCaller | None:
        parameters = self.inspection_parameters(spec, given)
        return AgentCaller(self.agent, spec.server_id, parameters) if parameters else None

    def needs(self, spec: DatabaseSpecT, node: MachineFacts, site: Site) -> Iterator[Unmet]:
        yield from super().needs(spec, node, site)
        yield from check_addresses_on(node, spec.reader)

    def advise(self, spec: DatabaseSpecT) -> Iterator[str]:
        yield from super().advise(spec)
        if spec.read_ip:
            yield f"Send read-only clients to {spec.reader.first_ip}."
