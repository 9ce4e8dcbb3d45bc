"""The recipe `galera`: multi-primary MariaDB, with a virtual IP on a synced node."""

import base64
import posixpath
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from pcsx.apps.keys import Texts, invalid_value
from pcsx.errors import Finding
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import DEBIAN, MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.galera import readiness
from pcsx.services.galera.build import GaleraSpec
from pcsx.services.galera.config import has_own_tls
from pcsx.services.ocf.tls import create_certificate
from pcsx.shell.services.recipes.recipe import Site
from pcsx.shell.services.virtual_ip.recipe import AddressRecipe
from pcsx.text.listing import listed

_DEFAULT_DATA_DIRECTORY: Final = "/var/lib/mysql"
"""The agent's default data directory, which overrides the one in the server's configuration."""
_DEBIAN_LOGS: Final = "/var/log/mysql"
_SYSTEM_DATABASES: Final = ("mysql", "performance_schema", "sys", "test")


class _GaleraRecipe(AddressRecipe[GaleraSpec]):
    check_path = "promoted"

    def detect(self, spec: GaleraSpec, node: MachineFacts) -> Texts:
        options = readiness.read_options(node)
        data = options.get("datadir", _DEFAULT_DATA_DIRECTORY).rstrip("/")
        # The agent's default socket overrides the server's, but its own client uses the latter.
        return {
            "data": "" if data == _DEFAULT_DATA_DIRECTORY else data,
            "socket": options.get("socket", ""),
        }

    def resolve(self, spec: GaleraSpec, site: Site) -> GaleraSpec:
        return replace(super().resolve(spec, site), private_key=_choose_key(spec, site))

    def needs(self, spec: GaleraSpec, node: MachineFacts, site: Site) -> Iterator[Unmet]:
        yield from _check_server(spec, node)
        yield from super().needs(spec, node, site)

    def must_match(self, spec: GaleraSpec, node: MachineFacts) -> Texts:
        name = readiness.read_options(node).get("wsrep_cluster_name", "my_wsrep_cluster")
        return {"wsrep_cluster_name": name}

    def conflicts(self, spec: GaleraSpec, nodes: Sequence[MachineFacts]) -> Iterator[str]:
        """Yield an error for each node whose databases the state transfer would overwrite.

        A server that has been in a Galera cluster bootstraps the new one, or else the last of
        `nodes`.
        """
        data = spec.data or _DEFAULT_DATA_DIRECTORY
        histories = _group_by_history(nodes, data)
        if len(histories) > 1:
            places = ", another on ".join(map(listed, histories.values()))
            yield (
                f"there is one Galera cluster's data on {places}, and either may overwrite the "
                f"other. Move {data} aside on the nodes whose data you do not want to serve"
            )

        members = [name for names in histories.values() for name in names]
        members = members or [node.name for node in nodes if node.kind(f"{data}/grastate.dat")]
        bootstrap_nodes = members or list(spec.nodes[-1:])

        for node in nodes:
            databases = _list_databases(node, data)
            if databases and node.name not in bootstrap_nodes:
                fix = "" if members else f"list {node.name} last in nodes=, or "
                yield (
                    f"{node.name} contains databases ({listed(databases)}) that a state transfer "
                    f"from {listed(bootstrap_nodes, 'or')} would overwrite; {fix}dump and drop "
                    "those databases"
                )

    def advise(self, spec: GaleraSpec) -> Iterator[str]:
        statements = "CREATE DATABASE app; GRANT ALL ON app.* TO app IDENTIFIED BY 'PASSWORD'"
        yield (
            "On one of the nodes, create a user and a database:\n"
            f'    sudo mariadb -e "{statements}"'
            f"\nThen connect: mariadb -h {spec.first_ip or spec.nodes[0]} -u app -p app"
        )
        yield from super().advise(spec)


def create_key() -> str:
    """Return a new value for the parameter `private_key`."""
    return base64.b64encode(create_certificate().encode()).decode()


def _choose_key(spec: GaleraSpec, site: Site) -> str:
    """Return the servers' key; none if they get none. Existing servers keep what they have."""
    id = spec.id
    if site.configured.has(f"{id}-certificate") and spec.encryption == "none":
        hint = f"Disable {id}, delete {id}-tls, and enable {id} again."
        raise invalid_value("encryption", "running servers cannot give up TLS", hint)

    exists = site.configured.has(spec.server_id)
    if spec.private_key or spec.encryption == "none" or (exists and not spec.encryption):
        return spec.private_key
    if site.read_cib is None:
        return "RANDOM"

    if site.nodes and all(has_own_tls(node.output("mysql-options")) for node in site.nodes):
        site.findings.append(Finding.info("note", id, "The servers keep their own TLS settings."))
        return ""
    if exists:
        hint = f"Run: pcsx galera encrypt {id}"
        raise invalid_value("encryption", "this would restart all servers at once", hint)
    return create_key()


def _check_server(spec: GaleraSpec, node: MachineFacts) -> Iterator[Unmet]:
    if missing := list(readiness.installation(node)):
        yield from missing
        return

    yield from needs.left_to_cluster(node, "mariadb")
    yield from needs.names_resolve(node, list(spec.nodes))
    yield from readiness.replication_settings(node, spec.first_ip, ",".join(spec.nodes))

    user = spec.user
    data = spec.data or _DEFAULT_DATA_DIRECTORY
    if node.distribution == DEBIAN:
        fix = f"install -d -o {user} -g adm {_DEBIAN_LOGS}"
        yield from needs.path(node, _DEBIAN_LOGS, "directory", fix)
    fix = f"mysql_install_db --user={user} --datadir={data}"
    yield from needs.path(node, f"{data}/mysql", "directory", fix)

    yield from readiness.transfer_program(node)
    if (monitor := spec.monitor_user) and not node.output("user", monitor):
        yield Unmet(f"the user {monitor} does not exist", f"useradd --system {monitor}")


def _group_by_history(nodes: Sequence[MachineFacts], data: str) -> dict[str, list[str]]:
    """Return the nodes whose directory *data* comes from each Galera cluster, by its UUID."""
    histories: dict[str, list[str]] = {}
    for node in nodes:
        for uuid in node.settings(f"{data}/grastate.dat", "uuid:"):
            if uuid.strip("0-"):  # zeros stand for an unknown history
                histories.setdefault(uuid, []).append(node.name)
    return histories


def _list_databases(node: MachineFacts, data: str) -> list[str]:
    """Return the users' databases in the directory *data*."""
    folders = map(posixpath.dirname, node.paths(f"{data}/*/db.opt"))
    return [name for name in map(posixpath.basename, folders) if name not in _SYSTEM_DATABASES]


RECIPE: Final = _GaleraRecipe(
    GaleraSpec, "A MariaDB Galera cluster in which every node accepts writes"
)
