"""Parse, format and validate PostgreSQL server parameters.

The resource's parameter `settings` holds those for all nodes, as shell-quoted `NAME=VALUE` words.
The functions are pure, and the `pcsx postgresql` commands use them too.
"""

import re
import shlex
from collections.abc import Collection, Mapping
from typing import Final

RECOVERY_TARGETS: Final = (
    "recovery_target",
    "recovery_target_lsn",
    "recovery_target_name",
    "recovery_target_time",
    "recovery_target_xid",
)
"""A standby that reaches one of these pauses, shuts down or promotes itself."""

RESERVED: Final = frozenset(
    (
        *RECOVERY_TARGETS,
        "recovery_target_action",
        "recovery_target_inclusive",
        "recovery_target_timeline",
        "promote_trigger_file",
        "config_file",
        "data_directory",
        "port",
        "lc_messages",
        "hot_standby",
        "wal_log_hints",
        "max_slot_wal_keep_size",
        "primary_conninfo",
        "primary_slot_name",
        "synchronous_standby_names",
    )
)
"""The parameters that only the agent sets."""

STANDBY_LIMITS: Final = {
    "max_connections": "max_connections setting",
    "max_locks_per_transaction": "max_locks_per_xact setting",
    "max_prepared_transactions": "max_prepared_xacts setting",
    "max_wal_senders": "max_wal_senders setting",
    "max_worker_processes": "max_worker_processes setting",
}
"""Limits that must be at least as high on a standby as on its primary, with pg_control labels."""

LOOPBACK: Final = frozenset(("localhost", "127.0.0.1", "::1"))
INCLUDES: Final = ("include", "include_if_exists", "include_dir")
_DEFAULT_LIMITS: Final = {
    "max_connections": 100,
    "max_locks_per_transaction": 64,
    "max_prepared_transactions": 0,
    "max_wal_senders": 10,
    "max_worker_processes": 8,
    "max_replication_slots": 10,
}
_SENDERS_MIN: Final = 3
"""One streaming replica, plus the two connections of a base backup."""
_ALTERNATIVES: Final = {
    "port": "set the resource parameter port instead",
    "max_slot_wal_keep_size": "set the resource parameter log_max instead",
    "synchronous_standby_names": "set the resource parameter mode instead",
}
TIMELINE_MAX: Final = "PCSX_TIMELINE_MAX"
"""The environment variable with the newest timeline that a server may learn of from the archive."""
TIMELINE_FILTER: Final = (
    "pcsx_file=%f; case $pcsx_file in *.history) [ $((0x${pcsx_file%%.history})) -le "
    f"${{{TIMELINE_MAX}:-4294967295}} ] || exit 1 ;; esac; "
)
"""The prefix of `restore_command`. It has no effect on a server that the agent has not started.

A standby follows the newest timeline in the archive, or exits if it cannot. That may be the
timeline of a restore test. `recovery_target_timeline` would need a restart at each failover.
"""
_NAME: Final = r"[A-Za-z_][\w$]*(?:\.[A-Za-z_][\w$]*)*"
_LINE: Final = rf"\s*({_NAME})\s*(?:=\s*|\s|(?='))('(?:[^'\\]|\\.|'')*'|[^\s#']+)\s*(?:#.*)?"


def quoted(text: str) -> str:
    """Return *text* as a value of a configuration file or of a connection string."""
    return "'" + text.replace("\\", "\\\\").replace("'", "\\'") + "'"


def unquoted(text: str) -> str:
    """Return the value of *text*, a possibly quoted value in a configuration file."""
    if len(text) < 2 or text[0] != "'" or text[-1] != "'":
        return text
    return re.sub(r"\\(.)|'(')", lambda match: match[1] or match[2], text[1:-1])


def parse_line(line: str) -> tuple[str, str] | None:
    """Return the name and the value in a line of a configuration file, or None."""
    match = re.fullmatch(_LINE, line)
    return (match[1].lower(), unquoted(match[2])) if match else None


def parse_file(text: str) -> dict[str, str]:
    """Return the parameters in a configuration file. The last value of a name counts."""
    return dict(filter(None, map(parse_line, text.split("\n"))))


def format_file(settings: Mapping[str, str]) -> str:
    """Return *settings* as a configuration file."""
    return "".join(f"{name} = {quoted(value)}\n" for name, value in settings.items())


def comment_out(text: str, names: Collection[str]) -> str:
    """Return the configuration file *text* with the lines that set *names* as comments."""
    return "\n".join(
        f"# Disabled by pcsx: {line}" if (parse_line(line) or [""])[0] in names else line
        for line in text.split("\n")
    )


def with_timeline_filter(text: str) -> str:
    """Return the configuration file *text* with `TIMELINE_FILTER` in its `restore_command`."""

    # Match up to the opening quote, unless the command is empty or has the filter already.
    start = rf"(?im)^[ \t]*restore_command[ \t]*=?[ \t]*'(?!'[^']|'$|{re.escape(TIMELINE_FILTER)})"
    return re.sub(start, lambda match: match[0] + TIMELINE_FILTER, text)


def encode_settings(settings: Mapping[str, str]) -> str:
    """Return the value of the resource's parameter `settings`."""
    return " ".join(f"{name}={shlex.quote(value)}" for name, value in sorted(settings.items()))


def decode_settings(text: str) -> dict[str, str]:
    """Return the parameters in a value of `settings`. Raise `ValueError` if it is malformed."""
    pairs = [word.partition("=") for word in shlex.split(text)]
    if not all(equals for _, equals, _ in pairs):
        raise ValueError("settings must be a list of NAME=VALUE pairs")
    return {name.lower(): value for name, _, value in pairs}


def setting_error(name: str, value: str) -> str:
    """Return why the cluster cannot store this parameter, or an empty string."""
    if not re.fullmatch(_NAME, name, re.ASCII) or name in INCLUDES:
        return f"'{name}' is not a valid server parameter name"
    if name in RESERVED or name == "hba_file":
        return "; ".join(filter(None, (f"{name} is managed by pcsx", _ALTERNATIVES.get(name))))
    if not value.replace("\t", " ").isprintable():
        return f"the value of {name} contains a line break or a control character"
    return unmet_requirement({name: value})


def is_on(value: str) -> bool:
    """Return whether *value* is one of PostgreSQL's spellings of true."""
    return value.lower().startswith(("on", "t", "y", "1"))


def limit_in(settings: Mapping[str, str], name: str) -> int:
    """Return the value of a limit such as `max_connections`, or its default."""
    value = settings.get(name, "").strip()
    try:
        if re.fullmatch("0[0-7]+", value):
            return int(value, 8)
        return int(value, 16) if value.lower().startswith("0x") else round(float(value))
    except ValueError, OverflowError:
        return _DEFAULT_LIMITS[name]


def split_addresses(listen_addresses: str) -> set[str]:
    return set(re.findall(r'[^\s,"]+', listen_addresses))


def has_wildcard(listen_addresses: str, ip: str) -> bool:
    """Return whether a server listens on all addresses of the family of *ip*."""
    return bool({"*", "::" if ":" in ip else "0.0.0.0"} & split_addresses(listen_addresses))


def unmet_requirement(settings: Mapping[str, str]) -> str:
    """Return why replication or the agent cannot work with *settings*, or an empty string."""
    if settings.get("wal_level", "").lower() == "minimal":
        return "wal_level must be replica or logical"
    for name in ("max_wal_senders", "max_replication_slots"):
        if limit_in(settings, name) < _SENDERS_MIN:
            return f"{name} must be at least {_SENDERS_MIN}"
    if not settings.get("unix_socket_directories", "default").strip():
        return "unix_socket_directories must not be empty"
    if split_addresses(settings.get("listen_addresses", "*")) <= LOOPBACK:
        return "listen_addresses must include the node's address and the virtual IP, or be '*'"
    return ""
