"""Make the server an ordinary one again: after a failed adoption, or when it leaves the cluster."""

import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from pcsx.services.ocf.call import ActionFailed, get_parameter
from pcsx.services.ocf.files import read, read_exactly, remove
from pcsx.services.ocf.handover import (
    VERIFY_S,
    HandoverMarker,
    ReleasedServer,
)
from pcsx.services.ocf.server_unit import service_of
from pcsx.system.files import sync
from pcsx.system.polling import wait_until

from .access import ACCESS_QUERY, judge_access
from .archive import ARCHIVE_SLOT, has_inherited_wal
from .config_files import replace_durably
from .configuration import ALTER_SYSTEM, CLUSTER
from .evidence import STATE_FILE, DataEvidence
from .parameters import ROLE
from .role import UNLOGGED_SESSION
from .rules import slot_of
from .server import FALLBACK, NO_SOURCE, OPEN_S, LocalServer, literal
from .settings import TIMELINE_FILTER, format_file, parse_file
from .switchover import prepare_shutdown, shut_down_for_switchover

_FORMER: Final = "before-adoption.json"
_VERIFIER: Final = f"SELECT rolpassword FROM pg_authid WHERE rolname = '{ROLE}'"
_LACKS_STANDBYS: Final = r"""
SELECT current_setting('synchronous_standby_names') <> ''
    AND current_setting('synchronous_commit') NOT IN ('local', 'off') AND count(*) < coalesce(
        substring(current_setting('synchronous_standby_names') FROM '(\d+)\s*\(')::int, 1)
FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum') AND state = 'streaming'"""
_IS_FOLLOWING: Final = """
SELECT 1 FROM pg_stat_wal_receiver WHERE status = 'streaming' AND NOT pg_is_wal_replay_paused()"""


class _FormerServer(NamedTuple):
    """The server before its adoption. Without *argv*, it was stopped."""

    files: Mapping[str, str]
    slots: Sequence[str]
    argv: Sequence[str] = ()
    environment: Sequence[str] = ()
    log: str = ""
    unit: str = ""
    verifier: str = ""
    """The replication role's password, if the standbys of an earlier cluster still use it."""


class ServerRelease:
    """The ways by which this node's server gets out of the cluster's control."""

    def __init__(self, server: LocalServer, marker: HandoverMarker) -> None:
        self._server = server
        self._marker = marker
        self._parameters = server.parameters
        self._auto_file = f"{server.data}/{ALTER_SYSTEM}"
        self._step_s = server.parameters.timeout_s / 5

    def _is_ordinary(self) -> bool:
        return self._server.is_open() and not self._server.has_own_options()

    def _file_values(self) -> dict[str, str]:
        lines = self._server.configuration.current_lines()
        return parse_file("\n".join(line.text for line in lines))

    def _list_slots(self) -> list[str]:
        return os.listdir(f"{self._server.data}/pg_replslot")

    # --- a failed adoption ------------------------------------------------------------------------

    def begin_adoption(self) -> None:
        """Note all that `undo_adoption` needs."""
        server = self._server
        paths = (self._auto_file, server.configuration.hba_path(self._file_values()))
        former = _FormerServer({path: read_exactly(path) for path in paths}, self._list_slots())
        if pid := server.postmaster():
            log = os.path.realpath(f"/proc/{pid}/fd/2")
            arguments = read_exactly(f"/proc/{pid}/cmdline").rstrip("\0").split("\0")[1:]
            former = former._replace(
                argv=[self._parameters.program("postgres"), *arguments],
                environment=read_exactly(f"/proc/{pid}/environ").split("\0"),
                log=log if os.path.isfile(log) and os.access(log, os.W_OK) else "",
                unit=server.unit.of_process(pid),
                verifier="".join(row[0] for row in server.sql(_VERIFIER)),
            )
        os.makedirs(server.state_dir, mode=0o700, exist_ok=True)
        server.mark(_FORMER, json.dumps(former))
        self._marker.set("adopting")

    def end_adoption(self) -> None:
        self._marker.clear()
        self._server.unmark(_FORMER)

    def undo_adoption(self) -> None:
        """Let the server run as before its adoption, with all commits since."""
        try:
            if not self._is_ordinary():
                self._restore(
                    _FormerServer(*json.loads(read(f"{self._server.state_dir}/{_FORMER}")))
                )
            self._marker.set("released")
            self._server.unmark(_FORMER)
        except (ActionFailed, OSError, ValueError) as error:
            # A failed stop would get the node fenced. The command inspects the server afterwards.
            print(f"cannot undo the adoption: {error}", file=sys.stderr)
        self._marker.forget_records()

    def _restore(self, former: _FormerServer) -> None:
        server = self._server
        if server.is_replica() and server.is_open():
            with contextlib.suppress(ActionFailed):  # only a promotion brings unlogged tables back
                server.sql(f"SELECT pg_promote(true, {self._step_s / 2 + 1:.0f})")
        if server.has_own_options() and server.is_open() and not server.is_replica():
            self._drop_additions(former)
        self._shut_down()
        for path, text in former.files.items():
            replace_durably(path, text)
        remove(f"{server.data}/standby.signal")
        self._forget_state()

        if server.unit.can_start(former.unit) and self._start_unit(former.unit):
            return
        if former.argv:
            environment = dict(pair.split("=", 1) for pair in former.environment if "=" in pair)
            self._start(former.argv, environment, former.log)

    def _drop_additions(self, former: _FormerServer) -> None:
        slots = (name for name in self._list_slots() if name.startswith("pcsx_"))
        self._drop_slots([name for name in slots if name not in former.slots])
        statement = f"DROP OWNED BY {ROLE}; DROP ROLE {ROLE}"
        if former.verifier:
            statement = f"ALTER ROLE {ROLE} PASSWORD {literal(former.verifier)}"
        with contextlib.suppress(ActionFailed):  # the role does no harm
            self._server.sql(
                ";".join(
                    (
                        *UNLOGGED_SESSION,
                        "SET synchronous_commit = local",
                        "SET lock_timeout = 1000",
                        statement,
                    )
                )
            )

    # --- leaving the cluster ----------------------------------------------------------------------

    def check(self) -> None:
        """Raise `ActionFailed` unless the server would start without the agent's fallbacks."""
        server = self._server
        configuration = self._server.configuration
        if self._marker.read_phase() == "released":
            return
        if not server.is_open():
            raise ActionFailed("the server does not accept connections")
        source = parse_file(read(server.settings)).get("primary_conninfo")
        if server.is_replica() and source == NO_SOURCE:
            raise ActionFailed("the standby is not following the primary")
        server.refresh_configuration()
        errors = (
            *configuration.errors,
            read(f"{server.state_dir}/{FALLBACK}"),
            configuration.startup_error(configuration.accepted_lines()),
        )
        if error := next(filter(None, errors), ""):
            raise ActionFailed(f"the server would not start with its own files ({error})")

        # Only the agent archives these files. After a switchover, that takes a few seconds.
        if not wait_until(lambda: not has_inherited_wal(server), min(VERIFY_S, self._step_s)):
            raise ActionFailed(
                "WAL from before the last promotion has not been archived yet, and a release "
                "would leave a gap in the archive. For details, run pcsx status"
            )

    def find_unit(self) -> str:
        """Return the unit that runs the server, or else the one that a release would start."""
        server = self._server
        if self._is_ordinary():
            return server.unit.of_process(server.postmaster())

        # Patroni must find it outside of any unit, whose stop command would hit its next restart.
        if os.path.exists(f"{server.data}/patroni.dynamic.json"):
            return server.unit.choose({})

        packaged = {}
        debian = re.fullmatch(
            r"/etc/postgresql/(\d+)/([^/]+)/postgresql\.conf", self._parameters.config
        )
        directory = self._file_values().get("data_directory", "")
        if debian and directory and os.path.realpath(directory) == server.data:
            instance = f"{debian[1]}-{debian[2]}"
            packaged[f"postgresql@{instance}.service"] = instance
        if self._parameters.config == f"{server.data}/postgresql.conf":
            for unit in (f"postgresql-{self._parameters.version}.service", "postgresql.service"):
                packaged[unit] = f"PGDATA={server.data}"
        return server.unit.choose(packaged)

    def release(self) -> ReleasedServer:
        """Restart the server in its role, with the cluster's settings in its own files."""
        server = self._server
        self._marker.set("released")
        unit = self.find_unit()
        if self._is_ordinary():
            return ReleasedServer(unit=unit, fault="")

        if server.is_open():
            self._drop_slots(self._find_abandoned_slots())
        self._shut_down()
        unit = unit or self.find_unit()  # an interrupted release may have left its unit active

        # Not earlier, or a reload would end synchronous replication behind the cluster's back.
        text = read_exactly(self._auto_file).replace(TIMELINE_FILTER, "").rstrip("\n")
        replace_durably(self._auto_file, f"{text}\n{format_file(self._missing_settings())}")

        if unit and self._start_unit(unit):
            result = ReleasedServer(unit=unit, fault="")
        else:
            self._start([self._parameters.program("postgres")], server.plain_environment)
            fault = f"{unit} did not start it; see journalctl -u {unit}" if unit else ""
            result = ReleasedServer(unit="", fault=fault)
        self._forget_state()
        return result

    def _find_abandoned_slots(self) -> list[str]:
        """Return the slots that nothing would advance. They retain WAL, and hold back vacuum."""
        if self._server.is_replica():
            return [ARCHIVE_SLOT, *read(f"{self._server.state_dir}/mirrored-slots").split()]
        used = {*map(slot_of, get_parameter("replicas").split())}
        return [
            name for name in self._list_slots() if name.startswith("pcsx_") and name not in used
        ]

    def _missing_settings(self) -> dict[str, str]:
        """Return the values in effect that the server's own files do not have."""
        server = self._server
        files = self._file_values()
        defaults, enforced = server.split_settings(read(server.settings))
        values = defaults | files | parse_file(server.configuration.accepted(CLUSTER)) | enforced

        # The standbys keep requiring TLS.
        generated = parse_file(read_exactly(server.configuration.file))
        values |= {name: value for name, value in generated.items() if name.startswith("ssl")}

        # Without the cluster, the loss of a synchronous standby would block every commit.
        values["synchronous_standby_names"] = ""
        if not server.is_replica() or values.get("primary_conninfo") == NO_SOURCE:
            values |= {"primary_conninfo": "", "primary_slot_name": ""}
        for name in ("data_directory", "hba_file", "ident_file", "lc_messages"):
            values.pop(name, "")
        return {name: value for name, value in values.items() if value != files.get(name, "")}

    # --- steps of both ----------------------------------------------------------------------------

    def verify(self) -> None:
        """Raise `ActionFailed` unless the server does the work of its role without the cluster."""
        server = self._server
        if not server.is_open():
            raise ActionFailed("the server does not accept connections")
        if server.has_own_options():
            raise ActionFailed("the server still has the cluster's configuration")
        if get_parameter("primary") != self._parameters.node:
            if not (server.is_replica() and server.sql(_IS_FOLLOWING)):
                raise ActionFailed("the standby is not replicating")
        elif server.is_replica():
            raise ActionFailed("the server is a read-only standby")
        elif server.sql(_LACKS_STANDBYS) == [["t"]]:
            raise ActionFailed(
                "commits are waiting for a synchronous standby. Repair the standby, or clear "
                "synchronous_standby_names"
            )
        elif (lockout := judge_access(server.sql(ACCESS_QUERY)[0], self._file_values())).is_total:
            raise ActionFailed(lockout.text)

    def _drop_slots(self, names: Sequence[str]) -> None:
        with contextlib.suppress(ActionFailed):  # this must not keep the server from restarting
            self._server.sql(
                "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots "
                "WHERE slot_type = 'physical' AND NOT active "
                f"AND slot_name = ANY (ARRAY[{','.join(map(literal, names))}]::text[])"
            )

    def _shut_down(self) -> None:
        server = self._server
        if server.is_open() and not server.is_replica():
            with contextlib.suppress(ActionFailed):  # the server is shut down in any case
                prepare_shutdown(server, self._step_s)
            shut_down_for_switchover(server, self._step_s)
        server.stop(max(self._step_s, OPEN_S))

    def _forget_state(self) -> None:
        """Remove what would mislead a later adoption. Logs, saved WAL and the password stay."""
        server = self._server
        DataEvidence(server).forget()
        server.unlogged.discard()
        server.unmark("postgresql.conf", "settings.conf", "previous-values.json", FALLBACK)
        # The server may lose slots, or get promoted, before it is adopted again.
        server.unmark("mirrored-slots", "missing-slots", "archived-to", "archive-predecessor")
        shutil.rmtree(f"{server.state_dir}/accepted", ignore_errors=True)
        remove(f"{server.data}/{STATE_FILE}")
        sync(server.data, server.state_dir)

    def _start_unit(self, unit: str) -> bool:
        """Return whether *unit* runs the server now. Otherwise it is stopped again."""
        server = self._server
        server.unit.start(unit, server.is_open, self._step_s)
        if server.postmaster() and service_of(server.postmaster()) == unit:
            return True

        server.unit.cancel_start(unit)
        return False

    def _start(self, argv: Sequence[str], environment: Mapping[str, str], log: str = "") -> None:
        server = self._server
        log = log or f"{self._server.state_dir}/start.log"
        # These override relative paths in the former command line.
        paths = ("-D", server.data, f"--config-file={self._parameters.config}")
        with open(log, "a") as output:
            child = subprocess.Popen(
                [*argv, *paths],
                env=environment,
                cwd=server.data,
                start_new_session=True,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
            )
        wait_until(lambda: child.poll() is not None or server.is_open(), self._step_s)
        if child.poll() is not None:
            raise ActionFailed(f"PostgreSQL did not start ({server.last_error()}); see {log}")
