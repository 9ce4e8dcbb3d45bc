"""The rewind or the new copy of a replica, in the background, so that no timeout limits it."""

from __future__ import annotations

import contextlib
import fcntl
import os
import re
import shutil
import signal
import time
from typing import Final

from .parameters import ActionFailed, read, remove, write
from .peers import PeerServers
from .rules import slot_of
from .server import OPEN_S, LocalServer, reason_in, sync, wait

RETRY_S: Final = 20
"""The delay before a rebuild that failed is tried again."""
STOP_S: Final = 120
FAILURE: Final = "warning: "


class Rebuild:
    """One process at a time. It holds a lock while it works, and writes its progress to a file."""

    def __init__(self, server: LocalServer, peers: PeerServers) -> None:
        self._server, self._peers = server, peers
        self._lock, self._progress = f"{server.own}/rebuild.lock", f"{server.own}/rebuild"

    def is_running(self) -> bool:
        """Return whether the process works."""
        try:
            with open(self._lock) as file:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
        except FileNotFoundError:
            pass
        return False

    def progress(self) -> str:
        """Return the line of health of a rebuild that has not succeeded yet; else nothing."""
        return read(self._progress)

    def end(self) -> None:
        """End the process and its programs. What they leave is cleared by the next rebuild."""

        def kill() -> bool:
            if not self.is_running():
                return True
            with contextlib.suppress(ValueError, ProcessLookupError):
                os.killpg(max(int(read(self._lock)), 2), signal.SIGKILL)
            return False

        if not wait(kill, 10):
            raise ActionFailed("the copy of the database does not end; a disk may hang")
        remove(self._progress)

    def begin(self, primary: str, timeline: int, *, may_rewind: bool) -> None:
        """Rebuild from *primary* in a new process, unless the last try has only just failed."""
        has_failed = self.progress().startswith(FAILURE)
        if has_failed and 0 <= time.time() - os.stat(self._progress).st_mtime < RETRY_S:
            return
        source = self._peers.source(primary)
        lock = os.open(self._lock, os.O_RDWR | os.O_CREAT | os.O_TRUNC, 0o600)
        fcntl.flock(lock, fcntl.LOCK_EX)
        write(self._progress, f"preparing to follow {primary}")
        if os.fork():
            wait(lambda: read(self._lock), 5)
            os.close(lock)
            return
        try:
            os.setsid()
            os.setresuid(*[os.geteuid()] * 3)
            for stream in range(3):
                os.dup2(os.open(os.devnull, os.O_RDWR), stream)
            os.write(lock, b"%d" % os.getpid())
            self._work(primary, source, timeline, may_rewind=may_rewind)
            remove(self._progress)
        except (ActionFailed, OSError) as error:
            write(self._progress, f"{FAILURE}cannot copy from {primary}: {error}")
        finally:
            os._exit(0)

    def _work(self, primary: str, source: str, timeline: int, *, may_rewind: bool) -> None:
        server = self._server
        server.stop(STOP_S)
        server.configure(source=source, has_slot=True)
        # If a rewind to this timeline has not helped, a second one would not either.
        if may_rewind and server.has_data() and read(f"{server.own}/rewound") != str(timeline):
            with contextlib.suppress(ActionFailed):
                self._rewind(primary, source, timeline)
                server.start(OPEN_S)
                return
        server.stop(STOP_S)
        # If the last copy has never opened, more of them would only fill the disk.
        if not (server.has_data() and server.is_marked("copied")):
            self._copy(primary, source)
        server.start(OPEN_S)

    def _rewind(self, primary: str, source: str, timeline: int) -> None:
        server = self._server
        write(self._progress, f"rewinding to follow {primary}")
        # Before PostgreSQL 16, pg_rewind sees a new timeline only after a checkpoint.
        server.run("psql", "-Xw", "--command=CHECKPOINT", f"{source} dbname=postgres")
        server.mark("rewound", str(timeline))
        words = (
            f"--target-pgdata={server.data}", f"--source-server={source} dbname=postgres",
            f"--config-file={server.settings}",
        )  # fmt: skip
        server.mark("rewinding")
        server.run("pg_rewind", *words)
        server.unmark("rewinding")

    def _copy(self, primary: str, source: str) -> None:
        """Copy beside the directory, so that a part of a copy is never taken for a database."""
        server, copy = self._server, f"{self._server.data}.copy"
        shutil.rmtree(copy, ignore_errors=True)
        self._require_room(primary)
        process = server.begin(
            "pg_basebackup", f"--pgdata={copy}", f"--dbname={source}", "--checkpoint=fast",
            f"--slot={slot_of(server.parameters.node)}", "--progress", "--no-password",
        )  # fmt: skip
        assert process.stderr is not None
        errors = ""
        for line in process.stderr:
            if done := re.search(r"kB \((\d+)%\)", line):
                write(self._progress, f"copying from {primary}, {done[1]} %")
            else:
                errors += line
        if process.wait():
            raise ActionFailed(reason_in(errors))
        if not server.is_blank():
            os.rename(server.data, f"{server.data}.old-{time.strftime('%Y%m%d-%H%M%S')}")
        os.rename(copy, server.data)
        sync(os.path.dirname(server.data))
        server.unmark("rewinding", "damaged")
        server.mark("copied")

    def _require_room(self, primary: str) -> None:
        ((size,),) = self._peers.ask(primary, "SELECT sum(pg_database_size(oid)) FROM pg_database")
        beside = os.path.dirname(self._server.data)
        free = shutil.disk_usage(beside).free
        if free < int(size) * 1.1:
            raise ActionFailed(
                f"it needs {int(size) >> 20:,} MB, and {beside} has {free >> 20:,} MB free. "
                f"Old data is never deleted; remove {self._server.data} yourself if it may go"
            )
