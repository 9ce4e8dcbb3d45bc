"""Query the PostgreSQL servers on all nodes, connecting as the replication role."""

import contextlib
import subprocess
import time
from collections.abc import Callable, Mapping
from typing import Final

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.tls import wants_tls
from pcsx.system.polling import wait_until

from .cluster import Cluster
from .evidence import STATE_FILE, parse_state
from .parameters import ROLE
from .rules import NO_NODES, Nodes, WalPosition, forks_of, lsn_of
from .server import LocalServer, literal, output_of, quoted, rows_of
from .wal import locate_segment, parse_point, parse_segment

RESPONSE_TIMEOUT_S: Final = 1.0
"""The usual timeout for a server's response. A monitor that waits delays a promotion."""

_OVERLOAD_FACTOR: Final = 4
_TIMEOUT_OPTIONS: Final = (
    "connect_timeout=2 keepalives_idle=5 keepalives_interval=2 keepalives_count=5 "
    "tcp_user_timeout=15000"
)
"""Without these, a base backup or rewind would wait for hours if its source lost power."""
TLS_OPTIONS: Final = "sslmode=require channel_binding=require sslrootcert=/dev/null/none"
"""With channel binding, SCRAM proves that the other end of the TLS session knows the password.

So no certificate needs to be verified, which libpq would try if the account has a root.crt.
"""

_TAIL_BYTES: Final = 512
"""How much WAL is compared. That suffices, as records have checksums and commits timestamps."""
_COMPARED_BYTES_MAX: Final = 256 << 20
_READ_FILE: Final = "encode(pg_read_binary_file({}, {}, {}, true), 'hex')"
_POSITION_QUERIES: Final = (
    "SELECT pg_is_in_recovery(), pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn(), "
    f"{_READ_FILE.format(literal(STATE_FILE), 0, 8192)}, "
    "pg_size_bytes(current_setting('wal_segment_size')), '00000000' || min(substr(name, 9)) "
    "FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'",
    "IDENTIFY_SYSTEM",
)


class PeerServers:
    """The servers of all nodes, this one included."""

    def __init__(self, server: LocalServer, cluster: Cluster) -> None:
        self._server = server
        self._cluster = cluster
        self._me = server.parameters.node
        self.faults: dict[str, str] = {}
        """The error of each server that rejected the last survey, by node."""
        self.silent = NO_NODES
        """The nodes that did not respond to the last survey at all."""

    def source(self, node: str) -> str:
        """Return the connection string of another node's server, without a database."""
        host = self._cluster.addresses.get(node, node)
        port = self._server.parameters.port
        source = f"host={quoted(host)} port={port} user={ROLE} {_TIMEOUT_OPTIONS}"
        return f"{source} {TLS_OPTIONS}" if wants_tls() else source

    def _start_query(self, node: str, *commands: str) -> subprocess.Popen[str]:
        is_local = node == self._me
        connection = (
            self._server.connection() if is_local else f"{self.source(node)} dbname=postgres"
        )
        return self._server.begin_sql(f"{connection} replication=database", commands)

    def ask(self, node: str, *commands: str) -> list[list[str]]:
        """Run SQL or replication commands on *node*; return the rows, or raise `ActionFailed`."""
        with self._start_query(node, *commands) as process:
            try:
                return rows_of(output_of(process, seconds=10 * RESPONSE_TIMEOUT_S))
            except subprocess.TimeoutExpired:
                process.kill()
                raise ActionFailed(f"the server on {node} is not responding") from None

    def survey(
        self,
        nodes: list[str],
        is_enough: Callable[[Mapping[str, WalPosition], Nodes], bool] = lambda *_: False,
    ) -> dict[str, WalPosition]:
        """Query the WAL positions of *nodes* in parallel, and return those that arrive in time.

        *is_enough* gets the results so far and the nodes still pending, and can end the wait early.
        """
        start_s = time.monotonic()
        pending = {node: self._start_query(node, *_POSITION_QUERIES) for node in nodes}
        answers: dict[str, WalPosition] = {}
        self.faults = {}

        def collect() -> bool:
            for node in [node for node, process in pending.items() if process.poll() is not None]:
                try:
                    answers[node] = _parse_position(node, rows_of(output_of(pending.pop(node))))
                except ActionFailed as error:
                    self.faults[node] = str(error)
            return not pending or (
                self._me not in pending and is_enough(answers, frozenset(pending))
            )

        # First wait for this node's own server, and then for the others.
        wait_until(lambda: collect() or self._me not in pending, 10 * RESPONSE_TIMEOUT_S)

        # If this machine is overloaded, its own server is slow too, and the others get more time.
        local_time_s = time.monotonic() - start_s
        extra_s = max(RESPONSE_TIMEOUT_S - local_time_s, _OVERLOAD_FACTOR * local_time_s)
        wait_until(collect, min(extra_s, 5 * RESPONSE_TIMEOUT_S))

        for process in pending.values():
            process.kill()
            process.communicate()
        self.silent = frozenset(pending)
        return answers

    def with_forks(self, node: str, wal: WalPosition) -> WalPosition:
        """Return *wal* with the history of its timeline added."""
        if wal.timeline == 1:
            return wal
        rows = self.ask(node, f"TIMELINE_HISTORY {wal.timeline}")
        history = "\n".join("\t".join(row) for row in [rows[0][1:], *rows[1:]])
        return wal._replace(forks=forks_of(history))

    def read_file(self, node: str, path: str, offset: int = 0, length: int = 1 << 20) -> bytes:
        """Return part of a file in the data directory of *node*; empty if it is missing."""
        rows = self.ask(node, f"SELECT {_READ_FILE.format(literal(path), offset, length)}")
        return bytes.fromhex(rows[0][0])

    def read_on_all_nodes(self, path: str) -> str:
        """Return the lines of a file in the data directories of all servers that respond."""
        contents = []
        for node in (self._me, *self._cluster.addresses):
            with contextlib.suppress(ActionFailed):
                contents.append(self.read_file(node, path))
        return b"\n".join(contents).decode(errors="replace")

    def compare_wal(self, wal_by_node: Mapping[str, WalPosition], lsn: int) -> bool | None:
        """Return whether the servers have the same WAL just before *lsn*; None if that is unknown.

        Positions alone do not show it: a restored backup that is started manually writes different
        WAL at the same positions of the same timeline.
        """
        digests = set()
        for node, wal in wal_by_node.items():
            name = locate_segment(lsn - 1, wal.timeline, wal.forks, wal.segment_bytes)
            # After a switch, a segment ends in zeros, so only all of it proves anything.
            offset = lsn % wal.segment_bytes
            length = min(offset, _TAIL_BYTES) or wal.segment_bytes
            if length > _COMPARED_BYTES_MAX:
                return None
            start = max(offset - length, 0)
            content = f"pg_read_binary_file('pg_wal/{name}', {start}, {length}, true)"
            if not (digest := self.ask(node, f"SELECT encode(sha256({content}), 'hex')")[0][0]):
                return None
            digests.add(digest)

        if len(digests) == 1:
            return True
        # At a segment boundary, a difference proves nothing: a standby can replay a switch before
        # it has received the rest of the segment.
        return False if offset else None


def _parse_position(node: str, rows: list[list[str]]) -> WalPosition:
    (in_recovery, received, replayed, state_hex, segment_bytes, oldest), identity = rows
    system, timeline, position, *_ = identity
    state = parse_state(node, bytes.fromhex(state_hex).decode(errors="replace"))
    end = lsn_of(position)
    is_primary = in_recovery == "f"
    return WalPosition(
        system,
        is_primary,
        int(timeline),
        end,
        replayed=end if is_primary else lsn_of(replayed),
        is_settled=is_primary or (bool(received) and lsn_of(received) <= end),
        reached=parse_point(state.get("reached", "")),
        is_unordered=state.get("unordered") == "yes",
        wal_start=parse_segment(oldest, int(segment_bytes)).lsn if oldest else 0,
        segment_bytes=int(segment_bytes),
        promoted_to=int(promoted) if (promoted := state.get("promoted", "")).isdecimal() else 0,
    )
