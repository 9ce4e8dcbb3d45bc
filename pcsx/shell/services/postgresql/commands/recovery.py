"""`postgresql promote`, `rejoin` and `reinit`: recovery steps that need an administrator.

The agent never takes these steps automatically, because they can discard commits. Each command sets
a node attribute that describes the state for which the step was approved, such as the timeline. The
agent acts only if that state still applies, and then removes the attribute.

The database's *record* is a cluster property with its last primary and synchronous standbys. A
*preview* is a replica's report of what a forced promotion would keep and lose.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.edit import nodes, read
from pcsx.cib.properties.attributes import permanent_attributes, property_of, transient_attributes
from pcsx.common.health import Condition
from pcsx.errors import Failed, TimedOut, unknown
from pcsx.services.postgresql.agent.election import ForcePreview, parse_preview
from pcsx.services.postgresql.agent.rules import DatabaseRecord, record_of
from pcsx.services.postgresql.agent.wal import WalPoint, format_lsn, format_size
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.services.postgresql.commands.database import (
    Database,
    ServerStatus,
    find_database,
    read_servers,
)
from pcsx.system.polling import poll

POLL_S: Final = 0.5


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    force = {"force": "Promote the node, and accept the reported data loss."}
    level.verb("promote", usage="NODE [ID]", options=force)(promote)
    level.verb("rejoin", usage="NODE [ID]")(rejoin)
    level.verb("reinit", usage="NODE [ID]")(reinit)


def promote(run: Run, words: list[str]) -> None:
    """Force the promotion of a replica, even though acknowledged commits may be lost.

    Use this when the database has no primary, and its replicas are waiting for a node that will not
    return. Without --force, it only shows each node's WAL position and what would be lost.

    \b
    Example:
        pcsx postgresql promote n2 --force --wait
    """
    node, database, servers = _find_server(run, words)
    if servers[node].is_primary and run.is_settled(f"{node} is the primary"):
        return
    if primary := _primary_of(servers):
        raise Failed(
            f"{primary} is the primary of {database.id}, so a forced promotion is not needed",
            f"To switch over, run: pcsx resource move {database.id} {node} --promoted",
        )
    if Condition.NO_FAILOVER in servers[node].health.conditions:
        raise Failed(
            f"{node} is excluded from failover",
            f"To allow failover to this node, run: pcsx resource update {database.server} "
            "nofailover=",
        )
    attribute = f"{database.server}-force"
    previews = {
        name: parse_preview(transient_attributes(run.cib(), name).get(f"{attribute}-preview", ""))
        for name in servers
    }
    record = _read_record(run, database)
    digest = record.digest() if record else "none"

    # A preview that was computed for an older record could understate the loss.
    preview = previews[node]
    if preview is None or preview.record != digest:
        raise Failed(
            f"{node} is not waiting for a forced promotion",
            f"Its agent reports: {servers[node].health.line or 'nothing yet'}",
        )

    positions = {name: other.position for name, other in previews.items() if other is not None}
    losses = list(describe_losses(node, preview, record, positions))
    run.give(
        {
            "id": database.id,
            "node": node,
            "source": preview.source,
            "losses": losses,
            "positions": {
                name: {"timeline": point.timeline, "lsn": format_lsn(point.lsn)}
                for name, point in positions.items()
            },
        }
    )

    for line in (*describe_positions(servers, record, positions), "", *losses):
        run.print(line)
    if not run.flag("force"):
        raise Failed(
            f"{node} was not promoted",
            "To accept the possible data loss, run the command again with --force",
        )

    others = [
        name
        for name in read.node_names(run.cib())
        if name != node
        and attribute in permanent_attributes(run.cib(), name, "instance_attributes")
    ]

    def edit(cib: Cib) -> Cib:
        for name in others:  # otherwise two nodes would be forced, and either could be promoted
            cib = nodes.set_attributes(cib, name, {attribute: ""})
        return nodes.set_attributes(cib, node, {attribute: preview.text()})

    run.change(edit)
    _wait_for(run, database, node, "promoted", lambda server: server.is_primary)


def describe_positions(
    servers: Mapping[str, ServerStatus],
    record: DatabaseRecord | None,
    positions: Mapping[str, WalPoint],
) -> Iterator[str]:
    """Yield a line for each node that is running the database, or may hold its commits."""
    roles = dict.fromkeys(servers, "replica")
    if record is not None:
        roles |= dict.fromkeys(record.replicas, "synchronous standby")
        roles[record.primary] = "last primary"
    for name, role in sorted(roles.items()):
        if name in positions:
            state = f"timeline {positions[name].timeline}, LSN {format_lsn(positions[name].lsn)}"
        elif name in servers:
            health = servers[name].health
            reason = health.line if health.severity == "critical" else health.text
            state = f"position unknown ({reason})"
        else:
            state = "not running"
        yield f"{name} ({role}): {state}"


def describe_losses(
    node: str,
    preview: ForcePreview,
    record: DatabaseRecord | None,
    positions: Mapping[str, WalPoint],
) -> Iterator[str]:
    """Yield what a forced promotion of *node* would keep and lose."""
    target = preview.target
    if preview.source != node:
        yield f"{node} will first fetch the additional WAL from {preview.source}."
    yield (
        f"The database will continue from LSN {format_lsn(target.lsn)} of timeline "
        f"{target.timeline}."
    )

    recorded = {record.primary, *record.replicas} if record else set()
    if unknown_nodes := sorted(recorded - set(positions)):
        yield (
            f"Lost: any later commits on {', '.join(unknown_nodes)}. The number of such commits "
            "is unknown."
        )
    for name in sorted(preview.abandoned):
        position = positions.get(name, target)
        is_ahead = position.timeline == target.timeline and position.lsn > target.lsn
        amount = f"{format_size(position.lsn - target.lsn)} of WAL" if is_ahead else "the WAL"
        yield f"Lost: {amount} on {name} that {node} cannot fetch."

    yield (
        "Before a node with additional commits rejoins, it will either save its diverged WAL or "
        "keep its data unchanged."
    )


def rejoin(run: Run, words: list[str]) -> None:
    """Rewind a diverged replica, discarding the commits that the primary does not have.

    Use this for a replica that was not rewound automatically because it has such commits. Its
    diverged WAL is saved next to the data directory.

    \b
    Example:
        pcsx postgresql rejoin n1 --wait
    """
    _request_rebuild(run, words, "rewind")


def reinit(run: Run, words: list[str]) -> None:
    """Reinitialize a replica from the primary with pg_basebackup.

    The old data directory is kept next to the new one until you remove it.

    \b
    Example:
        pcsx postgresql reinit n3 --wait
    """
    _request_rebuild(run, words, "copy")


def _request_rebuild(run: Run, words: list[str], kind: str) -> None:
    node, database, servers = _find_server(run, words)
    record = _read_record(run, database)
    primary = _primary_of(servers)
    if not primary or record is None:
        raise Failed(
            f"{database.id} has no primary to replicate from",
            "To see why, run: pcsx postgresql status",
        )
    if node == primary:
        raise Failed(
            f"{node} is the primary of {database.id}",
            f"Switch over first: pcsx resource move {database.id} --promoted",
        )
    health = servers[node].health
    if kind == "rewind" and Condition.DATA_PRESERVED not in health.conditions:
        if run.is_settled(f"{node} has no diverged data to rewind"):
            return
        raise Failed(f"{node} has no diverged data to rewind", f"Its agent reports: {health.line}")
    attribute = f"{database.server}-force-rebuild"
    run.change(
        lambda cib: nodes.set_attributes(cib, node, {attribute: f"{kind} {record.timeline}"})
    )
    run.give({"id": database.id, "node": node, "primary": primary})

    def is_done(server: ServerStatus) -> bool:
        is_consumed = attribute not in permanent_attributes(run.cib(), node, "instance_attributes")
        return is_consumed and Condition.FOLLOWING in server.health.conditions

    _wait_for(run, database, node, f"streaming from {primary}", is_done)


def _find_server(run: Run, words: list[str]) -> tuple[str, Database, dict[str, ServerStatus]]:
    """Return the node and the database that *words* name, and the running servers by node."""
    node = words[0]
    database = find_database(run.cib(), *words[1:])
    names = read.node_names(run.cib())
    if node not in names:
        raise Failed(*unknown("node", node, names, f"Nodes: {', '.join(names)}"))
    servers = {server.node: server for server in read_servers(run, database)}
    if node not in servers:
        raise Failed(
            f"{database.id} is not running on {node}", f"To see why, run: pcsx why {database.id}"
        )
    return node, database, servers


def _primary_of(servers: Mapping[str, ServerStatus]) -> str:
    return next((name for name, server in servers.items() if server.is_primary), "")


def _read_record(run: Run, database: Database) -> DatabaseRecord | None:
    return record_of(property_of(run.cib(), f"{database.server}-record") or "")


def _wait_for(
    run: Run, database: Database, node: str, state: str, is_reached: Callable[[ServerStatus], bool]
) -> None:
    """With `--wait`, wait until the server on *node* is in *state*."""
    if run.wait_s is None or run.flag("dry-run"):
        return

    for _ in poll(run.wait_s, POLL_S):
        servers = [server for server in read_servers(run, database) if server.node == node]
        if any(map(is_reached, servers)):
            return

    health = servers[0].health.line if servers else "nothing"
    raise TimedOut(f"waiting until {node} is {state}", run.wait_s, f"Its agent reports: {health}")
