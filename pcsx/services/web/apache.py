"""Read the configuration of Apache, and say how to test it."""

from __future__ import annotations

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


def _read_apache(node: MachineFacts, argv: Sequence[str]) -> ServerConfig:
    config = ServerConfig(files=["/etc/apache2/envvars"])
    main = next(reversed(option_values(argv, "-f")), "") or apache_default_config(node)
    # Relative paths start at the last of these, the current ServerRoot.
    roots = [dirname(main).removesuffix("/conf"), *option_values(argv, "-d")]
    modules: set[str] = set()
    conditions: list[bool] = []  # for each open <If...> block, whether it is known to hold
    main_tls = tls = _ApacheTls()  # `tls` belongs to the block that is being read
    hosts = [main_tls]

    def read(pattern: str) -> None:
        nonlocal tls
        for line in config.read(node, join(roots[-1], pattern)):
            words = iter(line.replace('"', "").removesuffix(">").split())
            name = next(words, "").lower()
            value = next(words, "")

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


APACHE: Final = ServerTest(
    ("apache2", "apachectl", "apache2ctl", "httpd", "httpd2"),
    test_options=("-t",),
    kept_options=("-f", "-d", "-C", "-c", "-D"),
    read=_read_apache,
    error=r"(?:AH\d+: )?(.*:\n.*|.+)",
    noise=r"AH00558|AH00557|[Ww]arning|:warn\]|^Action '|^The Apache error log",
)
