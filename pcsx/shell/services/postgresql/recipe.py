"""The recipe `postgresql`: a primary and replicas run by the bundled agent, and a virtual IP."""

import secrets
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from pcsx.apps.keys import Texts, Values, text_of
from pcsx.catalog.postgresql import AGENT
from pcsx.cib.edit.read import node_names
from pcsx.errors import Finding, Refused
from pcsx.services.postgresql.build import PostgresqlSpec
from pcsx.shell.services.databases.recipe import DatabaseRecipe
from pcsx.shell.services.recipes.recipe import Site
lazy from pcsx.shell.services.databases.adoption import ExistingServers


class _PostgresqlRecipe(DatabaseRecipe[PostgresqlSpec]):
    agent = AGENT.name

    def resolve(self, spec: PostgresqlSpec, site: Site) -> PostgresqlSpec:
        encryption = spec.encryption or site.choose_protection(spec.server_id, "encryption", "tls")
        spec = replace(super().resolve(spec, site), encryption=encryption)
        if (cib := site.cib) is None:
            return replace(spec, first=spec.first or "FIRST-NODE", password="RANDOM")

        names = spec.nodes or node_names(cib)
        if spec.first not in ("", *names):
            raise Refused([Finding.no_such("no-such-node", "node", spec.first, names)])

        first = spec.first or site.configured.params(spec.server_id).get("first", "")
        password = spec.password or secrets.token_hex(24)
        return replace(spec, first=first or next(iter(names), ""), password=password)

    def inspection_parameters(self, spec: PostgresqlSpec, given: Values) -> Texts:
        # Without a port, the agent refuses to move a running server to the default one.
        names = ("port", "config", "user", "bindir", "ignore_databases")
        parameters = {name: text_of(given.get(name) or "") for name in names}
        parameters["encryption"] = spec.encryption
        return parameters | {"ip": spec.first_ip, "data": spec.data_directory}

    def adopt(self, spec: PostgresqlSpec, servers: ExistingServers) -> PostgresqlSpec:
        return replace(
            super().adopt(spec, servers), first=servers.primary, settings=servers.settings
        )

    def advise(self, spec: PostgresqlSpec) -> Iterator[str]:
        port = "" if spec.port == 5432 else f" -p {spec.port}"
        place = spec.first_ip or f"port {spec.port}"
        yield (
            f"The primary is listening on {place}. It initially runs on {spec.first}; "
            "pcsx status shows its current node. On that node, create a user and a database:\n"
            f"    sudo -u postgres createuser{port} --pwprompt app\n"
            f"    sudo -u postgres createdb{port} --owner=app app\n"
            f"Then connect: psql -h {spec.first_ip or 'ADDRESS'}{port} -U app app\n"
            "Clients outside the nodes' own subnet also need a pg_hba rule:\n"
            f"    pcsx postgresql hba add {spec.id} 'host app app NETWORK/PREFIX scram-sha-256'"
        )
        yield from super().advise(spec)


RECIPE: Final = _PostgresqlRecipe(
    PostgresqlSpec, "PostgreSQL with automatic replica management, and a virtual IP for the primary"
)
