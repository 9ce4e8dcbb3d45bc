"""Questions to the servers of all nodes, as the role of the replication."""

from __future__ import annotations

import subprocess
from collections.abc import Callable, Mapping
from typing import Final

from .cluster import Cluster
from .parameters import ROLE, ActionFailed
from .rules import Standing, forks_of, lsn_of
from .server import LocalServer, output_of, quoted, rows_of, wait

ANSWER_S: Final = 1.0
"""Longest wait for a server. A monitor that waits delays a promotion."""

_LIMITS: Final = (
    "connect_timeout=2 keepalives_idle=5 keepalives_interval=2 keepalives_count=5 "
    "tcp_user_timeout=15000"
)
"""Without these, a copy or a rewind waits for hours for a source that has lost power."""

_STANDING: Final = (
    "SELECT pg_is_in_recovery(), pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()",
    "IDENTIFY_SYSTEM",
)


class PeerServers:
    """The servers of all nodes, this one included."""

    def __init__(self, server: LocalServer, cluster: Cluster) -> None:
        self._server, self._cluster, self._me = server, cluster, server.parameters.node
        self.faults: dict[str, str] = {}
        """Why a server has refused, by its node."""

    def source(self, node: str) -> str:
        """Return the connection string of another node's server, without a database."""
        host, port = self._cluster.addresses.get(node, node), self._server.parameters.port
        return f"host={quoted(host)} port={port} user={ROLE} {_LIMITS}"

    def _begin(self, node: str, *commands: str) -> subprocess.Popen[str]:
        is_local = node == self._me
        connection = (
            self._server.connection() if is_local else f"{self.source(node)} dbname=postgres"
        )
        return self._server.begin_sql(f"{connection} replication=database", commands)

    def ask(self, node: str, *commands: str) -> list[list[str]]:
        """Return the answer to SQL and commands of replication, or raise `ActionFailed`."""
        process = self._begin(node, *commands)
        if not wait(lambda: process.poll() is not None, 10 * ANSWER_S):
            process.kill()
        return rows_of(output_of(process))

    def survey(
        self,
        nodes: list[str],
        is_enough: Callable[[Mapping[str, Standing]], bool] = lambda _: False,
    ) -> dict[str, Standing]:
        """Ask *nodes* at once; return the answers that came until they were enough, or in time."""
        asked = {node: self._begin(node, *_STANDING) for node in nodes}
        found: dict[str, Standing] = {}

        def collect() -> bool:
            for node in [node for node, process in asked.items() if process.poll() is not None]:
                try:
                    found[node] = _standing(rows_of(output_of(asked.pop(node))))
                except ActionFailed as trouble:
                    self.faults[node] = str(trouble)
            return not asked or (self._me not in asked and is_enough(found))

        wait(collect, ANSWER_S)
        wait(lambda: collect() or self._me not in asked, 10 * ANSWER_S)
        for process in asked.values():
            process.kill()
            process.communicate()
        return found

    def forks(self, node: str, standing: Standing) -> dict[int, int]:
        """Return where the earlier timelines of a server have ended."""
        if standing.timeline == 1:
            return {}
        rows = self.ask(node, f"TIMELINE_HISTORY {standing.timeline}")
        return forks_of("\n".join("\t".join(row) for row in [rows[0][1:], *rows[1:]]))


def _standing(rows: list[list[str]]) -> Standing:
    (in_recovery, received, replayed), (system, timeline, position, *_) = rows
    end = lsn_of(position)
    if in_recovery == "f":
        return Standing(system, True, int(timeline), end, end, True)
    is_settled = bool(received) and lsn_of(received) <= end
    return Standing(system, False, int(timeline), end, lsn_of(replayed), is_settled)
