"""`postgresql restart`: restart the servers one at a time, each in its current role.

A restart is requested by setting the agent's reloadable parameter `restart` to `NODE:TOKEN`. The
cluster then runs `reload-agent`, and the agent on that node restarts its server and reports the
token.
"""

import secrets
from functools import partial
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.edit import operations, read, resources
from pcsx.errors import Failed, Finding
from pcsx.shell.change.temporary import temporary_change
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.services.postgresql.commands.database import Database, find_database, read_servers
from pcsx.shell.services.postgresql.commands.shared_config import (
    APPLY_S,
    Reports,
    await_reports,
    read_reports,
)
lazy from pcsx.shell.output.running import primitives_of, read_now

TIMEOUT_S: Final = 600
"""The timeout of the action that restarts one server, unless the resource sets its own."""
RECOVERY_S: Final = 120
"""How long to wait for a restarted server to accept connections."""
_ACTION: Final = "reload-agent"


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    options = {"node": "Restart only the server on the specified node."}
    level.verb("restart", usage="[ID]", options=options)(restart)


def restart(run: Run, words: list[str]) -> None:
    """Restart the servers one at a time, without a switchover.

    The replicas are restarted first, followed by the primary, which keeps its role and its virtual
    IP. If a limit such as max_connections was lowered, the replicas are restarted again afterwards,
    because the lower limit must take effect on the primary first. The command stops at the first
    server that reports an error.

    \b
    Example:
        pcsx postgresql restart
    """
    database = find_database(run.cib(), *words)
    if run.is_live and not run.flag("dry-run"):
        run.settle()  # the order depends on the roles, which a running transition may change

    servers = read_servers(run, database)
    order = [server.node for server in sorted(servers, key=lambda server: server.is_primary)]
    if only := run.option("node"):
        order = [node for node in order if node == only]
    if not order:
        raise Failed(f"{database.id} is not running" + (f" on {only}" if only else ""))

    _require_ready(run, database, order)
    if not run.acts(f"restart PostgreSQL on {', then '.join(order)}"):
        return

    restarter = Restarter(run, database)
    restarter.clear_request()
    with temporary_change(run, restarter.prepare, 2 * len(order) * restarter.limit_s):
        for node in order:
            restarter.restart(node)
        for node in restarter.still_pending(order[:-1]):  # the primary is last
            restarter.restart(node)

    run.settle()
    run.give({"id": database.id, "restarted": restarter.restarted})


def _require_ready(run: Run, database: Database, nodes: list[str]) -> None:
    for instance in primitives_of(read_now(run.cib()), database.server):
        if not instance.managed and any(node.name in nodes for node in instance.active):
            raise Failed(f"{database.id} is unmanaged or in maintenance, so it cannot be restarted")
    if other := read.parameters(run.cib(), database.server).get("restart"):
        text = f"another restart of {database.id} is in progress on {other.rpartition(':')[0]}"
        run.judge([Finding.error("refused", database.id, text, force="refused")])
    reports = await_reports(run, database, lambda reports: set(nodes) <= set(reports), APPLY_S)
    if silent := [node for node in nodes if node not in reports]:
        raise Failed(
            f"the server on {', '.join(silent)} cannot be restarted at the moment",
            "The server is being reinitialized or is in recovery. "
            "For details, run: pcsx postgresql status",
        )
    # A server that fell back to its previous parameters is exempt, because only a restart clears
    # that error.
    run.judge(
        Finding.error("cannot-start", database.id, f"{node} {error}", force="cannot-start")
        for node in nodes
        for error in reports[node].errors
        if error != reports[node].fallback_error
    )


class Restarter:
    """Requests one restart after another through the agent's `restart` parameter."""

    def __init__(self, run: Run, database: Database) -> None:
        self._run = run
        self._database = database
        names = dict(read.operations_of(run.cib(), database.server))
        self._adds_timeout = _ACTION not in names
        self.restarted: list[str] = []
        self.limit_s = 2 * run.wait_s if run.wait_s else 2 * TIMEOUT_S + RECOVERY_S
        """The longest time that one restart is waited for."""

    def prepare(self, base: Cib) -> Cib:
        """Return *base* with a timeout long enough for a restart; the default is only 20 s."""
        operation = {"name": _ACTION, "timeout": f"{TIMEOUT_S}s"}
        return (
            operations.add(base, self._database.server, operation) if self._adds_timeout else base
        )

    def clear_request(self) -> None:
        """Remove the request of another restart, which --force has overridden."""
        if read.parameters(self._run.cib(), self._database.server).get("restart"):
            self._run.change(lambda base: self._with_request(base, ""))

    def restart(self, node: str) -> None:
        """Restart the server on *node*; raise if it does not come back healthy in the same role."""
        roles = self._roles()
        request = f"{node}:{secrets.token_hex(4)}"
        add_request = partial(self._with_request, request=request)
        with temporary_change(self._run, add_request, self.limit_s):
            self._await_restart(node, request, roles)
        self.restarted.append(node)
        self._run.print(f"Restarted the {'primary' if roles.get(node) else 'replica'} on {node}.")

    def _await_restart(self, node: str, request: str, roles: dict[str, bool]) -> None:
        run = self._run
        database = self._database
        run.settle(run.wait_s or 2 * TIMEOUT_S)
        if self._roles() != roles:
            text = f"the servers changed roles while the one on {node} was being restarted"
            raise Failed(text, f"pcsx why {database.id}")

        def is_done(reports: Reports) -> bool:
            return node in reports and reports[node].restarted == request

        reports = await_reports(run, database, is_done, run.wait_s or RECOVERY_S)
        if not is_done(reports):
            raise Failed(f"the server on {node} has not come back up", "pcsx postgresql status")
        if error := reports[node].fallback_error:  # the primary would fail the same way
            raise Failed(f"{node} {error}", "Correct the parameters, and then retry the restart.")

    def still_pending(self, replicas: list[str]) -> list[str]:
        """Return the *replicas* that need a second restart, to lower a limit after the primary."""
        if not replicas:
            return []
        # Removing the last request has made every agent report again.
        self._run.settle(self._run.wait_s or TIMEOUT_S)
        reports = read_reports(self._run, self._database)
        return [node for node in replicas if node in reports and reports[node].pending]

    def _roles(self) -> dict[str, bool]:
        return {
            server.node: server.is_primary for server in read_servers(self._run, self._database)
        }

    def _with_request(self, base: Cib, request: str) -> Cib:
        return resources.update(base, self._database.server, instance={"restart": request}, meta={})
