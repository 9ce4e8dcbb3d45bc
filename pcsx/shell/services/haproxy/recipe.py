"""The recipe `haproxy`: the load balancer as a systemd unit, behind a virtual IP."""

import re
from collections.abc import Iterator
from typing import Final

from pcsx.apps.keys import Texts
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.haproxy.build import HaproxySpec
from pcsx.services.haproxy.readiness import CONFIG, HAPROXY
from pcsx.shell.services.recipes.recipe import Site
from pcsx.shell.services.virtual_ip.recipe import AddressRecipe

_FRONTEND_SECTIONS: Final = ("frontend", "listen")
_SECTIONS: Final = (*_FRONTEND_SECTIONS, "backend", "defaults", "global", "peers")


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


def _check_haproxy(spec: HaproxySpec, node: MachineFacts) -> Iterator[Unmet]:
    if not node.program("haproxy"):
        yield Unmet("HAProxy is not installed", needs.install(node, "haproxy"))
        return
    yield from needs.not_running(node, "haproxy")

    output = node.query("haproxy")
    if alert := HAPROXY.first_error(output.err if output.status else ""):
        yield Unmet(f"HAProxy rejected its configuration: {alert}")
    elif not any(_frontends(node, spec.first_ip)):
        # Another file or a variable may bind the address, so that is only a warning.
        may_bind_elsewhere = node.settings(CONFIG, "bind") or node.paths("/etc/haproxy/conf.d/*")
        text = f"{CONFIG} has no frontend that binds to {spec.first_ip or 'all addresses'}"
        yield Unmet(text, is_risk=bool(may_bind_elsewhere))


class _HaproxyRecipe(AddressRecipe[HaproxySpec]):
    def detect(self, spec: HaproxySpec, node: MachineFacts) -> Texts:
        """Return the first frontend at the virtual IP, preferably one with a monitor-uri."""
        frontends = [
            (port, uri)
            for port, uri in _frontends(node, spec.first_ip)
            if not spec.port or port == str(spec.port)
        ]
        with_uri = [(port, uri) for port, uri in frontends if uri]
        port, uri = (with_uri or frontends or [("", "")])[0]
        return {"port": port, "uri": uri}

    def needs(self, spec: HaproxySpec, node: MachineFacts, site: Site) -> Iterator[Unmet]:
        yield from _check_haproxy(spec, node)
        yield from super().needs(spec, node, site)

    def advise(self, spec: HaproxySpec) -> Iterator[str]:
        port = f":{spec.port}" if spec.port else ""
        yield (
            f"HAProxy is listening on {spec.host or 'ADDRESS'}{port}. To see which node is active, "
            f"run pcsx status. After you change {CONFIG} on all nodes, run this on the active "
            "node: systemctl reload haproxy"
        )
        yield from super().advise(spec)


RECIPE: Final = _HaproxyRecipe(HaproxySpec, "The HAProxy load balancer behind a virtual IP")
