"""Configuration tests and parsers for nginx, Apache, HAProxy and sshd, for failover readiness.

A server's own test, such as `nginx -t`, does not check its ports, directories and certificates. So
each `_read_*` function reads the configuration of the start command *argv*, and collects
these in a `ServerConfig`: `listen 443 ssl;` becomes the listener `("0.0.0.0", 443)`. It skips what
it does not understand. To support another server, add an entry to `SERVERS`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import field
from itertools import pairwise, repeat
from posixpath import basename, dirname, join
from typing import Final, NamedTuple

from pcsx.common.lean import dataclass
from pcsx.readiness.machine.facts import MachineFacts

APACHE_CONFIGS: Final = (
    "/etc/apache2/httpd.conf",
    "/etc/apache2/apache2.conf",
    "/etc/httpd/conf/httpd.conf",
)
"""The main files on SUSE, Debian and Red Hat, in the order in which Apache's agent tries them."""
_FILES_MAX: Final = 2000
_ANY_ADDRESS: Final = ("", "*")
_HAPROXY_TCP_KINDS: Final = ("", "ipv4", "ipv6", "tcp4", "tcp6")


@dataclass(slots=True)
class ServerConfig:
    """What a server's configuration needs at startup, beyond what its own test checks."""

    files: list[str] = field(default_factory=list)
    """The paths to watch: a change to any of them makes the checks run again."""
    listeners: list[tuple[str, int]] = field(default_factory=list)
    """The address and the number of each TCP port."""
    directories: list[str] = field(default_factory=list)
    """The directories that must exist, such as HAProxy's chroot."""
    socket_directories: list[str] = field(default_factory=list)
    """The directories of its UNIX sockets, which the start command may create."""
    sources: list[str] = field(default_factory=list)
    """The paths of the configuration itself, without certificates; `lines` is their content."""
    lines: list[str] = field(default_factory=list)
    certificates: list[str] = field(default_factory=list)
    key_pairs: list[tuple[str, str]] = field(default_factory=list)
    """The certificate and key files that the server loads at startup, but not in its own test."""
    document_roots: list[str] = field(default_factory=list)
    unreadable: list[str] = field(default_factory=list)
    """Listen addresses that could not be parsed, such as those with a variable or a host name."""

    def add_listener(self, text: str, *, any_hosts: Sequence[str] = ("0.0.0.0",)) -> None:
        """Add `[ADDRESS:]PORT`. Without an address, the server listens on *any_hosts*."""
        match = re.fullmatch(r"(?:\[?([0-9a-fA-F.:]*|\*)\]?:)?(\d{1,5})", text, re.ASCII)
        if match is None or not 0 < int(match[2]) < 1 << 16:
            self.unreadable.append(text)
            return
        hosts = any_hosts if (match[1] or "") in _ANY_ADDRESS else (match[1],)
        self.listeners += ((host, int(match[2])) for host in hosts)

    def read(self, node: MachineFacts, pattern: str) -> Iterator[str]:
        """Yield the non-empty lines of the files that match *pattern*, and record those files.

        Each file is read only once, which also ends a circular include.
        """
        is_glob = re.search(r"[*?\[]", pattern) is not None
        if is_glob:
            self.files.append(dirname(pattern))  # a new file there changes the configuration
        self.sources.append(dirname(pattern) if is_glob else pattern)
        for path in node.paths(pattern):
            if path not in self.files and len(self.files) < _FILES_MAX:
                self.files.append(path)
                self.sources.append(path)
                if node.kind(path) == "directory":
                    yield from self.read(node, join(path, "*"))
                else:
                    lines = [re.sub(r"\s#.*", "", line) for line in node.lines(_escape_glob(path))]
                    self.lines += (" ".join(line.split()) for line in lines)
                    yield from lines

    def add_socket(self, endpoint: str) -> None:
        """Add the directory of HAProxy's *endpoint* if that is a UNIX socket without a variable."""
        path = endpoint.removeprefix("unix@")
        if path.startswith("/") and "$" not in path:
            self.socket_directories.append(dirname(path))

    def add_document_root(self, path: str) -> None:
        """Add a directory that the server serves, unless its name has a variable."""
        if path.startswith("/") and "$" not in path:
            self.document_roots.append(path)


def _escape_glob(path: str) -> str:
    return re.sub(r"[*?\[]", r"[\g<0>]", path)


def _option_values(argv: Sequence[str], option: str) -> list[str]:
    return [value for name, value in pairwise(argv) if name == option]


def _read_nginx(node: MachineFacts, argv: Sequence[str]) -> ServerConfig:
    config = ServerConfig()
    main = ["/etc/nginx/nginx.conf", *_option_values(argv, "-c")][-1]  # the last one wins
    directives: set[str] = set()

    def read(pattern: str) -> None:
        text = " ".join(config.read(node, pattern))
        for words in map(str.split, re.split(r"[;{}]", text.replace('"', ""))):
            directives.update(words[:1])
            if len(words) < 2:
                continue
            if words[0] == "include":
                read(join(dirname(main), words[1]))
            elif words[0] == "listen" and not words[1].startswith("unix:"):
                has_port = re.search(r"(^|:)\d+$", words[1])
                if not {"udp", "quic"} & {*words}:
                    config.add_listener(words[1] if has_port else f"{words[1]}:80")
            elif words[0] in ("ssl_certificate", "ssl_certificate_key"):
                config.files.append(join(dirname(main), words[1]))
                if words[0] == "ssl_certificate":
                    config.certificates.append(config.files[-1])
            elif words[0] == "root":
                config.add_document_root(words[1])

    read(main)
    if "listen" not in directives and directives >= {"http", "server"}:
        config.add_listener("80")  # the default of a server without `listen`
    return config


@dataclass(slots=True)
class _ApacheTls:
    """The TLS directives of a virtual host, or those of the main server, which it inherits."""

    engine: str = ""
    certificates: list[str] = field(default_factory=list)
    keys: list[str] = field(default_factory=list)
    is_conditional: bool = False
    """Whether a directive is under a condition that might be false."""

    def key_pairs(self, main: _ApacheTls) -> Iterator[tuple[str, str]]:
        """Yield the files in pairs, with an empty key if it is unknown which key is used.

        A certificate without a key file contains its own key.
        """
        # Apache ignores the certificate of a host without TLS, so that one cannot stop it.
        if (self.engine or main.engine).lower() == "on":
            is_unknown = self.is_conditional or main.is_conditional
            keys: Iterator[str] = repeat("") if is_unknown else iter(self.keys or main.keys)
            yield from ((path, next(keys, path)) for path in self.certificates or main.certificates)


def _read_apache(node: MachineFacts, argv: Sequence[str]) -> ServerConfig:
    config = ServerConfig(files=["/etc/apache2/envvars"])
    main = next(reversed(_option_values(argv, "-f")), "") or apache_default_config(node)
    # Relative paths start at the last of these, the current ServerRoot.
    roots = [dirname(main).removesuffix("/conf"), *_option_values(argv, "-d")]
    modules: set[str] = set()
    conditions: list[bool] = []  # for each open <If...> block, whether it is known to hold
    main_tls = tls = _ApacheTls()  # `tls` belongs to the block that is being read
    hosts = [main_tls]

    def read(pattern: str) -> None:
        nonlocal tls
        for line in config.read(node, join(roots[-1], pattern)):
            name, value, *_ = (*line.replace('"', "").removesuffix(">").split(), "", "")
            name = name.lower()
            if name.startswith("<if"):
                # Only Apache can evaluate conditions other than IfModule, so skip their ports.
                module = re.sub(r"^mod_(.*)\.c$", r"\1_module", value)
                conditions.append(name == "<ifmodule" and module in modules)
            elif name.startswith("</if") and conditions:
                conditions.pop()
            elif name == "serverroot":
                roots.append(value)
            elif name == "loadmodule":
                modules.add(value)
            elif name in ("include", "includeoptional"):
                read(value)
            elif name == "listen" and all(conditions):
                config.add_listener(value, any_hosts=("0.0.0.0", "::"))
            elif name == "<virtualhost":
                tls = _ApacheTls()
                hosts.append(tls)
            elif name == "</virtualhost":
                tls = main_tls
            elif name == "sslengine":
                tls.engine = value
                tls.is_conditional |= not all(conditions)
            elif name in ("sslcertificatefile", "sslcertificatekeyfile"):
                config.files.append(join(roots[-1], value))
                is_key = name == "sslcertificatekeyfile"
                (tls.keys if is_key else tls.certificates).append(config.files[-1])
                tls.is_conditional |= not all(conditions)
                if not is_key and all(conditions):
                    config.certificates.append(config.files[-1])
            elif name == "documentroot" and all(conditions):
                config.add_document_root(value)

    read(main)
    config.key_pairs += dict.fromkeys(pair for host in hosts for pair in host.key_pairs(main_tls))
    return config


def apache_default_config(node: MachineFacts) -> str:
    """Return the configuration file that Apache uses if it is given none."""
    return next((path for path in APACHE_CONFIGS if node.kind(path) == "file"), APACHE_CONFIGS[-1])


def _read_haproxy(node: MachineFacts, argv: Sequence[str]) -> ServerConfig:
    config = ServerConfig()
    certificate_base = ""
    has_socket_prefix = False  # with a prefix, the paths of sockets are not the real ones
    for path in _option_values(argv, "-f"):
        pattern = join(path, "*.cfg") if node.kind(path) == "directory" else _escape_glob(path)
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
                for file in _option_values(options, "crt"):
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
    return node.paths(join(_escape_glob(path), "*")) if node.kind(path) == "directory" else [path]


def _read_sshd(node: MachineFacts, argv: Sequence[str]) -> ServerConfig:
    return ServerConfig(files=_option_values(argv, "-f") or ["/etc/ssh/sshd_config"])


class ServerTest(NamedTuple):
    """How to make a server test its configuration without starting."""

    programs: tuple[str, ...]
    """The names of its executable."""
    test_options: tuple[str, ...]
    kept_options: tuple[str, ...]
    """The options of the start command that the test also needs. Each takes a value."""
    error: str
    """A pattern for the error in the test's output, as its first group."""
    noise: str
    """A pattern for the output lines that are not errors."""
    read: Callable[[MachineFacts, Sequence[str]], ServerConfig]

    def test_command(self, argv: Sequence[str]) -> list[str]:
        """Return the command that tests the configuration of the start command *argv*."""
        kept = [word for pair in pairwise(argv) if pair[0] in self.kept_options for word in pair]
        # Apache also accepts `-DNAME` as one word.
        defines = [word for word in argv if "-D" in self.kept_options and re.match(r"-D.", word)]
        return [argv[0], *self.test_options, *kept, *defines]

    def errors_in(self, output: str) -> str:
        """Return *output* without warnings, whose paths and addresses could wrongly excuse a
        failure.
        """
        return "\n".join(line for line in output.splitlines() if not re.search(self.noise, line))

    def first_error(self, output: str) -> str:
        """Return the first error in *output* as one line, or an empty string."""
        match = re.search(self.error, self.errors_in(output))
        return " ".join(match[1].split()).rstrip(". ") if match else ""


HAPROXY: Final = ServerTest(
    ("haproxy",),
    test_options=("-c",),
    kept_options=("-f", "-C", "-L"),
    read=_read_haproxy,
    error=r"\[ALERT\][^:]*: (?:config : )?(.*)",
    noise=r"\[(WARNING|NOTICE)\]",
)
SERVERS: Final = (
    ServerTest(
        ("nginx", "openresty"), test_options=("-t", "-q"), kept_options=("-c", "-p"),
        error=r"(\[emerg\].*)", noise=r"\[(warn|notice)\]|test failed$", read=_read_nginx,
    ),
    ServerTest(
        ("apache2", "apachectl", "apache2ctl", "httpd", "httpd2"), test_options=("-t",),
        kept_options=("-f", "-d", "-C", "-c", "-D"), read=_read_apache,
        error=r"(?:AH\d+: )?(.*:\n.*|.+)",
        noise=r"AH00558|AH00557|[Ww]arning|:warn\]|^Action '|^The Apache error log",
    ),
    HAPROXY,
    ServerTest(
        ("sshd",), test_options=("-t",), kept_options=("-f", "-o", "-h"),
        error=r"(.+)", noise=r"[Dd]eprecated", read=_read_sshd,
    ),
)  # fmt: skip


def server_of(program: str) -> ServerTest | None:
    """Return the test of the server *program*, or None."""
    return next((server for server in SERVERS if basename(program) in server.programs), None)
