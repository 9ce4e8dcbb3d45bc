"""The recipe `postgresql`: a primary and replicas run by the bundled agent, and a virtual IP."""

from __future__ import annotations

import secrets
from collections.abc import Iterator
from typing import Final

from pcsx.cib.document import Cib
from pcsx.errors import Finding, Refused
from pcsx.services.recipes.recipe import Recipe, Values, nodes_in, service_values

_VALUES: Final = """ip: the virtual IP of the primary
    nodes=: the nodes that can run the database, separated by commas; defaults to all nodes
    first=: the node that creates or already has the database; detected, or else the first node
    mode=sync: sync, strict (writes block if no replica is up) or async (commits may be lost)
    data=: the data directory; defaults to a directory named ID in the postgres user's home
    config=: the path to your postgresql.conf, if it is not in the data directory
    port=5432: the TCP port
    user=: the account that runs the server, if it is not postgres
    bindir=: the directory of PostgreSQL's programs, if they are not from a package
    prefix=: the prefix length of the network, such as 24
    nic=: the interface for the virtual IP"""


def _from_cluster(values: Values, cib: Cib) -> dict[str, str]:
    """Return the first node and the password. Running the recipe again keeps the stored values."""
    all_nodes = [node.get("uname", "") for node in cib.tree.iterfind("configuration/nodes/node")]
    nodes = nodes_in(values) or all_nodes
    if values["first"] not in ("", *nodes):
        raise Refused([Finding.no_such("no-such-node", "node", values["first"], nodes)])
    pairs = cib.tree.xpath(
        "configuration/resources//primitive[@id=$id]/instance_attributes/nvpair",
        id=f"{values['id']}-server",
    )
    assert isinstance(pairs, list)
    stored = {pair.get("name"): pair.get("value", "") for pair in pairs}  # type: ignore[union-attr]
    return {
        "first": values["first"] or stored.get("first") or (nodes[0] if nodes else ""),
        "password": stored.get("password") or secrets.token_hex(24),
    }


def _inspected(values: Values, given: Values) -> Values:
    # Without a port, the agent refuses to move a running server to the default one.
    parameters = {name: given.get(name, "") for name in ("ip", "port", "config", "user", "bindir")}
    return parameters | {"data": values["data"] or f"~/{values['id']}"}


def _lines(values: Values) -> Iterator[str]:
    """Yield the lines of the recipe."""
    id = values["id"]
    server = {"first": "FIRST-NODE", "password": "RANDOM"} | {
        name: values[name]
        for name in (
            "first",
            "password",
            "mode",
            "port",
            "data",
            "config",
            "user",
            "bindir",
            "settings",
        )
        if values.get(name)
    }
    server.setdefault("data", f"~/{id}")
    address = {"ip": values["ip"], "cidr_netmask": values["prefix"], "nic": values["nic"]}
    yield (
        f"primitive {id}-server ocf:pcsx:postgresql params {_format_parameters(server)} "
        "meta failure-timeout=1min op start timeout=120s op stop timeout=120s "
        "op promote timeout=300s op demote timeout=120s op notify timeout=60s "
        "op monitor interval=2s role=Promoted timeout=30s "
        "op monitor interval=3s role=Unpromoted timeout=30s"
    )
    yield f"clone {id} {id}-server meta promotable=true notify=true"
    yield (
        f"primitive {id}-ip ocf:pcsx:virtual-ip params {_format_parameters(address)} "
        "op monitor interval=10s timeout=20s"
    )
    yield f"colocation {id}-ip-with-primary inf: {id}-ip {id}:Promoted"
    yield f"order {id}-ip-after-promote Mandatory: {id}:promote {id}-ip:start symmetrical=false"
    # Keep the virtual IP until the demotion, or clients never learn that their connections closed.
    yield f"order {id}-ip-till-demote Optional: {id}:demote {id}-ip:stop symmetrical=false"


def _advice(values: Values) -> str:
    """Return how to use the new database."""
    port = "" if values["port"] == "5432" else f" -p {values['port']}"
    return (
        f"The primary is listening on {values['ip']}. It initially runs on {values['first']}; "
        "pcsx status shows its current node. On that node, create a user and a database:\n    "
        f"sudo -u postgres createuser{port} --pwprompt app\n    sudo -u postgres createdb{port} "
        f"--owner=app app\nThen connect: psql -h {values['ip']}{port} -U app app"
    )


def _format_parameters(values: Values) -> str:
    return " ".join(f"{name}={_quoted(value)}" for name, value in values.items() if value)


def _quoted(value: str) -> str:
    return '"' + value.replace("\\", "\\\\").replace('"', '\\"') + '"'


RECIPE: Final = Recipe(
    "postgresql",
    "PostgreSQL with automatic replica management, and a virtual IP for the primary",
    service_values(_VALUES),
    lines=_lines,
    from_cluster=_from_cluster,
    advice=_advice,
    inspected=_inspected,
)
