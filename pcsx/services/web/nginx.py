"""Read the configuration of nginx, and say how to test it."""

import re
from collections.abc import Sequence
from posixpath import dirname, join
from typing import Final

from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.servers import ServerConfig, ServerTest, option_values


def _read_nginx(node: MachineFacts, argv: Sequence[str]) -> ServerConfig:
    config = ServerConfig()
    main = ["/etc/nginx/nginx.conf", *option_values(argv, "-c")][-1]  # the last one wins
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


NGINX: Final = ServerTest(
    ("nginx", "openresty"),
    test_options=("-t", "-q"),
    kept_options=("-c", "-p"),
    error=r"(\[emerg\].*)",
    noise=r"\[(warn|notice)\]|test failed$",
    read=_read_nginx,
)
