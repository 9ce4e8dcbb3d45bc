"""Live migration: move a resource without stopping it.

The stop and start of the move remain, the start as a pseudo action. `migrate_to` and `migrate_from`
are created as optional. The links between these four actions decide whether the resource migrates.
"""

from pcsx.pe.actions.base import newest_action
from pcsx.pe.actions.make import ensure_action
from pcsx.pe.constraints.stored import order
from pcsx.pe.flags import MIGRATABLE, MIGRATION_CHAIN, MIGRATION_FALLBACK, ORDERED, PSEUDO
from pcsx.pe.model import Node, Primitive, WorkingSet


def can_migrate(rsc: Primitive, current: Node | None) -> bool:
    """Return whether *rsc* can move live from *current* to its assigned node."""
    return (
        rsc.allow_migrate
        and rsc.managed
        and not rsc.failed
        and not rsc.start_pending
        and current is not None
        and not current.unclean
        and rsc.assigned is not None
        and not rsc.assigned.unclean
    )


def create_migration(work: WorkingSet, rsc: Primitive, current: Node) -> None:
    """Create the actions that migrate *rsc* from *current* to its assigned node."""
    target = rsc.assigned
    assert target is not None

    start = newest_action(rsc, "start", target) or ensure_action(
        work, rsc, "start", target, required=True
    )
    stop = newest_action(rsc, "stop", current) or ensure_action(
        work, rsc, "stop", current, required=False
    )
    start.flags |= MIGRATABLE | PSEUDO
    stop.flags |= MIGRATABLE

    endpoints = {"migrate_source": current.name, "migrate_target": target.name}
    if rsc.partial_target is None:
        migrate_to = ensure_action(work, rsc, "migrate_to", current, required=False)
        migrate_to.requires = start.requires
        migrate_to.flags |= MIGRATABLE
        migrate_to.meta.update(endpoints)
        if not rsc.is_connection:
            migrate_to.meta["record-pending"] = "true"

    migrate_from = ensure_action(work, rsc, "migrate_from", target, required=False)
    migrate_from.flags |= MIGRATABLE
    migrate_from.meta.update(endpoints)

    if rsc.partial_target is None:
        order(work, rsc, "monitor", rsc, "migrate_to", ORDERED)
        order(work, rsc, "migrate_to", rsc, "migrate_from", ORDERED | MIGRATION_CHAIN)
    else:
        migrate_from.requires = start.requires
        order(work, rsc, "monitor", rsc, "migrate_from", ORDERED)
    order(work, rsc, "migrate_from", rsc, "stop", ORDERED | MIGRATION_CHAIN)
    order(work, rsc, "migrate_from", rsc, "start", ORDERED | MIGRATION_CHAIN | MIGRATION_FALLBACK)
