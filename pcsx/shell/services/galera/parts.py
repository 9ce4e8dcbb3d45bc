"""The part of the recipe that makes the servers replicate with TLS."""

from __future__ import annotations

import base64
from collections.abc import Iterable, Sequence
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.edit import read
from pcsx.errors import Finding
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.services.galera import config
from pcsx.services.ocf.tls import create_certificate
from pcsx.shell.services.recipes.part import Gathered, RecipePart
from pcsx.shell.services.recipes.template import Values, choose_protection, invalid_value

TLS_RESOURCES: Final = """
primitive ${id}-certificate ocf:pcsx:galera-tls params private_key="$private_key" user=$user \\
?stage  stage=$stage \\
  op start timeout=20s op stop timeout=20s op monitor interval=10s timeout=60s
clone ${id}-tls ${id}-certificate meta interleave=true
"""
TLS_ORDER: Final = "order ${id}-after-tls Mandatory: ${id}-tls:start ${id}:start"


def create_key() -> str:
    """Return a new value for the parameter `private_key`."""
    return base64.b64encode(create_certificate().encode()).decode()


class GaleraTls(RecipePart):
    """The clone that writes the key and the TLS settings on each node."""

    text = TLS_RESOURCES + TLS_ORDER

    def gather(self, values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
        """Return the key; none if the servers do not get one. A second run keeps the stored one."""
        id = values["id"]
        encryption = choose_protection(values, "encryption", "tls")
        if cib is None:
            return {"private_key": "RANDOM" if encryption == "tls" else ""}, []

        if read.kind_of(cib, f"{id}-certificate"):
            if encryption == "none":
                hint = f"Disable {id}, delete {id}-tls, and enable {id} again."
                raise invalid_value("encryption", "running servers cannot give up TLS", hint)
            stored = read.every_parameter(cib, f"{id}-certificate")
            return {"private_key": stored.get("private_key", "")}, []

        if encryption != "tls":
            return {}, []
        if nodes and all(config.has_own_tls(node.output("mysql-options")) for node in nodes):
            return {}, [Finding.info("note", id, "The servers keep their own TLS settings.")]
        if values.get("is_update"):
            hint = f"Run: pcsx galera encrypt {id}"
            raise invalid_value("encryption", "this would restart all servers at once", hint)
        return {"private_key": create_key()}, []

    def lines(self, values: Values) -> Iterable[str]:
        return super().lines(values) if values.get("private_key") else ()
