"""The recipe `web`: Apache behind a virtual IP."""

import os
from collections.abc import Iterator
from typing import Final

from pcsx.apps.keys import Texts
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import DEBIAN, SUSE, MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.web import readiness
from pcsx.services.web.build import DEFAULT_CONFIG, WebSpec
from pcsx.shell.services.recipes.recipe import Site
from pcsx.shell.services.virtual_ip.recipe import AddressRecipe

_CONFIGS: Final = {SUSE: "/etc/apache2/httpd.conf", DEBIAN: "/etc/apache2/apache2.conf"}
_LISTEN_FILES: Final = ("ports.conf", "listen.conf")
"""The files beside the configuration in which Debian and SUSE have `Listen`."""


class _WebRecipe(AddressRecipe[WebSpec]):
    def detect(self, spec: WebSpec, node: MachineFacts) -> Texts:
        config = spec.configfile
        if config == DEFAULT_CONFIG and not node.kind(config):
            config = _CONFIGS.get(node.distribution, config)

        files = (config, *(f"{os.path.dirname(config)}/{name}" for name in _LISTEN_FILES))
        ports = (
            needs.port_at(spec.first_ip, listen.split()[0])
            for file in files
            for listen in node.settings(file, "Listen")
            if listen
        )
        return {"configfile": config, "port": next(filter(None, ports), "")}

    def needs(self, spec: WebSpec, node: MachineFacts, site: Site) -> Iterator[Unmet]:
        yield from readiness.apache(node, spec.configfile)
        yield from needs.left_to_cluster(node, *readiness.apache_units(node, spec.configfile))
        yield from super().needs(spec, node, site)

    def advise(self, spec: WebSpec) -> Iterator[str]:
        port = "" if spec.port in (0, 80) else f":{spec.port}"
        yield (
            f"The server is listening on http://{spec.host or 'ADDRESS'}{port}/. To see which node "
            "it is on, run pcsx status."
        )
        yield from super().advise(spec)


RECIPE: Final = _WebRecipe(WebSpec, "The Apache web server behind a virtual IP")
