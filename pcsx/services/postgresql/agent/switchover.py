"""Shut down the primary for a switchover or a restart, waiting only for the replicas that matter.

PostgreSQL's own shutdown waits until every replication client has confirmed all WAL, the archiver
has finished, and each refused connection has closed.
"""

import contextlib
import math
import signal
import time
from collections.abc import Collection
from typing import Final

from pcsx.services.ocf.call import ActionFailed
from pcsx.system.polling import wait_until
from pcsx.system.process_state import send_signal

from .parameters import ROLE
from .server import LocalServer

GRACE_S: Final = 0.5
"""How long the shutdown waits for other replication clients, and then for the archiver."""
SWITCHOVER_ARCHIVE_S: Final = 10
"""How long a switchover waits for a running `archive_command`. The primary may be moving because
its network has failed, and its successor has an archiver of its own."""
_ARCHIVER: Final = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'archiver'"
_BUSY_ARCHIVER: Final = f"{_ARCHIVER} AND wait_event IS DISTINCT FROM 'ArchiverMain'"
_PROCESSES: Final = f"""
SELECT pid, application_name FROM pg_stat_replication
WHERE usename = '{ROLE}' AND state IN ('streaming', 'catchup')
UNION ALL SELECT pid, NULL FROM pg_stat_activity WHERE backend_type = 'archiver'"""


def prepare_shutdown(server: LocalServer, seconds: float, archive_s: float = math.inf) -> None:
    """Do the slow parts of `shut_down_for_switchover` within *seconds*, while clients are served.

    At most *archive_s* of them go to a running `archive_command`. If no shutdown follows,
    PostgreSQL replaces the paused archiver after a minute.
    """
    deadline_s = time.monotonic() + seconds

    # The shutdown does not wait for `archive_command`. If one were running then, its file would
    # reach the archive without being marked as done, and a command that refuses to overwrite it
    # would block the archiver for good. After SIGTERM, the archiver begins no further file.
    archivers = [int(pid) for (pid,) in server.sql(_ARCHIVER)]
    send_signal(archivers, signal.SIGTERM)

    with contextlib.suppress(ActionFailed):  # it only shortens the shutdown
        server.sql(f"SET statement_timeout = {seconds * 1000:.0f}; CHECKPOINT")

    if archivers:
        remaining_s = min(deadline_s - time.monotonic(), archive_s)
        wait_until(lambda: not server.sql(_BUSY_ARCHIVER), remaining_s)


def shut_down_for_switchover(
    server: LocalServer, seconds: float, successors: Collection[str] = ()
) -> None:
    """Shut down cleanly, and send the last WAL to the *successors*, by default to all replicas.

    The next primary, which may be this server, archives the rest. Call `prepare_shutdown` before,
    and `LocalServer.stop` afterwards.
    """
    try:
        postmaster = server.postmaster()
        rows = server.sql(_PROCESSES)
    except ActionFailed:
        return  # or the successor's walsender could be terminated before it has sent all WAL

    senders = {int(pid) for pid, node in rows if node and (node in successors or not successors)}
    archivers = {int(pid) for pid, node in rows if not node}

    # The shutdown completes a segment. This archiver may be newer than the one that was paused.
    send_signal(sorted(archivers), signal.SIGTERM)
    server.begin_shutdown()

    def is_down() -> bool:
        return not server.postmaster() and not server.processes()  # the logger exits last

    def has_sent_all_wal() -> bool:
        processes = set(server.processes())
        # The checkpointer, the I/O workers and the logger ignore this signal.
        send_signal(sorted(processes - senders - archivers - {postmaster}), signal.SIGTERM)
        # A walsender exits once its replica has flushed the shutdown checkpoint.
        return not processes & senders and server.control()["Database cluster state"] == "shut down"

    if wait_until(is_down, GRACE_S) or not wait_until(
        lambda: is_down() or has_sent_all_wal(), seconds
    ):
        return

    if not wait_until(is_down, GRACE_S):
        # A hung `archive_command` survives this. Killing it could leave a partial file behind.
        send_signal(sorted(archivers & set(server.processes())), signal.SIGKILL)
        if not wait_until(is_down, 4 * GRACE_S) and server.postmaster():
            send_signal([postmaster], signal.SIGQUIT)
