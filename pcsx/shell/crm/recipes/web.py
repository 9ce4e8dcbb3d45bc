"""The recipe `web`."""

from __future__ import annotations

from typing import Final

from pcsx.shell.crm.recipes.recipe import Recipe, service_values

_VALUES: Final = """ip: the address
    configfile=/etc/httpd/conf/httpd.conf: apache's configuration
    statusurl=: the URL of its status page"""

_TEXT: Final = """
primitive ${id}-ip ocf:heartbeat:IPaddr2 params ip=$ip op monitor interval=10s timeout=20s
primitive ${id}-server ocf:heartbeat:apache params configfile=$configfile \\
?statusurl  statusurl=$statusurl \\
  op start timeout=40s op stop timeout=60s op monitor interval=10s timeout=20s
group $id ${id}-ip ${id}-server
"""

RECIPE: Final = Recipe(
    "web",
    "A web server behind an address, side by side on one node",
    service_values(_VALUES),
    _TEXT,
)
