"""Read the configuration of Apache, and say how to test it."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import field
from itertools import repeat
from posixpath import dirname, join
from typing import Final

from pcsx.catalog.web import APACHE_CONFIGS
from pcsx.common.lean import dataclass
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.servers import ServerConfig, ServerTest, option_values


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


class _ApacheReader:
    """Collects the ports, files and certificates of a configuration, directive by directive."""

    def __init__(self, node: MachineFacts, root: str) -> None:
        self.config = ServerConfig(files=["/etc/apache2/envvars"])
        self._node = node
        self._root = root
        """The current ServerRoot, at which relative paths start."""
        self._modules: set[str] = set()
        self._conditions: list[bool] = []
        """For each open <If...> block, whether it is known to hold."""

        self.main_tls = _ApacheTls()
        self.hosts = [self.main_tls]
        self._tls = self.main_tls
        """That of the block that is being read."""

    def read(self, pattern: str) -> None:
        """Read the files that match *pattern*, and those that they include."""
        for line in self.config.read(self._node, join(self._root, pattern)):
            words = iter(line.replace('"', "").removesuffix(">").split())
            name = next(words, "").lower()
            self._read_directive(name, next(words, ""))

    def _read_directive(self, name: str, value: str) -> None:
        if name.startswith("<if"):
            # Only Apache can evaluate conditions other than IfModule, so skip their ports.
            module = re.sub(r"^mod_(.*)\.c$", r"\1_module", value)
            self._conditions.append(name == "<ifmodule" and module in self._modules)
        elif name.startswith("</if") and self._conditions:
            self._conditions.pop()

        elif name == "<virtualhost":
            self._tls = _ApacheTls()
            self.hosts.append(self._tls)
        elif name == "</virtualhost":
            self._tls = self.main_tls
        elif name in ("sslengine", "sslcertificatefile", "sslcertificatekeyfile"):
            self._read_tls_directive(name, value)

        elif name == "serverroot":
            self._root = value
        elif name == "loadmodule":
            self._modules.add(value)
        elif name in ("include", "includeoptional"):
            self.read(value)
        elif name == "listen" and all(self._conditions):
            self.config.add_listener(value, any_hosts=("0.0.0.0", "::"))
        elif name == "documentroot" and all(self._conditions):
            self.config.add_document_root(value)

    def _read_tls_directive(self, name: str, value: str) -> None:
        is_certain = all(self._conditions)
        self._tls.is_conditional |= not is_certain
        if name == "sslengine":
            self._tls.engine = value
            return

        path = join(self._root, value)
        self.config.files.append(path)
        if name == "sslcertificatekeyfile":
            self._tls.keys.append(path)
        else:
            self._tls.certificates.append(path)
            if is_certain:
                self.config.certificates.append(path)


def _read_apache(node: MachineFacts, argv: Sequence[str]) -> ServerConfig:
    # Of several -f or -d options, the last one counts.
    main = next(reversed(option_values(argv, "-f")), "") or apache_default_config(node)
    roots = [dirname(main).removesuffix("/conf"), *option_values(argv, "-d")]
    reader = _ApacheReader(node, roots[-1])
    reader.read(main)

    key_pairs = (pair for host in reader.hosts for pair in host.key_pairs(reader.main_tls))
    reader.config.key_pairs += dict.fromkeys(key_pairs)
    return reader.config


def apache_default_config(node: MachineFacts) -> str:
    """Return the configuration file that Apache uses if it is given none."""
    return next((path for path in APACHE_CONFIGS if node.kind(path) == "file"), APACHE_CONFIGS[-1])


APACHE: Final = ServerTest(
    ("apache2", "apachectl", "apache2ctl", "httpd", "httpd2"),
    test_options=("-t",),
    kept_options=("-f", "-d", "-C", "-c", "-D"),
    read=_read_apache,
    error=r"(?:AH\d+: )?(.*:\n.*|.+)",
    noise=r"AH00558|AH00557|[Ww]arning|:warn\]|^Action '|^The Apache error log",
)
