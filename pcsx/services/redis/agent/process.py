"""Find, start and stop the server's process, whoever has started it."""

import contextlib
import glob
import os
import pwd
import re
import signal
import subprocess
import time
from collections.abc import Callable
from typing import Final

from pcsx.services.ocf.call import NOT_INSTALLED, ActionFailed, as_caller, get_parameter
from pcsx.services.ocf.files import read, read_exactly, remove
from pcsx.services.ocf.kill import kill_processes
from pcsx.services.ocf.server_unit import ServerUnit
from pcsx.services.redis.config import value_of
from pcsx.system.polling import wait_until
from pcsx.system.process_state import (
    ProcessState,
    read_process,
)
from pcsx.system.programs import run_program

from .client import read_settings

NOBODY: Final = ("127.0.0.1", "0")
"""A primary that does not exist. Its replica rejects writes, and does not feed other replicas."""
_UNITS: Final = r"(?:redis|valkey)[^/\n]*\.service"
YES_NO: Final = {True: "yes", False: "no"}
_GUARD: Final = f"""# Written by pcsx. Whoever starts this server, it is read-only until the cluster
# promotes it. To run it without the cluster, delete the next line.
replicaof {" ".join(NOBODY)}
"""


def _read_main_thread(pid: str) -> ProcessState | None:
    """Return the state of a process's main thread; None once the process is dead."""
    with as_caller():
        process = read_process(pid, only_main_thread=True)
    return process if process is not None and process.is_alive else None


class ServerProcess:
    """The local server. *identity* is its PID and start time, if they are already known."""

    def __init__(self, identity: str) -> None:
        """Switch to the server's account, so that its files cannot mislead root."""
        port = get_parameter("port", "6379")
        self.identity = identity
        self.port = port if port.isdecimal() and int(port) < 65536 else "0"
        self.config = get_parameter("config", "/etc/redis/redis.conf")
        self.program = get_parameter("bin", "/usr/bin/redis-server")
        self.user = get_parameter("user", "redis")

        self._account = None
        with contextlib.suppress(KeyError):
            self._account = pwd.getpwnam(self.user)
        if self._account and os.getuid() == 0:
            os.initgroups(self.user, self._account.pw_gid)
            os.setresgid(*[self._account.pw_gid] * 3)
            os.setresuid(self._account.pw_uid, self._account.pw_uid, 0)

        self.settings = read_settings(self.config)
        self.data = os.path.realpath(os.path.join("/var/lib/redis", value_of(self.settings, "dir")))
        self.snapshot = self._data_file("dbfilename", "dump.rdb")
        self.aof = self._data_file("appendfilename", "appendonly.aof")
        """The AOF up to Redis 6. Later releases keep parts with this name in *aof_directory*."""
        self.aof_directory = self._data_file("appenddirname", "appendonlydir")
        self.unit = ServerUnit(_UNITS, self.user, f"{self.data}/pcsx-unit-{self.port}")

    def _data_file(self, setting: str, default: str) -> str:
        return f"{self.data}/{value_of(self.settings, setting, default)}"

    @property
    def uses_aof(self) -> bool:
        """Whether its file has `appendonly yes`."""
        return value_of(self.settings, "appendonly").lower() == "yes"

    @property
    def is_guarded(self) -> bool:
        """Whether its files still have what `guard_other_starts` has added."""
        is_included = f"{self.config}.pcsx" in self.settings.get("include", ())
        return is_included and "replicaof" in self.settings

    def check_installed(self) -> None:
        """Raise `ActionFailed` if the server cannot be started on this node."""
        for text, is_met in (
            (f"{self.program} is not installed", os.access(self.program, os.X_OK)),
            ("port must be a number from 1 to 65535; a tls-port is not enough", int(self.port)),
            (f"the account {self.user} does not exist", self._account),
            (f"{self.user} cannot read {self.config}", os.access(self.config, os.R_OK)),
            (f"{self.user} cannot write to {self.data}", os.access(self.data, os.W_OK)),
        ):
            if not is_met:
                raise ActionFailed(text, NOT_INSTALLED)

    def _stat(self) -> ProcessState | None:
        pid, _, start_time = self.identity.partition(" ")
        process = _read_main_thread(pid)
        return process if process is not None and process.start_time == start_time else None

    def _remember(self, pid: str) -> None:
        process = _read_main_thread(pid)
        self.identity = f"{pid} {process.start_time}" if process else pid

    @property
    def pid(self) -> int:
        return int(self.identity.split()[0])

    def owner(self) -> str:
        """Return the account of the running server."""
        with as_caller():
            uid = int(re.findall(r"^Uid:\s+(\d+)", read(f"/proc/{self.pid}/status"), re.M)[0])
        with contextlib.suppress(KeyError):
            return pwd.getpwuid(uid).pw_name
        return str(uid)

    def cpu_ticks(self) -> int:
        """Return the CPU time that the main thread has used."""
        process = self._stat()
        return process.cpu_ticks if process else 0

    def is_running(self) -> bool:
        """Return whether a server is running. A PID file is no proof, since systemd deletes it."""
        if self._stat():
            return True
        names = ("redis", "valkey", os.path.basename(self.program)[:15])
        for pid in filter(str.isdecimal, os.listdir("/proc")):
            with contextlib.suppress(OSError):
                # Another instance on this machine has another port or another directory.
                if read(f"/proc/{pid}/comm").startswith(names) and self._serves_data(pid):
                    self._remember(pid)
                    return True
        return False

    def _serves_data(self, pid: str) -> bool:
        """Return whether the process works in the data directory, and listens on the port."""
        # In /proc/net/tcp, the state 0A is LISTEN. The group captures the socket's inode.
        listener = rf"^ *\d+: \w+:{int(self.port):04X} \S+ 0A(?: +\S+){{5}} +(\d+)"
        with as_caller():
            if os.readlink(f"/proc/{pid}/cwd").removesuffix(" (deleted)") != self.data:
                return False
            inodes = re.findall(listener, read("/proc/net/tcp") + read("/proc/net/tcp6"), re.M)
            files = {os.path.realpath(path) for path in glob.glob(f"/proc/{pid}/fd/*")}
        return any(f"/proc/{pid}/fd/socket:[{inode}]" in files for inode in inodes)

    def guard_other_starts(self) -> bool:
        """Make a start by systemd or by hand yield a replica; return whether it does.

        A primary that restarts with less data would otherwise overwrite its replicas within a
        second. The line is in an included file, since `CONFIG REWRITE` removes it from redis.conf.
        """
        path = f"{self.config}.pcsx"
        try:
            if read(path) != _GUARD:
                with open(path, "w") as file:
                    file.write(_GUARD)
            if path not in self.settings.get("include", ()):
                with open(self.config, "a") as file:
                    file.write(f'\ninclude "{path}"\n')
                self.settings = read_settings(self.config)
        except OSError:
            return "replicaof" in self.settings
        return True

    def enable_aof(self) -> bool:
        """Add `appendonly yes` to the file, and return whether that worked.

        It is not in the guard's file, since a released server would then load an old snapshot.
        """
        with contextlib.suppress(OSError), open(self.config, "a") as file:
            file.write("\nappendonly yes\n")
            file.flush()
            os.fsync(file.fileno())

        self.settings = read_settings(self.config)
        return self.uses_aof

    def can_guard(self) -> bool:
        """Return whether `guard_other_starts` could write its files. This changes nothing."""
        path = f"{self.config}.pcsx"
        target = path if os.path.exists(path) else os.path.dirname(path)
        is_included = path in self.settings.get("include", ())
        return os.access(target, os.W_OK) and (is_included or os.access(self.config, os.W_OK))

    def find_included_role(self) -> str:
        """Return an included file, other than the guard, that makes the server a replica."""
        line = r"(?mi)^[ \t]*(replicaof|slaveof)[ \t]++(?!no[ \t]+one)"
        for pattern in self.settings.get("include", ()):
            for path in sorted(glob.glob(os.path.join(glob.escape(self.data), pattern))):
                if path != f"{self.config}.pcsx" and re.search(line, read_exactly(path)):
                    return path
        return ""

    def remove_guard(self, role_line: str | None = None) -> None:
        """Undo `guard_other_starts`. With *role_line*, put that in place of any `replicaof`."""
        guard = f"{self.config}.pcsx"
        current = read_exactly(self.config)
        text = re.sub(rf'(?m)(^\n)?^include "?{re.escape(guard)}"?$\n?', "", current)
        if role_line is not None:
            text = re.sub(r"(?mi)^[ \t]*(replicaof|slaveof|tls-replication)[ \t].*\n?", "", text)
            text = text.rstrip("\n") + f"\n{role_line}"
        if text != current:
            with open(self.config, "r+b") as file:  # in place, because it may belong to root
                file.write(os.fsencode(text))
                file.truncate()
                os.fsync(file.fileno())
        # Redis does not start if a file that another one includes is missing.
        if guard in read_settings(self.config).get("include", ()):
            open(guard, "w").close()
        else:
            remove(guard)

    def start(self, is_ready: Callable[[], bool], seconds: float, *, is_aof: bool) -> None:
        """Start the server as a replica of nobody, and wait until it *is_ready* or has exited."""
        self.guard_other_starts()

        for name in ("pidfile", "unixsocket"):  # the unit would have created their directory
            directory = os.path.dirname(value_of(self.settings, name))
            if self._account and re.fullmatch(r"(/var)?/run/\w[^/]*", directory):
                with as_caller(), contextlib.suppress(OSError):
                    os.mkdir(directory, 0o755)
                    os.chown(directory, self._account.pw_uid, self._account.pw_gid)
                    # Without its label, SELinux would deny the server a socket there.
                    run_program(("restorecon", directory))

        options = ("--daemonize", "no", "--dir", self.data, "--port", self.port)
        state = ("--appendonly", YES_NO[is_aof], "--replicaof", *NOBODY)
        child = subprocess.Popen(
            (self.program, self.config, *options, *state),
            env={"PATH": os.defpath},
            cwd=self.data,
            umask=0o007,
            start_new_session=True,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
        )

        self._remember(str(child.pid))
        wait_until(lambda: child.poll() is not None or is_ready(), seconds)

        if child.poll() is not None:
            # The server quotes an invalid line, which may contain the password.
            if line := re.search(rb"at line (\d+)", child.communicate()[1]):
                raise ActionFailed(f"line {int(line[1])} of {self.config} or an include is invalid")
            log = value_of(self.settings, "logfile") or "its log"
            raise ActionFailed(f"Redis has exited with status {child.returncode}; see {log}")

    def stop(self, seconds: float) -> None:
        """Let the server feed its replicas and save its data, and kill it after *seconds*."""
        deadline_s = time.monotonic() + seconds
        if self._stat():
            self.unit.prepare_stop(self.pid)

        while self._stat() and time.monotonic() < deadline_s + 10:
            is_late = time.monotonic() >= deadline_s
            pid = self.pid
            with as_caller(), contextlib.suppress(ProcessLookupError):
                # This is repeated, because it refuses to exit while it writes its first AOF.
                os.kill(pid, signal.SIGKILL if is_late else signal.SIGTERM)
                if is_late:  # a child that is saving would replace the files of the next server
                    os.killpg(pid, signal.SIGKILL)
            wait_until(lambda: not self._stat(), 1)
        if self._stat():
            raise ActionFailed("Redis is still running after SIGKILL")

    def kill(self) -> None:
        """Kill the running server, and a child that is saving."""
        self.unit.prevent_restart(self.pid)
        with as_caller():
            kill_processes(lambda: [self.pid] if self._stat() else [])
