"""Create the nodes and connections that the configuration implies, for remote and guest nodes."""

from typing import Final

from pcsx.cib.objects.nvpairs import InstanceAttributes, MetaAttributes, NvPair
from pcsx.cib.objects.resources import (
    GroupDefinition,
    Operation,
    Operations,
    PrimitiveDefinition,
    Template,
)
from pcsx.pe.model import WorkingSet
from pcsx.pe.read.nodes import remote_node

CONNECTION: Final = ("ocf", "pacemaker", "remote")


def read_implied(work: WorkingSet) -> list[PrimitiveDefinition]:
    """Create the nodes that connections and `remote-node` options imply.

    Return the definitions of the connections to guests, which are not configured.
    """
    implied = []
    for config in work.cib.resources:
        if isinstance(config, PrimitiveDefinition) and not isinstance(config, Template):
            candidates: tuple[PrimitiveDefinition, ...] = (config,)
        elif isinstance(config, GroupDefinition):
            candidates = config.members
        else:
            continue

        for candidate in candidates:
            agent = (candidate.class_ or "", candidate.provider or "", candidate.type or "")
            # Pacemaker overlooks a connection in a group, and with it the node's resources.
            if tuple(word.lower() for word in agent) == CONNECTION:
                remote_node(work, candidate.id)
                continue

            connection = _guest_of(candidate)
            if connection is not None:
                remote_node(work, connection.id)
                implied.append(connection)

    return implied


def _guest_of(config: PrimitiveDefinition) -> PrimitiveDefinition | None:
    meta: dict[str, str] = {}
    for block in config.meta:
        for pair in block.pairs:
            if pair.name and pair.value is not None:
                meta[pair.name] = pair.value
    name = meta.get("remote-node")
    if not name:
        return None
    return connection_config(
        name,
        config.id,
        addr=meta.get("remote-addr"),
        port=meta.get("remote-port"),
        start_timeout=meta.get("remote-connect-timeout", "60s"),
        allow_migrate=meta.get("remote-allow-migrate"),
        managed=meta.get("is-managed"),
    )


def connection_config(
    name: str,
    container: str,
    *,
    addr: str | None,
    port: str | None,
    start_timeout: str | None,
    allow_migrate: str | None = None,
    managed: str | None = None,
) -> PrimitiveDefinition:
    """Return the definition of a connection to the node *name* that runs in *container*."""
    meta = {
        "internal_rsc": "true",
        "container": container,
        "allow-migrate": allow_migrate,
        "is-managed": managed,
    }

    ops = [
        Operation(id=f"{name}-monitor-interval-30s", name="monitor", interval="30s", timeout="30s")
    ]
    if start_timeout is not None:
        ops.append(
            Operation(
                id=f"{name}-start-interval-0", name="start", interval="0", timeout=start_timeout
            )
        )

    return PrimitiveDefinition(
        id=name,
        class_="ocf",
        provider="pacemaker",
        type="remote",
        meta=(MetaAttributes(pairs=pairs(meta)),),
        params=(InstanceAttributes(pairs=pairs({"addr": addr, "port": port})),),
        operations=Operations(ops=tuple(ops)),
    )


def pairs(values: dict[str, str | None]) -> tuple[NvPair, ...]:
    """Return those *values* that are not None, as pairs."""
    return tuple(
        NvPair(name=name, value=value) for name, value in values.items() if value is not None
    )
