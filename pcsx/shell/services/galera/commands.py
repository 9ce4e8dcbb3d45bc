"""`pcsx galera encrypt`: switch a running Galera cluster to TLS, one server at a time."""

import time
from typing import Final

from pcsx.apps.configured import ResourceIndex
from pcsx.apps.elements import confine_to_nodes
from pcsx.apps.merge import ManualChanges, ThreeWayMerge
from pcsx.catalog.galera import SERVER_AGENT
from pcsx.cib.document import Cib
from pcsx.cib.edit import moves, read, resources, tree
from pcsx.cib.editable import Element
from pcsx.errors import Failed, TimedOut
from pcsx.services.galera.build import build_tls, build_tls_order
from pcsx.services.galera.config import OPTIONAL, REQUIRED
from pcsx.shell.change.temporary import temporary_change
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.editing.session import Session
from pcsx.shell.nodes.readiness import check_start_readiness
from pcsx.shell.output.running import nodes_of, promoted_on
from pcsx.shell.services.galera.recipe import create_key
from pcsx.text.listing import listed

_LIMIT_S: Final = 3600
_POLL_S: Final = 0.5

command = CommandGroup(
    "galera",
    """Operate a MariaDB Galera cluster. `pcsx recipe run galera` creates one.

    \b
    Example:
        pcsx galera encrypt galera
    """,
)


@command.verb("encrypt", usage="ID")
def encrypt(run: Run, words: list[str]) -> None:
    """Make the servers replicate with TLS, and reject machines that do not have their key.

    Each server is restarted twice, while the others keep serving. Its clients must reconnect.
    Members outside the cluster, such as garbd, are cut off. If the command is interrupted, run it
    again. A database that the recipe has created since pcsx 0.8 already uses TLS.

    \b
    Example:
        pcsx galera encrypt galera
    """
    run.live_only("it restarts the servers", previews=True)
    _TlsSwitch(run, words[0]).carry_out()


def _find_server(cib: Cib, id: str) -> str:
    """Return the primitive in the clone *id*."""
    read.require_resource(cib, id)
    clone = tree.by_id(cib.tree, id)
    primitive = None if clone is None else clone.find("primitive")
    server = "" if primitive is None else primitive.get("id", "")
    if not server or read.agent_of(cib, server) != SERVER_AGENT.key:
        raise Failed(f"{id} is not a clone of {SERVER_AGENT.name}")
    return server


class _TlsSwitch:
    """The switch of the clone *id*. Galera reads its TLS settings only when it starts."""

    def __init__(self, run: Run, id: str) -> None:
        self._run = run
        self._id = id
        self._server = _find_server(run.cib(), id)
        self._certificate = f"{id}-certificate"
        self._wait_s = run.wait_s or _LIMIT_S

        self._params = read.every_parameter(run.cib(), self._server)
        address = self._params.get("wsrep_cluster_address", "")
        hosts = address.removeprefix("gcomm://").partition("?")[0].split(",")
        are_nodes = {*hosts} <= {*read.node_names(run.cib())}
        self._nodes = hosts if are_nodes else nodes_of(run.cib(), id)

    def carry_out(self) -> None:
        run = self._run
        is_begun = bool(read.kind_of(run.cib(), self._certificate))
        if is_begun and not self._read_stage():
            run.mark_no_change()
            run.print(f"{self._id} already replicates with TLS.")
            return

        self._require_redundancy()
        if not is_begun:
            self._add_certificate()
        if run.flag("dry-run"):
            run.note("Each server would then be restarted twice.")
            return

        # A server that requires TLS could not join servers that have no key yet.
        if self._read_stage() == OPTIONAL:
            self._add_order()
            self._restart_servers()
            self._set_stage(REQUIRED)

        self._restart_servers()
        self._set_stage("")
        run.print(f"{self._id} now replicates only with TLS.")

    def _read_stage(self) -> str:
        return read.every_parameter(self._run.cib(), self._certificate).get("stage", "")

    def _set_stage(self, stage: str) -> None:
        instance = {"stage": stage}
        self._run.change(
            lambda cib: resources.update(cib, self._certificate, instance=instance, meta={})
        )
        self._run.settle(self._wait_s)

    def _list_missing(self) -> list[str]:
        self._run.reread()
        serving = promoted_on(self._run.cib(), self._server)
        return [node for node in self._nodes if node not in serving]

    def _require_redundancy(self) -> None:
        if missing := self._list_missing():
            raise Failed(f"{self._id} is not running on {listed(missing)}", f"pcsx why {self._id}")
        if len(self._nodes) < 2:
            raise Failed(f"{self._id} has only one server, so its restart would be an outage")

    def _add_certificate(self) -> None:
        clone = build_tls(self._id, create_key(), self._params.get("user") or "mysql", OPTIONAL)
        session = self._begin_with(clone, confine_to_nodes(clone.id, self._nodes))
        self._run.judge(check_start_readiness(session.document(), [self._certificate, clone.id]))
        session.commit(waits=False)

    def _begin_with(self, *elements: Element) -> Session:
        session = Session(self._run)
        configured = ResourceIndex(session.workspace.root)
        ThreeWayMerge(configured, (), ManualChanges.OVERWRITE).apply(elements)
        configured.generate_ids()
        return session

    def _add_order(self) -> None:
        """Have the servers start after their key. Added earlier, this would restart all of them."""
        run = self._run
        run.settle(self._wait_s)
        run.reread()

        started = nodes_of(run.cib(), self._certificate)
        if lacking := [node for node in self._nodes if node not in started]:
            text = f"{self._certificate} has not started on {listed(lacking)}"
            raise Failed(text, f"pcsx why {self._certificate}")

        session = self._begin_with(build_tls_order(self._id))
        if session.changed:
            session.commit(waits=False)

    def _restart_servers(self) -> None:
        """Restart the server with the virtual IP last, so that its clients reconnect only once."""
        cib = self._run.cib()
        address = f"{self._id}-ip"
        holders = nodes_of(cib, address) if read.kind_of(cib, address) else []

        for node in sorted(self._nodes, key=holders.__contains__):
            self._restart_server(node)

    def _restart_server(self, node: str) -> None:
        """Return once the server has joined again. It is also started if the command is killed."""
        run = self._run

        def ban(cib: Cib) -> Cib:
            return moves.ban(cib, self._id, node, temporary=True)

        with temporary_change(run, ban, self._wait_s):
            run.settle(self._wait_s)
            if node not in self._list_missing():
                raise Failed(f"{self._id} did not stop on {node}", f"pcsx why {self._id}")

        deadline_s = time.monotonic() + self._wait_s
        while missing := self._list_missing():
            if time.monotonic() > deadline_s:
                raise TimedOut(f"waiting for {listed(missing)}", self._wait_s, "pcsx status")
            time.sleep(_POLL_S)

        run.settle(self._wait_s)
        run.print(f"The server on {node} was restarted.")
