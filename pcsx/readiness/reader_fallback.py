"""Let simulations know that a database's reader address falls back to its next primary.

The daemon sets the address's node attribute only after a promotion. Without it, the address would
seem to have no node whenever no replica is readable.
"""

from collections.abc import Iterable, Iterator

from pcsx.cib.resources import readers
from pcsx.pe.model import Node, WorkingSet


def attributes_after_promotions(
    work: WorkingSet, promotions: Iterable[tuple[str, str]]
) -> Iterator[str]:
    """Yield `NAME=VALUE@NODE` for the *promotions*, each of which is a primitive and a node."""
    for id, node in promotions:
        instances = work.by_base_id.get(id, ())
        if name := instances[0].meta.get(readers.NAME) if instances else None:
            yield f"{readers.attribute_of(name)}={readers.PRIMARY}@{node}"


def attributes_after_loss(work: WorkingSet, lost: Node) -> Iterator[str]:
    """Yield `NAME=VALUE@NODE` for each replica that may succeed a primary on *lost*.

    If none of them can be promoted, the forecast reports the database itself.
    """
    for id, instances in work.by_base_id.items():
        name = instances[0].meta.get(readers.NAME)
        if not name or lost.attrs.get(readers.attribute_of(name)) != readers.PRIMARY:
            continue

        hosts = (node for instance in instances for node in instance.active)
        unreadable = [node for node in hosts if readers.attribute_of(name) not in node.attrs]
        yield from attributes_after_promotions(work, [(id, node.name) for node in unreadable])
