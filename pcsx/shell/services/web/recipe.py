"""The recipe `web`: Apache behind a virtual IP."""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import Final

from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import DEBIAN, RED_HAT, SUSE, MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.web import readiness
from pcsx.shell.services.recipes.common_parts import GroupPart
from pcsx.shell.services.recipes.part import RecipePart
from pcsx.shell.services.recipes.recipe import Recipe
from pcsx.shell.services.recipes.template import URL, Values, service_values
from pcsx.shell.services.virtual_ip.parts import (
    ADDRESS_VALUES,
    VirtualAddress,
)

_CONFIGS: Final = {
    RED_HAT: "/etc/httpd/conf/httpd.conf",
    SUSE: "/etc/apache2/httpd.conf",
    DEBIAN: "/etc/apache2/apache2.conf",
}
_LISTEN_FILES: Final = ("ports.conf", "listen.conf")
"""The files beside the configuration in which Debian and SUSE have `Listen`."""

_VALUES: Final = f"""ip: the virtual IPs, separated by commas
    {ADDRESS_VALUES}
    configfile={_CONFIGS[RED_HAT]}: the Apache configuration file; detected if possible
    statusurl=: the URL of the server status page
    port=: the port to check; defaults to the configured port. An empty value disables checks"""

# Any HTTP status passes, because restarting the server does not fix an application behind it.
_TEXT: Final = """
primitive ${id}-server ocf:heartbeat:apache params configfile=$configfile \\
?statusurl  statusurl=$statusurl \\
?port  meta pcsx-check-1="http://$check_host:$port/server-status $check_options" \\
  op start timeout=40s op stop timeout=60s op monitor interval=10s timeout=20s
"""


class _Apache(RecipePart):
    text = _TEXT
    members = ("${id}-server",)
    patterns = {"statusurl": URL}

    def defaults(self, values: Values, node: MachineFacts) -> Values:
        config = values["configfile"]
        if config == _CONFIGS[RED_HAT] and not node.kind(config):
            config = _CONFIGS.get(node.distribution, config)
        files = (config, *(f"{os.path.dirname(config)}/{name}" for name in _LISTEN_FILES))
        ports = (
            needs.port_at(values["ip"], listen.split()[0])
            for file in files
            for listen in node.settings(file, "Listen")
            if listen
        )
        return {"configfile": config, "port": next(filter(None, ports), "")}

    def derive(self, values: Values) -> Values:
        return {"check_options": "interval=2s timeout=5s status=200-599"}

    def needs(self, values: Values, node: MachineFacts) -> Iterator[Unmet]:
        yield from readiness.apache(node, values["configfile"])
        yield from needs.left_to_cluster(node, *readiness.apache_units(node, values["configfile"]))


def _advice(values: Values) -> str:
    port = "" if values["port"] in ("", "80") else f":{values['port']}"
    return (
        f"The server is listening on http://{values['client_host']}{port}/. To see which node it "
        "is on, run pcsx status."
    )


RECIPE: Final = Recipe(
    "web",
    "The Apache web server behind a virtual IP",
    service_values(_VALUES),
    parts=(GroupPart(VirtualAddress(), _Apache()),),
    advice=_advice,
)
