"""Control the local PostgreSQL server: run SQL, write its settings, start it and stop it.

The agent keeps its state in marker files (see `mark`) in a directory next to the data directory.
The server is *open* when it accepts connections.
"""

import contextlib
import glob
import os
import re
import signal
import subprocess
from collections.abc import Mapping, Sequence
from typing import Final

from pcsx.services.ocf.call import NOT_INSTALLED, ActionFailed
from pcsx.services.ocf.files import read, remove, write
from pcsx.services.ocf.kill import kill_processes
from pcsx.services.ocf.server_unit import ServerUnit
from pcsx.system.files import write_atomically
from pcsx.system.polling import wait_until
from pcsx.system.process_state import (
    parent_of,
    send_signal,
)
from pcsx.system.programs import run_program

from .configuration import ServerConfiguration
from .parameters import ROLE, Parameters
from .rules import NO_NODES, Nodes, setting_text, slot_of, unused_histories
from .settings import RECOVERY_TARGETS, TIMELINE_MAX, format_file, parse_file, unmet_requirement
from .settings import quoted as quoted
from .startup import PreviousValues, raised_limits
from .unlogged import UnloggedTables

OPEN_S: Final = 10
"""How long to wait for a server to accept connections. A longer recovery continues meanwhile."""
HUNG_S: Final = 10
"""A postmaster that does not react to a signal for this long is killed."""
NO_SOURCE: Final = "host=/no-primary"
"""A dummy source. A replica's attempt to connect to it shows that it has read all local WAL."""
FALLBACK: Final = "fallback"
"""The marker of a server that is running with its previous parameters. It holds the error."""
CREATED: Final = "created"
"""The marker of a database that the agent has just initialized, until its first promotion."""
LAUNCHED: Final = "launched"
"""The marker with the `options_stamp` from before the last launch."""
NOT_STREAMING: Final = "not-streaming"
"""The marker that counts the monitors during which a standby has needed WAL in vain."""
LOCKED: Final = "catalog-locked"
"""The marker of a server on which the agent's sessions would wait for a lock on a catalog."""
LOCKED_REASON: Final = "a catalog of the database postgres is locked"
LOCK_S: Final = 5
_UNITS: Final = r"(?:postgres|pgsql)[^/\n]*\.service"
_LOCK_WAITERS: Final = """
SELECT 1 FROM pg_locks JOIN pg_database ON oid = database
WHERE datname = 'postgres' AND relation < 16384 AND NOT granted"""

SESSION_SETTINGS: Final = (
    # Without this, a user's function or operator in `public` could run as the superuser.
    "search_path=pg_catalog,pg_temp",
    # Limits that are set for the database's clients must not fail the agent's statements.
    "statement_timeout=0",
    "lock_timeout=0",
    "idle_session_timeout=0",
    "default_transaction_read_only=off",
    "default_transaction_isolation=read\\ committed",
    "standard_conforming_strings=on",
    "role=none",
    # After a package upgrade, a running server may be unable to load the new libraries. So the
    # agent's statements use neither JIT nor PL/pgSQL.
    "jit=off",
)
"""Settings of the agent's sessions. They override those of files, databases and roles."""
_SUPERUSER_SETTINGS: Final = (
    *SESSION_SETTINGS,
    "session_preload_libraries=",
    "local_preload_libraries=",
    "log_transaction_sample_rate=0",
    # The agent parses error messages, and a database or role may have its own language.
    "lc_messages=C",
)

_SETTINGS: Final = """\
# Written by pcsx at each start. Your own settings are reached by the include below.
listen_addresses = '*'
hba_file = {hba}
ident_file = {ident}
logging_collector = on
log_directory = {log}
log_filename = '%a.log'
log_truncate_on_rotation = on
log_rotation_size = 0
wal_keep_size = '256MB'
wal_sender_timeout = '10s'
wal_receiver_timeout = '10s'
wal_retrieve_retry_interval = '1s'

include {config}

data_directory = {data}
port = {port}
lc_messages = 'C'  # pcsx reads the errors of its connections
hot_standby = on
wal_log_hints = on
max_slot_wal_keep_size = {log_max}
recovery_target_timeline = 'latest'
primary_conninfo = {source}
primary_slot_name = {slot}
synchronous_standby_names = {replicas}
"""


def literal(text: str) -> str:
    """Return *text* as an SQL string literal."""
    return "E" + quoted(text).replace("\\'", "''")


class LocalServer:
    """The PostgreSQL server on this node."""

    def __init__(self, parameters: Parameters) -> None:
        self.parameters = parameters
        self.data = parameters.data
        self.state_dir = parameters.state_dir
        self.settings = f"{self.state_dir}/postgresql.conf"

        self.plain_environment = {
            "PATH": os.environ.get("PATH", os.defpath),
            "HOME": parameters.account.pw_dir,
            "LC_MESSAGES": "C",
        }

        # Older versions reject the name of this limit.
        newer = ("transaction_timeout=0",) if parameters.version >= 17 else ()
        self._superuser_settings = (*_SUPERUSER_SETTINGS, *newer)
        # The server must not inherit these: dblink and subscriptions would connect with them.
        self.environment = self.plain_environment | {
            "PGAPPNAME": "pcsx",
            "PGPASSFILE": f"{self.state_dir}/password",
            "PGOPTIONS": _options((*SESSION_SETTINGS, *newer)),
        }

        self.configuration = ServerConfiguration(parameters, self.plain_environment)
        self.previous_values = PreviousValues(parameters, self.configuration)
        self.unlogged = UnloggedTables(parameters)
        self.unit = ServerUnit(_UNITS, parameters.account.pw_name, f"{self.state_dir}/unit")
        self._timeline_max = 0

    # --- programs ---------------------------------------------------------------------------------

    def begin(self, name: str, *words: str) -> subprocess.Popen[str]:
        """Start one of PostgreSQL's programs, with pipes."""
        return subprocess.Popen(
            [self.parameters.program(name), *words],
            env=self.environment,
            cwd="/",
            errors="replace",
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )

    def run(self, name: str, *words: str, text: str = "") -> str:
        """Run a program with the input *text*; return its output, or raise `ActionFailed`."""
        return output_of(self.begin(name, *words), text)

    def begin_sql(self, connection: str, commands: Sequence[str] = ()) -> subprocess.Popen[str]:
        """Start psql with *commands*; without them it reads its input."""
        options = ("-XAtqw", "--field-separator=\t", "--set=ON_ERROR_STOP=1")
        return self.begin(
            "psql", *options, *(f"--command={command}" for command in commands), connection
        )

    def address(self) -> str:
        """Return the connection string of the local server, without the agent's settings."""
        lines = read(f"{self.data}/postmaster.pid").split("\n")
        if len(lines) < 5 or not lines[4]:
            raise ActionFailed("the server is not listening on a local socket")
        port = lines[3]
        socket_dir = lines[4]

        # A relative directory would be taken for a host name. `@` begins an abstract socket.
        host = socket_dir if socket_dir.startswith("@") else os.path.join(self.data, socket_dir)
        return f"host={quoted(host)} port={quoted(port)} dbname=postgres"

    def connection(self) -> str:
        """Return the connection string for the agent's own sessions."""
        connection = f"{self.address()} options={quoted(_options(self._superuser_settings))}"
        # Each further attempt would leave a backend waiting, until no connection is free.
        if self.is_marked(LOCKED) and self._is_locked(connection):
            raise ActionFailed(LOCKED_REASON)
        return connection

    def _is_locked(self, connection: str) -> bool:
        """Ask another database whether sessions wait for a catalog, as during a VACUUM FULL."""
        process = self.begin_sql(f"{connection} dbname=template1")
        waiters = ""
        with process, contextlib.suppress(ActionFailed, subprocess.TimeoutExpired):
            try:
                waiters = output_of(process, _LOCK_WAITERS, LOCK_S)
            finally:
                process.kill()

        if waiters:
            self.mark(LOCKED)
        else:
            self.unmark(LOCKED)
        return bool(waiters)

    def _run_sql(self, connection: str, text: str) -> list[list[str]]:
        # A monitor that timed out on a lock would restart a server that is serving its clients.
        # `lock_timeout` does not apply while a session starts.
        process = self.begin_sql(connection)
        while True:
            with contextlib.suppress(subprocess.TimeoutExpired):
                return rows_of(output_of(process, text, LOCK_S))
            text = ""  # it has been sent
            if self._is_locked(connection):
                process.kill()
                raise ActionFailed(LOCKED_REASON)

    def sql(self, text: str) -> list[list[str]]:
        """Run SQL as the superuser; return the rows."""
        try:
            return self._run_sql(self.connection(), text)
        except ActionFailed as error:
            if not re.search("too many clients|connection slots are reserved", str(error)):
                raise
        # Walsenders have connection slots of their own, which clients cannot use up.
        return self._run_sql(f"{self.connection()} replication=database", text)

    def run_single_user(self, statements: Sequence[str]) -> None:
        """Run *statements* as the superuser while the server is stopped."""
        options = ["--" + setting.replace("\\", "") for setting in self._superuser_settings]
        self.run(
            "postgres",
            "--single",
            "-D",
            self.data,
            f"--config-file={self.settings}",
            "--exit-on-error=on",
            *options,
            "postgres",
            text="\n".join([*statements, ""]),
        )

    # --- the directory ----------------------------------------------------------------------------

    def has_data(self) -> bool:
        """Return whether the directory has a database that can be started."""
        is_unusable = self.is_marked("rewinding") or self.is_marked("damaged")
        return bool(read(f"{self.data}/PG_VERSION")) and not is_unusable

    def is_blank(self) -> bool:
        """Return whether the directory is empty, or does not exist."""
        return not os.path.exists(self.data) or not os.listdir(self.data)

    def free_wal_bytes(self) -> int:
        """Return the free bytes on the file system that holds the WAL."""
        disk = os.statvfs(f"{self.data}/pg_wal")
        return disk.f_bavail * disk.f_frsize

    def is_replica(self) -> bool:
        """Return whether the server is running, or would start, as a replica."""
        return os.path.exists(f"{self.data}/standby.signal")

    def control(self) -> dict[str, str]:
        """Return the output of pg_controldata, by label."""
        return dict(re.findall(r"^([^:\n]+): +(.*)$", self.run("pg_controldata", self.data), re.M))

    def system(self) -> str:
        """Return the system identifier of the directory."""
        match = re.search(r"system identifier: +(\d+)", self.run("pg_controldata", self.data))
        if match is None:
            raise ActionFailed(f"pg_controldata cannot read {self.data}", NOT_INSTALLED)
        return match[1]

    def flush_new_data(self, directory: str) -> None:
        """Flush a data directory created with `--no-sync`, including its WAL and tablespaces."""
        parts = [
            directory,
            f"{directory}/pg_wal",
            *glob.glob(f"{glob.escape(directory)}/pg_tblspc/*"),
        ]
        # One syncfs takes a fraction of the time of a thousand fsyncs.
        argv = ["sync", "--file-system", *parts]
        if not _has_reliable_syncfs() or run_program(argv, cwd="/").returncode:
            self.run("initdb", "--sync-only", directory)

    def is_marked(self, name: str) -> bool:
        """Return whether the marker file *name* exists."""
        return os.path.exists(f"{self.state_dir}/{name}")

    def mark(self, name: str, text: str = "") -> None:
        """Write the marker file *name* durably."""
        write_atomically(f"{self.state_dir}/{name}", text)

    def unmark(self, *names: str) -> None:
        """Remove the marker files *names*, if they exist."""
        for name in names:
            remove(f"{self.state_dir}/{name}")

    def skip_timelines(self, timelines: range) -> None:
        """Make a promotion skip *timelines*. It takes the first one without a history file."""
        for timeline in timelines:
            if not os.path.exists(file := f"{self.data}/pg_wal/{timeline:08X}.history"):
                write_atomically(
                    file, "# Written by pcsx: another node may have begun this timeline.\n"
                )

    def _forget_unused_timelines(self) -> None:
        """Remove the history files of timelines without local WAL. A replica fetches them again."""
        for name in unused_histories(os.listdir(f"{self.data}/pg_wal")):
            remove(f"{self.data}/pg_wal/{name}")

    def prepare(self) -> None:
        """Create the agent's state directory, and write the replication password file there."""
        os.makedirs(self.state_dir, mode=0o700, exist_ok=True)
        password = re.sub(r"([\\:])", r"\\\1", self.parameters.password)
        if read(f"{self.state_dir}/password") != (line := f"*:*:*:{ROLE}:{password}\n"):
            write(f"{self.state_dir}/password", line)

    def configure(
        self,
        *,
        source: str = NO_SOURCE,
        has_slot: bool = False,
        replicas: Nodes = NO_NODES,
        quorum: int = 1,
    ) -> None:
        """Write the server's settings, and reload it if they have changed."""
        if has_slot and self.is_marked("restore-unlogged.sh"):
            self.unlogged.discard()  # another node is the primary now
        text = self.format_settings(source, setting_text(replicas, quorum), has_slot=has_slot)
        is_changed = self._apply_configuration()
        if text != read(self.settings):
            write(self.settings, text)
            is_changed = True
        if is_changed:
            self.reload()

    def format_settings(
        self, source: str = NO_SOURCE, standbys: str = "", *, has_slot: bool = False
    ) -> str:
        """Return the server's main configuration file."""
        parameters = self.parameters
        config_dir = os.path.dirname(self.parameters.config)
        if source != NO_SOURCE:
            passfile = quoted(f"{self.state_dir}/password")
            # Slot synchronisation connects to this database; streaming ignores it.
            source += (
                f" dbname=postgres application_name={quoted(parameters.node)} passfile={passfile}"
            )

        values = {
            "hba": f"{config_dir}/pg_hba.conf",
            "ident": f"{config_dir}/pg_ident.conf",
            "log": f"{self.state_dir}/log",
            "config": self.configuration.file,
            "data": self.data,
            "port": parameters.port,
            "log_max": parameters.log_max,
            "source": source,
            "slot": slot_of(parameters.node) if has_slot else "",
            "replicas": standbys,
        }
        text = _SETTINGS.format_map({name: quoted(value) for name, value in values.items()})
        return text + format_file(dict.fromkeys(RECOVERY_TARGETS, ""))

    def split_settings(self, text: str) -> tuple[dict[str, str], dict[str, str]]:
        """Return the agent's defaults and the values that it enforces, from its main file."""
        defaults, _, enforced = text.partition(f"\ninclude {quoted(self.configuration.file)}\n")
        return parse_file(defaults), parse_file(enforced)

    def was_managed(self) -> bool:
        """Return whether a cluster has run this directory, and has not released it."""
        return os.path.exists(self.settings)

    def refresh_configuration(self) -> None:
        """Apply changed files and settings to a running server, and leave its role as it is."""
        # If ALTER SYSTEM has changed this, commits may not have waited for the recorded replicas.
        # The primary's monitor must see that and correct the record before `configure` undoes it.
        is_changed = self._apply_configuration(keep=("synchronous_standby_names",))
        text = current = read(self.settings)
        direct = f"\ninclude {quoted(self.parameters.config)}\n"
        if direct in text and os.path.exists(self.configuration.file):  # started by release 0.3.0
            text = text.replace(direct, f"\ninclude {quoted(self.configuration.file)}\n")
        limit = format_file({"max_slot_wal_keep_size": self.parameters.log_max})
        text = re.sub("(?m)^max_slot_wal_keep_size .*\n", lambda _: limit, text)
        if text != current:
            write(self.settings, text)
            is_changed = True
        if is_changed:
            self.reload()

    def _apply_configuration(self, keep: Sequence[str] = (), *, is_starting: bool = False) -> bool:
        if not self.has_data():
            return False
        try:
            return self.configuration.apply(keep=keep, is_starting=is_starting)
        except OSError as error:
            if not os.path.exists(self.configuration.file):
                raise
            # A full or slow disk must not fail a promotion, which can use the existing files.
            self.configuration.errors.append(str(error))
            return True

    def reload(self) -> None:
        """Make a running server reload its configuration."""
        if pid := self.postmaster():
            os.kill(pid, signal.SIGHUP)

    # --- processes --------------------------------------------------------------------------------

    def postmaster(self) -> int:
        """Return the PID of the postmaster, or 0."""
        pid = read(f"{self.data}/postmaster.pid").partition("\n")[0]
        return int(pid) if pid.isdigit() and _directory_of(pid) == self.data else 0

    def processes(self) -> list[int]:
        """Return the PIDs of all server processes, even if the postmaster has exited.

        That includes a server whose directory was renamed or unmounted under it. If it counted as
        stopped, it would keep running as a primary alongside the next one.
        """
        directories = {pid: _directory_of(pid) for pid in os.listdir("/proc") if pid.isdigit()}
        ours = {pid for pid, directory in directories.items() if directory == self.data}
        others = [pid for pid, directory in directories.items() if directory and pid not in ours]
        arguments = f"\0-D\0{self.data}\0--config-file={self.settings}\0"
        detached = {pid for pid in others if arguments in _read_proc(pid, "cmdline")}
        children = {pid for pid in others if detached and str(parent_of(pid)) in detached}
        return sorted(map(int, ours | detached | children))

    def is_open(self) -> bool:
        """Return whether the server is running and accepts connections."""
        return self._status() == "ready" and bool(self.postmaster())

    def _status(self) -> str:
        """Return the postmaster's status, such as `ready`, from line 8 of its PID file."""
        lines = read(f"{self.data}/postmaster.pid").split("\n")
        return lines[7].strip() if len(lines) > 7 else ""

    def options_stamp(self) -> str:
        """Return a text that changes whenever a postmaster gets far enough to begin recovery."""
        with contextlib.suppress(FileNotFoundError):
            return str(os.stat(self.parameters.options_file).st_mtime_ns)
        return "none"

    def startup_wait(self) -> str:
        """Return the wait event of the process that replays the WAL; empty if it is unknown."""
        with contextlib.suppress(ActionFailed):
            query = "SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'startup'"
            return "".join(row[0] for row in self.sql(query))
        return ""

    def has_own_options(self) -> bool:
        """Return whether the server was last started with the agent's configuration file."""
        return f"--config-file={self.settings}" in read(self.parameters.options_file)

    def mark_as_standby(self) -> None:
        """Make sure that the server's next start is as a standby."""
        write_atomically(f"{self.data}/standby.signal", "")

    def start(
        self,
        seconds: float,
        *,
        as_primary: bool = False,
        timeline_max: int = 0,
        pinned: Mapping[str, str] | None = None,
    ) -> None:
        """Start the server as a replica, and wait up to *seconds* for it to open. Raise if it
        exits.

        *as_primary* is only for the promoted server, right after the agent has stopped it. The
        server learns of timelines after *timeline_max* only from its source, not from the archive.
        """
        self._timeline_max = timeline_max
        if not as_primary:
            self.mark_as_standby()
            remove(self.configuration.slots_file)
            self._forget_unused_timelines()

        self._apply_configuration(is_starting=True)
        self.unmark(FALLBACK, NOT_STREAMING)
        error = unmet_requirement(self.configuration.values())
        previous = self.previous_values.recall()
        pinned = dict(pinned or {})

        # Try the current settings, unless they cannot work and there are previous ones to use.
        if not error or not previous:
            try:
                return self._start_with(pinned, seconds)
            except ActionFailed:
                error = self.last_error()
                if not previous:
                    raise

        # The new settings have failed, so start with the last ones that worked.
        self.mark(FALLBACK, error)
        # TLS can be enabled by a reload, and an unrelated error must not switch it off again.
        without_tls = {
            name: value for name, value in previous.items() if not name.startswith("ssl")
        }
        with contextlib.suppress(ActionFailed):
            return self._start_with(without_tls | pinned, seconds)
        return self._start_with(previous | pinned, seconds)

    def _start_with(self, pinned: Mapping[str, str], seconds: float) -> None:
        """Start with the *pinned* parameters, plus the higher limits that a standby may need."""
        values = self.configuration.values() | dict(pinned)
        options = dict(pinned)
        if self.configuration.fallback_hba:
            options["hba_file"] = self.configuration.fallback_hba
        if not self.is_replica():
            return self._launch(options, seconds)

        if self.parameters.version >= 17 and values.get("wal_level", "").lower() != "logical":
            options["sync_replication_slots"] = "off"  # a standby of 17.0 to 17.5 would exit
        if self.is_marked("copied") and _has_reliable_syncfs():
            options["recovery_init_sync_method"] = "syncfs"  # or it would fsync each file again

        control = self.readable_control()
        # The administrator's own command runs after the promotion (see `hooks.py`).
        options["recovery_end_command"] = self.unlogged.save(control)
        while True:
            limits = raised_limits(values, control)
            try:
                return self._launch(options | limits, seconds)
            except ActionFailed:
                # Recovery records a higher limit that it finds in the WAL, and then aborts.
                control = self.readable_control()
                if not raised_limits(values | limits, control):
                    raise
                values |= limits
                options |= limits

    def readable_control(self) -> dict[str, str]:
        """Return `control`, or nothing if pg_control cannot be read."""
        with contextlib.suppress(ActionFailed):  # the server itself reports a damaged file
            return self.control()
        return {}

    def _launch(self, options: Mapping[str, str], seconds: float) -> None:
        if not self.processes():  # after a reboot, another process may have the old PID
            remove(f"{self.data}/postmaster.pid")
            remove(f"{self.data}/.s.PGSQL.{self.parameters.port}.lock")  # a base backup copies it

        arguments = ["-D", self.data, f"--config-file={self.settings}"]
        arguments += [f"--{name}={value}" for name, value in options.items()]
        environment = self.plain_environment | {TIMELINE_MAX: str(self._timeline_max)}
        write(f"{self.state_dir}/{LAUNCHED}", self.options_stamp())
        with open(f"{self.state_dir}/start.log", "w") as log:
            child = subprocess.Popen(
                [self.parameters.program("postgres"), *arguments],
                env=environment,
                cwd=self.data,
                start_new_session=True,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

        wait_until(lambda: child.poll() is not None or self.postmaster(), self.parameters.timeout_s)
        wait_until(lambda: child.poll() is not None or self.is_open(), seconds)
        if child.poll() is not None:
            raise ActionFailed(f"PostgreSQL did not start: {self.last_error()}")
        if self.is_open():
            self.unmark("copied")

    def begin_shutdown(self) -> None:
        """Request a clean shutdown, and kill the server if its postmaster hangs.

        Waiting for one that does not even begin to shut down only delays the failover.
        """
        if not (postmaster := self.postmaster()):
            return
        send_signal([postmaster], signal.SIGINT)
        if not wait_until(lambda: self._status() == "stopping" or not self.postmaster(), HUNG_S):
            send_signal(self.processes(), signal.SIGKILL)

    def stop(self, seconds: float) -> None:
        """Stop all processes within *seconds*: fast shutdown, then immediate, then SIGKILL."""
        if postmaster := self.postmaster():  # it may have been started outside of the cluster
            self.unit.prepare_stop(postmaster)
        if seconds > 4 * HUNG_S:  # a shorter stop escalates soon enough
            self.begin_shutdown()
            seconds -= HUNG_S

        def is_down() -> bool:
            return not self.postmaster() and not self.processes()

        def signal_server(signal_number: signal.Signals) -> None:
            if postmaster := self.postmaster():
                send_signal([postmaster], signal_number)
            else:  # nothing would end its children
                send_signal(self.processes(), signal.SIGKILL)

        signal_server(signal.SIGINT)
        if wait_until(is_down, seconds * 0.3):
            return

        # An archiver with a backlog stops after its present file. The immediate shutdown would
        # interrupt its command, and leave a partial file in the archive.
        send_signal(self._archivers(), signal.SIGTERM)
        if wait_until(is_down, seconds * 0.3):
            return

        signal_server(signal.SIGQUIT)
        if wait_until(is_down, seconds * 0.15):
            return

        send_signal(self.processes(), signal.SIGKILL)
        if not wait_until(is_down, seconds * 0.15):
            raise ActionFailed("PostgreSQL's processes did not exit; a disk may be hung")

    def kill(self) -> None:
        """Kill all processes of the server, and the commands that they run, such as an archiver."""
        if postmaster := self.postmaster():
            self.unit.prevent_restart(postmaster)
        kill_processes(self.processes)

    def _archivers(self) -> list[int]:
        """Return the archiver's PID. A server that is shutting down cannot be asked for it."""
        return [pid for pid in self.processes() if ": archiver" in _read_proc(str(pid), "cmdline")]

    def _last_lines(self) -> list[str]:
        """Return the end of the server's log since its last start, if that is a plain file."""
        current = re.findall("^stderr (.+)", read(f"{self.data}/current_logfiles"), re.M)
        files = [f"{self.state_dir}/start.log", *(os.path.join(self.data, log) for log in current)]
        newest = max(filter(os.path.exists, files), key=os.path.getmtime, default="")
        with contextlib.suppress(OSError), open(newest, "rb") as file:
            file.seek(max(0, os.path.getsize(newest) - 8192))
            text = file.read().decode(errors="replace")
            return text.rpartition("starting PostgreSQL")[2].splitlines()
        return []

    def last_error(self) -> str:
        """Return the last fatal error since the server's last start, for a message to people."""
        lines = self._last_lines()
        for index in reversed(range(len(lines))):
            if match := re.search(r"(?:FATAL|PANIC): +(.+)", lines[index]):
                if "/no-primary" in match[1] or "database system is" in match[1]:
                    continue
                cause = re.search(r"LOG: +(.+ line \d+.*|could not .+)", lines[index - 1])
                return f"{cause[1]}; {match[1]}" if cause else match[1]
        return "see the server's log"


def _directory_of(pid: str) -> str:
    """Return the working directory of a PostgreSQL process; empty for any other process."""
    try:
        directory = os.readlink(f"/proc/{pid}/cwd").removesuffix(" (deleted)")
    except OSError:
        return ""
    return directory if _read_proc(pid, "comm").strip() in ("postgres", "postmaster") else ""


def _read_proc(pid: str, name: str) -> str:
    with contextlib.suppress(OSError):  # the process may have exited
        return read(f"/proc/{pid}/{name}")
    return ""


def _has_reliable_syncfs() -> bool:
    """Return whether syncfs reports write errors, which it does from Linux 5.8 on."""
    return [*map(int, re.findall(r"\d+", os.uname().release)[:2])] >= [5, 8]


def _options(settings: Sequence[str]) -> str:
    return " ".join(f"-c {setting}" for setting in settings)


def output_of(process: subprocess.Popen[str], text: str = "", seconds: float | None = None) -> str:
    """Send *text* to a program and return its output; raise `ActionFailed` if it fails."""
    out, errors = process.communicate(text, seconds)
    if process.returncode:
        raise ActionFailed(reason_in(errors))
    return out


def reason_in(errors: str) -> str:
    """Return the line of a program's error output that states the cause."""
    lines = [line.strip() for line in errors.splitlines() if line.strip()]
    if not lines:
        return "the reason is unknown"
    return next((line for line in lines if re.search("error|ERROR|FATAL", line)), lines[-1])


def rows_of(output: str) -> list[list[str]]:
    """Return psql's output as rows."""
    return [line.split("\t") for line in output.splitlines()]
