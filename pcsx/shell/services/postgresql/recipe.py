"""The recipe `postgresql`: a primary and replicas run by the bundled agent, and a virtual IP."""

from __future__ import annotations

import secrets
from collections.abc import Sequence
from typing import Final

from pcsx.catalog.postgresql import AGENT
from pcsx.cib.document import Cib
from pcsx.errors import Finding, Refused
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.shell.services.recipes.part import DatabasePart, Gathered
from pcsx.shell.services.recipes.recipe import Recipe
from pcsx.shell.services.recipes.template import (
    SAFE_CHARACTERS,
    Values,
    choose_protection,
    nodes_in,
    service_values,
)
from pcsx.shell.services.virtual_ip.parts import (
    ADDRESS_VALUES,
    PrimaryAddress,
)
from pcsx.shell.services.virtual_ip.parts_readers import READER_VALUES, ReaderAddress

_VALUES: Final = f"""ip=: the virtual IPs of the primary, separated by commas
    nodes=: the nodes that can run the database, separated by commas; defaults to all nodes
    first=: the node that creates or already has the database; detected, or else the first node
    mode=sync: sync, strict (writes block if no replica is up) or async (commits may be lost)
    encryption=: none, to replicate in clear text
    data=: the data directory; defaults to a directory named ID in the postgres user's home
    config=: the path to your postgresql.conf, if it is not in the data directory
    port=5432: the TCP port
    user=: the account that runs the server, if it is not postgres
    bindir=: the directory of PostgreSQL's programs, if they are not from a package
    ignore_databases=: databases that remote clients are not meant to write to, separated by commas
    {ADDRESS_VALUES}
    {READER_VALUES}"""
_PARAMETERS: Final = (
    "first",
    "password",
    "mode",
    "encryption",
    "port",
    "data",
    "config",
    "user",
    "bindir",
    "ignore_databases",
    "settings",
)
"""The values that the agent gets."""


def _format_parameters(values: Values) -> str:
    return " ".join(f"{name}={_quoted(value)}" for name, value in values.items() if value)


def _quoted(value: str) -> str:
    return '"' + value.replace("\\", "\\\\").replace('"', '\\"') + '"'


class _Servers(DatabasePart):
    agent = AGENT.name
    text = (
        "primitive ${id}-server ocf:pcsx:postgresql params $server_parameters "
        "meta failure-timeout=1min op start timeout=120s op stop timeout=120s "
        "op promote timeout=300s op demote timeout=120s op notify timeout=60s "
        "op monitor interval=2s role=Promoted timeout=30s "
        "op monitor interval=3s role=Unpromoted timeout=30s\n"
        "clone $id ${id}-server meta promotable=true notify=true"
    )
    patterns = {"data": rf"~/[{SAFE_CHARACTERS}]+"}

    def gather(self, values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
        """Return the first node and the password. A second run keeps the stored values."""
        if cib is None:
            return {}, []

        all_nodes = [
            node.get("uname", "") for node in cib.tree.iterfind("configuration/nodes/node")
        ]
        names = nodes_in(values) or all_nodes
        if values["first"] not in ("", *names):
            raise Refused([Finding.no_such("no-such-node", "node", values["first"], names)])

        pairs = cib.tree.xpath(
            "configuration/resources//primitive[@id=$id]/instance_attributes/nvpair",
            id=f"{values['id']}-server",
        )
        assert isinstance(pairs, list)
        stored = {pair.get("name"): pair.get("value", "") for pair in pairs}  # type: ignore[union-attr]
        return {
            "first": values["first"] or stored.get("first") or (names[0] if names else ""),
            "password": stored.get("password") or secrets.token_hex(24),
            "is_update": "true" if stored else "",
        }, []

    def inspection_parameters(self, values: Values, given: Values) -> Values:
        # Without a port, the agent refuses to move a running server to the default one.
        names = ("port", "config", "user", "bindir", "ignore_databases")
        parameters = {name: given.get(name, "") for name in names}
        parameters["encryption"] = choose_protection(values, "encryption", "tls")
        return parameters | {"ip": values["ip"], "data": values["data"] or f"~/{values['id']}"}

    def derive(self, values: Values) -> Values:
        # Only a preview lacks the first node and the password.
        parameters = {"first": "FIRST-NODE", "password": "RANDOM"}
        parameters |= {name: values[name] for name in _PARAMETERS if values.get(name)}
        parameters["encryption"] = choose_protection(values, "encryption", "tls")
        parameters.setdefault("data", f"~/{values['id']}")
        return {"server_parameters": _format_parameters(parameters)}


def _advice(values: Values) -> str:
    """Return how to use the new database."""
    port = "" if values["port"] == "5432" else f" -p {values['port']}"
    place = values["ip"] or f"port {values['port']}"
    return (
        f"The primary is listening on {place}. It initially runs on {values['first']}; "
        "pcsx status shows its current node. On that node, create a user and a database:\n    "
        f"sudo -u postgres createuser{port} --pwprompt app\n    sudo -u postgres createdb{port} "
        f"--owner=app app\nThen connect: psql -h {values['client_ip']}{port} -U app app\n"
        "Clients outside the nodes' own subnet also need a pg_hba rule:\n    "
        f"pcsx postgresql hba add {values['id']} 'host app app NETWORK/PREFIX scram-sha-256'"
    )


RECIPE: Final = Recipe(
    "postgresql",
    "PostgreSQL with automatic replica management, and a virtual IP for the primary",
    service_values(_VALUES),
    parts=(_Servers(), PrimaryAddress(), ReaderAddress()),
    advice=_advice,
    shows_template=False,
)
