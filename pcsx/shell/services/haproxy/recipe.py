"""The recipe `haproxy`: the load balancer as a systemd unit, behind a virtual IP."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.haproxy.readiness import CONFIG, HAPROXY
from pcsx.shell.services.recipes.common_parts import GroupPart, UnitServer
from pcsx.shell.services.recipes.part import CheckPart
from pcsx.shell.services.recipes.recipe import Recipe
from pcsx.shell.services.recipes.template import URL, Values, service_values
from pcsx.shell.services.virtual_ip.parts import (
    ADDRESS_VALUES,
    VirtualAddress,
)

_FRONTEND_SECTIONS: Final = ("frontend", "listen")
_SECTIONS: Final = (*_FRONTEND_SECTIONS, "backend", "defaults", "global", "peers")

_VALUES: Final = f"""ip: the virtual IPs, separated by commas
    port=: the port to check; defaults to the first in haproxy.cfg. An empty value disables checks
    uri=: the path to check; defaults to monitor-uri. With no path, only the connection is tested
    {ADDRESS_VALUES}"""


def _frontend_sections(node: MachineFacts) -> list[list[list[str]]]:
    """Return the lines of each section that accepts connections, split into words."""
    sections: list[list[list[str]]] = []
    is_in_frontend = False
    for words in map(str.split, node.lines(CONFIG)):
        keyword = words[0]
        if keyword in _SECTIONS:
            is_in_frontend = keyword in _FRONTEND_SECTIONS
            if is_in_frontend:
                sections.append([])
        if is_in_frontend:
            sections[-1].append(words)
    return sections


def _frontends(node: MachineFacts, ip: str) -> Iterator[tuple[str, str]]:
    """Yield each port on which HAProxy listens at *ip*, with its monitor-uri if that is usable."""
    for lines in _frontend_sections(node):
        settings = [words for words in lines if len(words) > 1]
        uri = next((words[1] for words in settings if words[0] == "monitor-uri"), "")
        # With `monitor fail`, the path reports dead backends, which a restart does not repair.
        is_usable = re.fullmatch(r"/[\w./-]*", uri) and all(w[0] != "monitor" for w in settings)

        for _, addresses, *options in (words for words in settings if words[0] == "bind"):
            is_plain = not {"ssl", "accept-proxy", "proto"} & {*options}
            for address in addresses.split(","):
                if port := needs.port_at(ip, address):
                    yield port, uri if is_usable and is_plain else ""


class _FrontendCheck(CheckPart):
    """A check of the first frontend at the virtual IP, with its monitor-uri if it has one."""

    meta = '?port  meta pcsx-check-1="$scheme://$check_host:$port$uri interval=2s timeout=3s"'
    patterns = {"uri": f"/{URL}"}

    def defaults(self, values: Values, node: MachineFacts) -> Values:
        frontends = [
            (port, uri)
            for port, uri in _frontends(node, values["ip"])
            if values["port"] in ("", port)
        ]
        with_uri = [(port, uri) for port, uri in frontends if uri]
        port, uri = (with_uri or frontends or [("", "")])[0]
        return {"port": port, "uri": uri}

    def derive(self, values: Values) -> Values:
        return {"scheme": "http" if values["uri"] else "tcp"}


class _Haproxy(UnitServer):
    def needs(self, values: Values, node: MachineFacts) -> Iterator[Unmet]:
        if not node.program("haproxy"):
            yield Unmet("HAProxy is not installed", needs.install(node, "haproxy"))
            return
        yield from super().needs(values, node)

        output = node.query("haproxy")
        if alert := HAPROXY.first_error(output.err if output.status else ""):
            yield Unmet(f"HAProxy rejected its configuration: {alert}")
        elif not any(_frontends(node, values["ip"])):
            # Another file or a variable may bind the address, so that is only a warning.
            may_bind_elsewhere = bool(
                node.settings(CONFIG, "bind") or node.paths("/etc/haproxy/conf.d/*")
            )
            yield Unmet(
                f"{CONFIG} has no frontend that binds to {values['ip'] or 'all addresses'}",
                is_risk=may_bind_elsewhere,
            )


def _advice(values: Values) -> str:
    address = f"{values['client_host']}:{values['port']}" if values["port"] else values["client_ip"]
    return (
        f"HAProxy is listening on {address}. To see which node is active, run pcsx status. After "
        f"you change {CONFIG} on all nodes, run this on the active node: systemctl reload haproxy"
    )


RECIPE: Final = Recipe(
    "haproxy",
    "The HAProxy load balancer behind a virtual IP",
    service_values(_VALUES),
    parts=(GroupPart(VirtualAddress(), _Haproxy("haproxy", _FrontendCheck())),),
    advice=_advice,
)
