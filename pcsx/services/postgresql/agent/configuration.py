"""The server's configuration, from three sources, with a fallback for each.

In order of increasing precedence, the sources are the administrator's files, `ALTER SYSTEM`, and
the cluster's `settings`. The agent keeps the last version of each that PostgreSQL accepted, and
uses it while the current one has an error. Otherwise a typo would keep every server from starting,
and would keep a running one from reloading its `primary_conninfo` and `synchronous_standby_names`.

The *given* settings and rules are the resource's parameters `settings` and `hba`, as this call of
the agent received them. They may be newer than the accepted ones.
"""

import os
from collections.abc import Collection, Mapping
from typing import Final

from pcsx.services.ocf.call import get_parameter
from pcsx.services.ocf.files import read_exactly
from pcsx.services.ocf.tls import provide_certificate, wants_tls

from . import hba
from .config_files import ConfigLine, expand_includes, replace_durably
from .parameters import Parameters
from .preflight import Preflight
from .server_report import checksum
from .settings import (
    RESERVED,
    TIMELINE_FILTER,
    comment_out,
    decode_settings,
    format_file,
    is_on,
    parse_file,
    parse_line,
    quoted,
    setting_error,
    unmet_requirement,
    with_timeline_filter,
)

FILES = "postgresql.conf"
ALTER_SYSTEM = "postgresql.auto.conf"
CLUSTER = "cluster.conf"
HBA: Final = "pg_hba.conf"
_PROCESSED_CHECKSUM: Final = "given"
"""The file with the checksum of the cluster's settings and rules that were last processed."""

_HEADER: Final = "# Written by pcsx. Use `pcsx postgresql set`, or edit your own postgresql.conf.\n"
_SLOT_SYNC: Final = {"sync_replication_slots": "on", "hot_standby_feedback": "on"}
"""The defaults with `wal_level = logical`, from PostgreSQL 17 on."""

type Sources = dict[str, list[ConfigLine]]


class ServerConfiguration:
    """The configuration of this node's server. All methods need a data directory."""

    def __init__(self, parameters: Parameters, environment: Mapping[str, str]) -> None:
        self._parameters = parameters
        self.preflight = Preflight(parameters, environment)
        self._accepted_dir = f"{parameters.state_dir}/accepted"
        self._auto_file = f"{parameters.data}/{ALTER_SYSTEM}"
        self.file = f"{parameters.state_dir}/settings.conf"
        """The generated file that the server's main configuration file includes."""
        self.slots_file = f"{parameters.state_dir}/slots.conf"
        """The parameters that `slots.py` maintains on a primary."""
        self._certificate_file = f"{parameters.state_dir}/server.pem"
        self.errors: list[str] = []
        """What the last `apply` rejected."""
        self.fallback_hba = ""
        """The pg_hba.conf to start with, if the last `apply` rejected the administrator's."""

    @property
    def given_checksum(self) -> str:
        """The checksum of the cluster's settings and rules in this call."""
        return checksum(get_parameter("settings"), get_parameter("hba"))

    def accepted(self, source: str) -> str:
        """Return the last version of *source* that PostgreSQL accepted."""
        return read_exactly(f"{self._accepted_dir}/{source}")

    def has_accepted(self, source: str) -> bool:
        """Return whether *source* has a version to fall back on."""
        return os.path.exists(f"{self._accepted_dir}/{source}")

    def accepted_lines(self) -> list[ConfigLine]:
        """Return the configuration in effect, without the agent's own parameters."""
        return _join_sources(self._accepted_sources())

    def values(self) -> dict[str, str]:
        """Return the parameters in effect, without the agent's own."""
        return _parse(self.accepted_lines())

    def given_changes(self) -> dict[str, str]:
        """Return the parameters that the settings of this call would change."""
        if self._is_given_processed() or not self.has_accepted(FILES):
            return {}
        after = _parse(_join_sources(self._accepted_sources() | {CLUSTER: _cluster_lines()}))
        return dict(sorted(after.items() - self.values().items()))

    def _is_given_processed(self) -> bool:
        """Return whether the last `apply` had the same settings and rules as this call."""
        processed = read_exactly(f"{self._accepted_dir}/{_PROCESSED_CHECKSUM}")
        return processed == self.given_checksum

    def current_lines(self) -> list[ConfigLine]:
        """Return the administrator's files and `ALTER SYSTEM` as they are now."""
        return _join_sources(self._current_sources())

    def planned_lines(self) -> list[ConfigLine]:
        """Return `current_lines` with the settings of this call, unless those are invalid."""
        try:
            return self.current_lines() + _cluster_lines()
        except ValueError:
            return self.current_lines()

    def hba_path(self, values: Mapping[str, str]) -> str:
        """Return the path of the administrator's pg_hba.conf under the parameters *values*."""
        default = f"{os.path.dirname(self._parameters.config)}/{HBA}"
        return os.path.join(self._parameters.data, values.get("hba_file") or default)

    # --- applying ---------------------------------------------------------------------------------

    def apply(self, *, keep: Collection[str] = (), is_starting: bool = False) -> bool:
        """Bring the server's files up to date; return whether it must reload them.

        `ALTER SYSTEM` overrides every file, so the agent's and the cluster's parameters are
        disabled in postgresql.auto.conf, except those in *keep*.
        """
        os.makedirs(self._accepted_dir, mode=0o700, exist_ok=True)
        self.errors = []

        current = self._current_sources()
        try:
            current[CLUSTER] = _cluster_lines()
        except ValueError as error:
            self.errors.append(str(error))

        rejected = self._accept(current)
        # Without a fallback, PostgreSQL must see the broken file and report the error.
        falls_back = {source for source in rejected if self.has_accepted(source)}

        # A release leaves the name in postgresql.auto.conf, which a base backup copies.
        if self._tls_settings() or self.values().get("ssl_cert_file") == self._certificate_file:
            provide_certificate(self._certificate_file)

        syncs_slots = self._syncs_slots(is_starting=is_starting)
        changes = (
            self._write_auto_file(keep, is_rejected=ALTER_SYSTEM in falls_back),
            replace_durably(
                self.file, self._generate_file(syncs_slots, is_rejected=FILES in falls_back)
            ),
            self._apply_hba(),
        )

        replace_durably(f"{self._accepted_dir}/{_PROCESSED_CHECKSUM}", self.given_checksum)
        return any(changes)

    def disable_in_auto_file(self, names: Collection[str]) -> None:
        """Comment out the `ALTER SYSTEM` settings of the parameters *names*."""
        if text := read_exactly(self._auto_file):
            replace_durably(self._auto_file, comment_out(text, names))

    def _current_sources(self) -> Sources:
        auto_lines = read_exactly(self._auto_file).split("\n")
        return {
            FILES: list(expand_includes(self._parameters.config)),
            ALTER_SYSTEM: [
                ConfigLine(line, self._auto_file, number)
                for number, line in enumerate(auto_lines, 1)
                if comment_out(line, RESERVED).lstrip()[:1] not in ("", "#")
            ],
        }

    def _accepted_sources(self) -> Sources:
        return {
            source: [ConfigLine(line, source) for line in self.accepted(source).split("\n") if line]
            for source in (FILES, ALTER_SYSTEM, CLUSTER)
        }

    def _accept(self, current: Sources) -> list[str]:
        """Store each changed source that PostgreSQL accepts; return the others."""
        changed = [
            source
            for source, lines in current.items()
            if _to_text(lines) != self.accepted(source) or not self.has_accepted(source)
        ]
        rejected = []
        for source in changed:
            # Check each source separately, so that an error in one does not hide or block another.
            lines = current[source]
            error = self.preflight.check_syntax(lines) if lines else ""
            if error:
                self.errors.append(error)
                rejected.append(source)
            else:
                replace_durably(f"{self._accepted_dir}/{source}", _to_text(lines))
        return rejected

    def _write_auto_file(self, keep: Collection[str], *, is_rejected: bool) -> bool:
        """Bring postgresql.auto.conf up to date; return whether it changed."""
        current = read_exactly(self._auto_file)
        rejected_copy = f"{self._parameters.state_dir}/{ALTER_SYSTEM}.rejected"

        # PostgreSQL always reads this file, so the only way to avoid it is to replace it.
        if is_rejected:
            replace_durably(rejected_copy, current)
            text = self.accepted(ALTER_SYSTEM)
        else:
            text = current

        # Every later call reports the replacement too, until the administrator removes the copy.
        if os.path.exists(rejected_copy):
            self.errors.append(f"{ALTER_SYSTEM} was replaced; review and remove {rejected_copy}")

        managed_names = {*RESERVED, *parse_file(self.accepted(CLUSTER))}
        if self._tls_settings():
            managed_names.add("ssl")
        text = comment_out(text, managed_names - set(keep))
        text = with_timeline_filter(text)
        if text == current:
            return False

        replace_durably(self._auto_file, text)
        self._accept({ALTER_SYSTEM: self._current_sources()[ALTER_SYSTEM]})
        return True

    def _tls_settings(self) -> dict[str, str]:
        """Return what turns TLS on, if replication needs it and the administrator has not."""
        if not wants_tls() or is_on(self.values().get("ssl", "")):
            return {}

        # Files that were named while TLS was off may not exist.
        unused = dict.fromkeys(("ssl_ca_file", "ssl_crl_file", "ssl_crl_dir"), "")
        own = dict.fromkeys(("ssl_cert_file", "ssl_key_file"), self._certificate_file)
        return {"ssl": "on", **own, **unused}

    def _syncs_slots(self, *, is_starting: bool) -> bool:
        # What counts is the running `wal_level`. A standby of 17.0 to 17.5 exits if a reload turns
        # slot synchronization on before the restart.
        if not is_starting and (current := read_exactly(self.file)):
            return current.startswith(_HEADER + format_file(_SLOT_SYNC))
        is_logical = self.values().get("wal_level", "").lower() == "logical"
        return self._parameters.version >= 17 and is_logical

    def _generate_file(self, syncs_slots: bool, *, is_rejected: bool) -> str:
        files = f"{self._accepted_dir}/{FILES}" if is_rejected else self._parameters.config
        version = self._parameters.version
        lines = self.accepted_lines()
        restore = [
            line for line in lines if (parse_line(line.text) or [""])[0] == "restore_command"
        ]
        return "".join(
            (
                _HEADER,
                format_file(_SLOT_SYNC if syncs_slots else {}),
                read_exactly(self.slots_file),
                f"include {quoted(files)}\n",
                self.accepted(CLUSTER),
                format_file(self._tls_settings()),
                with_timeline_filter(_to_text(restore[-1:])),
                # A file that appears there would promote a replica behind the cluster's back.
                format_file({"promote_trigger_file": ""} if version < 16 else {}),
            )
        )

    def _apply_hba(self) -> bool:
        """Add the cluster's rules to pg_hba.conf; return whether the server must reload."""
        path = self.hba_path(self.values())
        fallback = f"{self._accepted_dir}/{HBA}"
        current = read_exactly(path)
        wanted, error = self._checked_hba(path, current)

        # Write only if the file is still as it was checked: an editor may have saved it meanwhile.
        must_reload = False
        if not error and read_exactly(path) == current:
            try:
                must_reload = replace_durably(path, wanted)
            except PermissionError:
                error = f"{self._parameters.account.pw_name} cannot add rules to {path}"
            else:
                is_running_on_fallback = fallback in read_exactly(self._parameters.options_file)
                has_fallback_changed = replace_durably(fallback, wanted)
                if has_fallback_changed and is_running_on_fallback:
                    must_reload = True

        if error:
            self.errors.append(error)

        # The error may be in the cluster's rules. Fall back only if the file itself is broken.
        needs_fallback = error and self.has_accepted(HBA) and self._hba_error(path, current)
        self.fallback_hba = fallback if needs_fallback else ""
        return must_reload

    def _checked_hba(self, path: str, current: str) -> tuple[str, str]:
        """Return *current* with the cluster's block, and any error in the result."""
        rules = hba.decode_rules(get_parameter("hba"))
        account = self._parameters.account.pw_name
        wanted = hba.with_block(current, rules, account, needs_scram=wants_tls())
        errors = [*filter(None, map(hba.rule_error, rules))]
        if not current.strip():  # with only the block, every client would be locked out
            errors.append(f"{path} is missing, empty or unreadable")
        return wanted, errors[0] if errors else self._hba_error(path, wanted)

    def _hba_error(self, path: str, text: str) -> str:
        if not text.strip():
            return f"{path} is empty"
        return "" if text == self.accepted(HBA) else self.preflight.check_hba(path, text)

    # --- checking ---------------------------------------------------------------------------------

    def check_given(self) -> str:
        """Return why the server could not use the settings and rules of this call, or "".

        Settings that the cluster has already stored pass, because the server starts despite them.
        """
        if self._is_given_processed() or not (get_parameter("settings") or get_parameter("hba")):
            return ""

        try:
            cluster = _cluster_lines()
        except ValueError as error:
            return str(error)

        sources = self._accepted_sources() if self.has_accepted(FILES) else self._current_sources()
        before = _join_sources(sources)
        after = _join_sources(sources | {CLUSTER: cluster})
        # An error that exists without this change is reported by status, and must not block it.
        if (reason := self.startup_error(after)) and reason != self.startup_error(before):
            return reason

        path = self.hba_path(_parse(after))
        current = read_exactly(path)
        wanted, reason = self._checked_hba(path, current)
        if wanted == current:
            return ""
        if not reason and not os.access(os.path.dirname(os.path.realpath(path)), os.W_OK):
            return f"{self._parameters.account.pw_name} cannot add rules to {path}"
        return reason

    def startup_error(self, lines: list[ConfigLine]) -> str:
        """Return why the server would not start or not replicate with *lines*."""
        return unmet_requirement(_parse(lines)) or self.preflight.check_startup(lines)


def _cluster_lines() -> list[ConfigLine]:
    """Return the cluster's settings. Raise `ValueError` if they are malformed or forbidden."""
    settings = decode_settings(get_parameter("settings"))
    for name, value in settings.items():
        if error := setting_error(name, value):
            raise ValueError(error)
    lines = format_file(settings).split("\n")
    return [ConfigLine(line, "the cluster's settings") for line in lines if line]


def _join_sources(sources: Sources) -> list[ConfigLine]:
    return [line for source in (FILES, ALTER_SYSTEM, CLUSTER) for line in sources.get(source, ())]


def _parse(lines: list[ConfigLine]) -> dict[str, str]:
    return parse_file(_to_text(lines).replace(TIMELINE_FILTER, ""))


def _to_text(lines: list[ConfigLine]) -> str:
    return "".join(f"{line.text}\n" for line in lines)
