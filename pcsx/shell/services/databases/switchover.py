"""The check that `resource move --promoted` runs before a switchover of a database."""

from pcsx.catalog.model import parse_key
from pcsx.catalog.tables import DATABASE_AGENTS
from pcsx.cib.edit import read
from pcsx.cib.properties.attributes import outermost, transient_attributes
from pcsx.errors import Failed
from pcsx.services.postgresql.agent.replica import SCORE
from pcsx.shell.core.run import Run
from pcsx.shell.services.postgresql.commands.database import (
    AGENT,
    Database,
    ServerStatus,
    read_servers,
)
from pcsx.values import score_of


def check_switchover(run: Run, id: str, node: str) -> None:
    """Refuse a switchover to *node* that would leave the clone *id* without a primary."""
    for server, agent in read.agents_everywhere(run.cib()):
        if parse_key(agent) in DATABASE_AGENTS and outermost(run.cib(), server) == id:
            servers = read_servers(run, Database(id, server))
            score = score_of(transient_attributes(run.cib(), node).get(f"master-{server}", "0"))
            if agent != AGENT and score > 0:  # Redis's score is only its replica-priority
                states = (other.health.replica or {} for other in servers if other.node == node)
                score = 1 if any(state.get("serves") is False for state in states) else SCORE
            require_promotable(servers, node, score)


def require_promotable(servers: list[ServerStatus], node: str, score: int) -> None:
    """Raise `Failed` if another node is the primary, and *node* cannot replace it promptly."""
    # The primary is demoted first. A replica with a lower score is lagging, stalled or unusable.
    if score >= SCORE or not any(server.is_primary and server.node != node for server in servers):
        return
    state = next((server.health.text for server in servers if server.node == node), "not running")
    # The scheduler does not promote a replica without a score, even if the move is forced.
    force = ". To switch over anyway, use --force" if score > 0 else ""
    raise Failed(
        f"the server on {node} is not ready for a switchover ({state or 'no report'})",
        f"Wait until it is ready, or choose another node{force}.",
    )
