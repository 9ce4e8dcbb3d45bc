"""Find a database's resource in the configuration, and its servers in the status."""

from typing import Final, NamedTuple

from pcsx.cib.document import Cib
from pcsx.cib.edit import read
from pcsx.cib.properties.attributes import outermost
from pcsx.common.health import AgentHealth
from pcsx.errors import Failed, unknown
from pcsx.protocol import GetStatus
from pcsx.shell.core.run import Run
lazy from pcsx.shell.output.running import nodes_of, promoted_on
lazy from pcsx.status.agent_health import agent_health_of

AGENT: Final = "ocf:pcsx:postgresql"


class Database(NamedTuple):
    """The resources of one database: the promotable clone *id*, and its primitive *server*."""

    id: str
    server: str


class ServerStatus(NamedTuple):
    """One running instance. *health* is the agent's last report."""

    node: str
    is_primary: bool
    health: AgentHealth


def find_database(cib: Cib, id: str = "") -> Database:
    """Return the database whose clone or primitive is *id*; without *id*, the only database."""
    databases = [
        Database(outermost(cib, server), server)
        for server, agent in read.agents_everywhere(cib)
        if agent == AGENT
    ]
    if not databases:
        raise Failed(
            "the cluster has no PostgreSQL database",
            "To create one, run: pcsx recipe run postgresql id=db ip=ADDRESS",
        )
    matches = [database for database in databases if not id or id in database]
    ids = [database.id for database in databases]
    if not matches:
        raise Failed(*unknown("PostgreSQL database", id, ids, f"Databases: {', '.join(ids)}"))
    if len(matches) > 1:
        servers = ", ".join(database.server for database in matches)
        raise Failed("the cluster has several PostgreSQL databases", f"Specify one of: {servers}")
    return matches[0]


def read_servers(run: Run, database: Database) -> list[ServerStatus]:
    """Return the instances that are running now, sorted by node."""
    run.live_only("it reads the state of the servers")
    run.reread()
    primaries = promoted_on(run.cib(), database.server)
    health = {
        node["name"]: agent_health_of(node).get(database.server, AgentHealth())
        for node in run.source.call(GetStatus())["nodes"]
    }
    return [
        ServerStatus(node, node in primaries, health.get(node, AgentHealth()))
        for node in nodes_of(run.cib(), database.server)
    ]
