"""Add to the status which replicas may serve reads."""

from collections.abc import Iterable

from pcsx.cib.resources import readers
from pcsx.common.status_model import StatusPrimitive
from pcsx.pe.model import WorkingSet


def add_readers(primitives: Iterable[StatusPrimitive], work: WorkingSet) -> None:
    """Add `serves_reads` to each active instance of a database that has a lag limit."""
    for primitive in primitives:
        if primitive["role"] not in ("Promoted", "Unpromoted") or not primitive["nodes"]:
            continue

        instances = work.by_base_id.get(primitive["id"].partition(":")[0], ())
        name = instances[0].meta.get(readers.NAME) if instances else None
        node = work.nodes_by_name.get(primitive["nodes"][0].lower())
        if name and node is not None:
            is_admitted = node.attrs.get(readers.attribute_of(name)) == readers.REPLICA
            primitive["serves_reads"] = is_admitted and primitive["role"] == "Unpromoted"
