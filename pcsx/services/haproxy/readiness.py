"""Read the configuration of HAProxy, and say how to test it."""

from collections.abc import Sequence
from posixpath import join
from typing import Final

from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.servers import ServerConfig, ServerTest, escape_glob, option_values
from pcsx.readiness.machine.service_checks import (
    ServiceChecks,
    StartCommand,
)

CONFIG: Final = "/etc/haproxy/haproxy.cfg"
_HAPROXY_TCP_KINDS: Final = ("", "ipv4", "ipv6", "tcp4", "tcp6")


def _read_haproxy(node: MachineFacts, argv: Sequence[str]) -> ServerConfig:
    config = ServerConfig()
    certificate_base = ""
    has_socket_prefix = False  # with a prefix, the paths of sockets are not the real ones

    for path in option_values(argv, "-f"):
        pattern = join(path, "*.cfg") if node.kind(path) == "directory" else escape_glob(path)
        for line in config.read(node, pattern):
            name, value, *options = (*line.split(), "")
            if name == "chroot" and value.startswith("/"):
                config.directories.append(value)
            elif name == "crt-base":
                certificate_base = value
            elif name == "unix-bind":
                has_socket_prefix = "prefix" in (value, *options)
            elif name == "stats" and value == "socket" and not has_socket_prefix:
                config.add_socket(options[0])
            elif name == "bind":  # such as `bind :443,unix@/run/web.sock ssl crt site.pem`
                for file in option_values(options, "crt"):
                    files = _haproxy_certificates(node, join(certificate_base, file))
                    config.files += files
                    config.certificates += files
                for endpoint in value.split(","):
                    if not has_socket_prefix:
                        config.add_socket(endpoint)
                    kind, _, address = endpoint.rpartition("@")
                    is_tcp = kind in _HAPROXY_TCP_KINDS and not address.startswith("/")
                    # A transparent listener can bind an address that the node does not have.
                    if is_tcp and "transparent" not in options:
                        config.add_listener(address)
    return config


def _haproxy_certificates(node: MachineFacts, path: str) -> list[str]:
    if not path.startswith("/"):
        return []
    return node.paths(join(escape_glob(path), "*")) if node.kind(path) == "directory" else [path]


HAPROXY: Final = ServerTest(
    ("haproxy",),
    test_options=("-c",),
    kept_options=("-f", "-C", "-L"),
    read=_read_haproxy,
    error=r"\[ALERT\][^:]*: (?:config : )?(.*)",
    noise=r"\[(WARNING|NOTICE)\]",
)

CHECKS: Final = ServiceChecks(
    start_commands={
        "systemd:haproxy": lambda _params, _node: StartCommand(("haproxy", "-f", CONFIG))
    },
    servers=(HAPROXY,),
)
