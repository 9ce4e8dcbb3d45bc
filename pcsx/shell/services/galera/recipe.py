"""The recipe `galera`: multi-primary MariaDB, with a virtual IP on a synced node."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator, Sequence
from typing import Final

from pcsx.cib.document import Cib
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import DEBIAN, MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.galera import readiness
from pcsx.shell.services.galera.parts import GaleraTls
from pcsx.shell.services.recipes.part import Gathered, RecipePart
from pcsx.shell.services.recipes.recipe import Recipe
from pcsx.shell.services.recipes.template import Values, nodes_in, service_values
from pcsx.shell.services.virtual_ip.parts import (
    ADDRESS_VALUES,
    WITH_FIRST,
    VirtualAddress,
)
from pcsx.text.listing import listed

_VALUES: Final = f"""nodes: the nodes, separated by commas; the last one bootstraps the cluster
    ip=: virtual IPs for clients, which run on a node that is in sync
    {ADDRESS_VALUES}
    encryption=: none, to replicate in clear text with any machine that connects
    data=: the data directory; read from the server's configuration by default
    socket=: the server's socket, for a new database; read from its configuration by default
    user=mysql: the user that runs the server
    monitor_user=: the Unix user, and socket account, that monitors it; `user` by default"""

# The health check (ping) needs no password and no lock, so it passes on a server that is donating
# its state; it does not run on a joining server, which is not promoted yet. Servers join one at a
# time (ordered), because a second joiner can break the first one's state transfer, and the agent
# then waits for its whole timeout. The agent logs in as a Unix user, through the socket, so there
# is no password to change or to disclose.
_TEXT: Final = """
primitive ${id}-server ocf:heartbeat:galera params wsrep_cluster_address="gcomm://$nodes" \\
?data  datadir=$data \\
?socket  socket=$socket \\
  user=$user \\
?monitor  check_user=$monitor \\
?monitor  client_binary="setpriv --reuid=$monitor mysql" \\
  meta pcsx-check-1="interval=5s misses=6 role=Promoted timeout=5s -- mysqladmin ping" \\
  op start timeout=120s op stop timeout=120s op promote timeout=300s \\
  op demote timeout=120s op monitor interval=20s timeout=30s \\
  op monitor interval=10s role=Promoted timeout=30s op monitor interval=30s role=Unpromoted \\
  timeout=30s
clone $id ${id}-server meta promotable=true promoted-max=$node_count ordered=true \\
  interleave=true
"""

_DEFAULT_DATA_DIRECTORY: Final = "/var/lib/mysql"
"""The agent's default data directory, which overrides the one in the server's configuration."""
_DEBIAN_LOGS: Final = "/var/log/mysql"
_SYSTEM_DATABASES: Final = ("mysql", "performance_schema", "sys", "test")


class _Servers(RecipePart):
    text = _TEXT

    def defaults(self, values: Values, node: MachineFacts) -> Values:
        options = readiness.read_options(node)
        data = options.get("datadir", _DEFAULT_DATA_DIRECTORY).rstrip("/")
        # The agent's default socket overrides the server's, but its own client uses the latter.
        return {
            "data": "" if data == _DEFAULT_DATA_DIRECTORY else data,
            "socket": options.get("socket", ""),
        }

    def gather(self, values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
        """Keep the login and socket of an existing database. A change restarts every server."""
        if cib is None:
            return {}, []

        for primitive in cib.tree.iterfind("configuration/resources//primitive"):
            if primitive.get("id") == f"{values['id']}-server":
                # The values are texts, in which "" means false.
                keeps_login = "" if values["monitor_user"] else "true"
                return {"keeps_login": keeps_login, "socket": "", "is_update": "true"}, []
        return {}, []

    def derive(self, values: Values) -> Values:
        if values.get("keeps_login"):
            return {"monitor": ""}
        return {"monitor": values["monitor_user"] or values["user"]}

    def needs(self, values: Values, node: MachineFacts) -> Iterator[Unmet]:
        if missing := list(readiness.installation(node)):
            yield from missing
            return

        yield from needs.left_to_cluster(node, "mariadb")
        yield from needs.names_resolve(node, nodes_in(values))
        yield from readiness.replication_settings(node, values["ip"], values["nodes"])

        user = values["user"]
        data = values["data"] or _DEFAULT_DATA_DIRECTORY
        if node.distribution == DEBIAN:
            fix = f"install -d -o {user} -g adm {_DEBIAN_LOGS}"
            yield from needs.path(node, _DEBIAN_LOGS, "directory", fix)
        fix = f"mysql_install_db --user={user} --datadir={data}"
        yield from needs.path(node, f"{data}/mysql", "directory", fix)

        yield from readiness.transfer_program(node)
        if (monitor := values["monitor_user"]) and not node.output("user", monitor):
            yield Unmet(f"the user {monitor} does not exist", f"useradd --system {monitor}")

    def must_match(self, values: Values, node: MachineFacts) -> Values:
        name = readiness.read_options(node).get("wsrep_cluster_name", "my_wsrep_cluster")
        return {"wsrep_cluster_name": name}

    def conflicts(self, values: Values, nodes: Sequence[MachineFacts]) -> Iterator[str]:
        """Yield an error for each node whose databases the state transfer would overwrite.

        A server that has been in a Galera cluster bootstraps the new one, or else the last of
        `nodes`.
        """
        data = values["data"] or _DEFAULT_DATA_DIRECTORY
        histories = _group_by_history(nodes, data)
        if len(histories) > 1:
            places = ", another on ".join(map(listed, histories.values()))
            yield (
                f"there is one Galera cluster's data on {places}, and either may overwrite the "
                f"other. Move {data} aside on the nodes whose data you do not want to serve"
            )

        members = [name for names in histories.values() for name in names]
        members = members or [node.name for node in nodes if node.kind(f"{data}/grastate.dat")]
        bootstrap_nodes = members or nodes_in(values)[-1:]

        for node in nodes:
            databases = _list_databases(node, data)
            if databases and node.name not in bootstrap_nodes:
                fix = "" if members else f"list {node.name} last in nodes=, or "
                yield (
                    f"{node.name} contains databases ({listed(databases)}) that a state transfer "
                    f"from {listed(bootstrap_nodes, 'or')} would overwrite; {fix}dump and drop "
                    "those databases"
                )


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


class _Address(VirtualAddress):
    """An optional virtual IP, which stays on any node that is in sync."""

    meta = "meta resource-stickiness=100"
    ties = route_ties = (
        "colocation ${address}-with-server inf: $address ${id}:Promoted",
        "order ${address}-after-promote Mandatory: ${id}:promote ${address}:start",
        WITH_FIRST,
    )
    check_path = "promoted"


def _advice(values: Values) -> str:
    return (
        'On one of the nodes, create a user and a database:\n    sudo mariadb -e "CREATE '
        "DATABASE app; GRANT ALL ON app.* TO app IDENTIFIED BY 'PASSWORD'\"\nThen connect: "
        f"mariadb -h {values['ip'] or nodes_in(values)[0]} -u app -p app"
    )


RECIPE: Final = Recipe(
    "galera",
    "A MariaDB Galera cluster in which every node accepts writes",
    service_values(_VALUES),
    parts=(_Servers(), GaleraTls(), _Address()),
    advice=_advice,
)
