"""This node's settings, from `pcsx.toml`, the environment and options; later ones override.

Settings on which all nodes must agree are in the replicated log or the CIB. These only say where
this daemon keeps its files, where it listens, and what the node is called.
"""

from collections.abc import Mapping
from dataclasses import fields
from typing import Any, Final

from pcsx.common.lean import dataclass
from pcsx.daemon.settings_file import settings_in
from pcsx.errors import Finding, Refused
from pcsx.ring.config import DEFAULT_PORT

ENVIRONMENT_PREFIX: Final = "PCSX_"
"""The prefix of variables. The setting `state_dir` is `PCSX_STATE_DIR`."""
ALL_ADDRESSES: Final = ("", "0.0.0.0", "::")
"""The values of `address` that mean all addresses."""

BOOTSTRAP_KEY = "/etc/pcsx/bootstrap.key"


@dataclass(frozen=True, slots=True)
class Settings:
    """The settings of this daemon. Each field is a key of `pcsx.toml` and an option of `daemon`."""

    name: str = ""
    """The node's name; empty: the host's name up to its first dot."""
    state_dir: str = "/var/lib/pcsx"
    run_dir: str = "/run/pcsx"
    socket: str = ""
    """The local socket; empty: `pcsx.sock` in the run directory."""
    address: str = ""
    """The TCP address to listen on while waiting to join a cluster; empty: all addresses."""
    port: int = DEFAULT_PORT
    bootstrap_key: str = BOOTSTRAP_KEY
    watchdog: str = ""
    """The watchdog device; empty: none."""
    watchdog_timeout: int = 0
    """Seconds without being fed after which the watchdog resets the machine; 0: not set."""
    panic_file: str = ""
    """The file from which a crash kernel reports a panic to other nodes; empty: none."""
    discovery: bool = True
    """Whether to advertise this node by mDNS while it has no cluster, and to discover others."""
    group: str = "pcsx"
    """Members of this group may open the local socket, like root."""
    realtime: bool = True
    """Whether to request real-time priority and locked memory for the heartbeat process.

    It runs without them if the system refuses.
    """
    agents_root: str = "/usr/lib/ocf"
    ready_dir: str = "/etc/pcsx/ready"
    """The directory of the administrator's readiness checks, each named after its resource."""
    requests_max: int = 4096
    """Maximum number of waiting requests of local clients. More are refused as busy."""

    @property
    def socket_path(self) -> str:
        """Return the path of the local socket."""
        return self.socket or f"{self.run_dir}/pcsx.sock"


def read_settings(
    text: str | None,
    environment: Mapping[str, str],
    options: Mapping[str, object],
    *,
    hostname: str,
    source: str = "pcsx.toml",
) -> Settings:
    """Return the settings from a file's *text* (None: no file), the environment and *options*.

    Raise `Refused` with all errors at once: unknown keys and wrong types. *source* names the file.
    """
    findings: list[Finding] = []
    values: dict[str, Any] = {}
    types = {setting.name: setting.type for setting in fields(Settings)}

    for key, value in settings_in(text or "", source).items():
        if key not in types:
            hint = f"Known keys: {', '.join(sorted(types))}."
            kind = f"{source}: setting"
            findings.append(Finding.no_such("settings-unknown", kind, key, types, hint))
        else:
            cleaned = value.strip() if isinstance(value, str) else value
            _validate_and_set(values, key, cleaned, source, findings)

    for key in types:
        variable = ENVIRONMENT_PREFIX + key.upper()
        if environment.get(variable):
            _validate_and_set(values, key, environment[variable], variable, findings)
        if options.get(key) is not None:
            _validate_and_set(values, key, options[key], f"--{key.replace('_', '-')}", findings)

    if findings:
        raise Refused(findings)

    values = {
        key: value for key, value in values.items() if value != "" or key not in _DEFAULT_IF_EMPTY
    }
    values.setdefault("name", hostname.partition(".")[0])
    return Settings(**values)


def _validate_and_set(
    values: dict[str, object], key: str, value: Any, source: str, findings: list[Finding]
) -> None:
    expected = type(getattr(Settings(), key))
    if expected is bool and isinstance(value, str):
        value = _BOOLEANS.get(value.lower(), value)
    if expected is int and isinstance(value, str) and value.isdecimal() and len(value) < 20:
        value = int(value)

    if type(value) is not expected:
        text = f"{source}: {key} must be {_TYPE_NAMES[expected]}, not {value!r}"
        findings.append(Finding.error("settings-type", key, text))
    elif isinstance(value, str) and not value.isprintable():
        text = f"{source}: {key} contains a control character or invalid UTF-8: {value!a}"
        findings.append(Finding.error("settings-type", key, text, hint="Save the file as UTF-8."))
    elif key == "watchdog_timeout" and not 2 <= value <= 600:
        text = f"{source}: watchdog_timeout must be between 2 and 600 seconds, not {value}"
        findings.append(Finding.error("settings-watchdog", key, text))
    elif key == "requests_max" and value < 1:
        text = f"{source}: requests_max must be at least 1, not {value}"
        findings.append(Finding.error("settings-type", key, text))
    elif key == "port" and not 0 < value < 65536:
        findings.append(
            Finding.error("settings-port", key, f"{source}: {value} is not a valid port")
        )
    else:
        values[key] = value


_DEFAULT_IF_EMPTY: Final = ("name", "state_dir", "run_dir")
"""Settings for which an empty string means the default."""
_BOOLEANS: Final = dict.fromkeys(("yes", "true", "on", "1"), True) | dict.fromkeys(
    ("no", "false", "off", "0"), False
)
_TYPE_NAMES: Final = {str: "a string", int: "a whole number", bool: "true or false"}
