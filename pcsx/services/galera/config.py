"""Read the options of a MariaDB server, and derive those that make it replicate with TLS."""

import re
from typing import Final

TLS_FILES: Final = "zz-pcsx-tls"
"""The name of the option file and of the key. It sorts last, since the last value wins."""
OPTIONAL: Final = "optional"
REQUIRED: Final = "required"
"""The stages of `pcsx galera encrypt`."""

_PROVIDER_OPTIONS: Final = "wsrep_provider_options"
_TEMPLATE: Final = """\
# Written by pcsx, which copies wsrep_provider_options from your own files every few seconds.
[mysqld]
wsrep_provider_options = "{options}"

[sst]
ssl-mode = VERIFY_CA
encrypt = 3
tca = {key_file}
tcert = {key_file}
tkey = {key_file}
"""


def parse_options(output: str) -> dict[str, str]:
    """Return the settings that `my_print_defaults` lists. Names use `_`; the last value wins."""
    lines = (line.removeprefix("--") for line in output.splitlines())
    pairs = (line.partition("=") for line in lines)
    return {
        name.replace("-", "_").removeprefix("loose_"): value if equals else "ON"
        for name, equals, value in pairs
    }


def find_own_provider_options(output: str) -> str:
    """Return the administrator's `wsrep_provider_options` in the *output*."""
    own_lines = (line for line in output.splitlines() if TLS_FILES not in line)
    return parse_options("\n".join(own_lines)).get(_PROVIDER_OPTIONS, "")


def has_own_tls(output: str) -> bool:
    """Return whether the administrator has given Galera a key."""
    return "socket.ssl_key" in find_own_provider_options(output)


def has_cluster_tls(output: str) -> bool:
    """Return whether the file of `format_tls_options` is in effect."""
    return TLS_FILES in parse_options(output).get(_PROVIDER_OPTIONS, "")


def format_tls_options(own_options: str, key_file: str, *, accepts_clear_text: bool) -> str:
    """Return the option file. It repeats *own_options*, because Galera has one setting for all."""
    options = [option.strip() for option in own_options.split(";")]
    options = [option for option in options if not re.match(r"$|socket\.(ssl|dynamic) *=", option)]

    options.append("socket.ssl=yes")
    options += [f"socket.{name}={key_file}" for name in ("ssl_key", "ssl_cert", "ssl_ca")]
    if accepts_clear_text:
        options.append("socket.dynamic=true")
    return _TEMPLATE.format(options=";".join(options), key_file=key_file)
