"""Handle failed live migrations in commands: report them, and retry them.

A "held" guest stays on its host because its migration has failed. The scheduler is imported lazily,
and only if the cluster has resources that migrate.
"""

from collections.abc import Collection
from datetime import UTC, datetime

from pcsx.cib.document import Cib
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.errors import Failed
from pcsx.protocol import Cleanup
from pcsx.shell.core.run import Run
lazy from pcsx.common.status_model import StatusMigration
lazy from pcsx.pe.assign.partners import needs_of
lazy from pcsx.pe.constraints.colocation import add_implicit_colocations
lazy from pcsx.pe.model import WorkingSet
lazy from pcsx.pe.read.guest_memory import occupied_hosts
lazy from pcsx.pe.read.working_set import read_constraints, working_set
lazy from pcsx.pe.simulation.injections import InjectedEvents
lazy from pcsx.pe.simulation.whatif import inject_events
lazy from pcsx.shell.output.running import read_now
lazy from pcsx.status.guest_status import describe_migration, migration_objects, next_commands


def _read_working_set(cib: Cib) -> WorkingSet | None:
    if cib.tree.find("configuration//nvpair[@name='allow-migrate']") is None:
        return None

    return working_set(cib, datetime.now(UTC))


def held_guests(
    cib: Cib, *, service: str = "", hosts: Collection[str] = ()
) -> list[StatusMigration]:
    """Return the entries of `migration_objects` for the guests with *service*, or on *hosts*."""
    if (work := _read_working_set(cib)) is None:
        return []

    if not (migrations := migration_objects(work)):
        return []
    ids: set[str] = set()
    if service in work.by_id:
        read_constraints(work)
        for top in work.resources:
            add_implicit_colocations(work, top)
        partners = needs_of((work.by_id[service], False))
        ids = {rsc.id for partner, _ in partners for rsc in partner.primitives()}
    return [entry for entry in migrations if entry["resource"] in ids or entry["source"] in hosts]


def require_migrated(
    cib: Cib, *, service: str = "", hosts: Collection[str] = (), hint: str = ""
) -> None:
    """Raise `Failed` with the agent's reason if one of the `held_guests` could not migrate."""
    if held := held_guests(cib, service=service, hosts=hosts):
        raise Failed("\n".join(map(describe_migration, held)), hint or next_commands(held[0]))


def stuck_guests(cib: Cib, *, service: str = "", hosts: Collection[str] = ()) -> list[str]:
    """Return those of the `held_guests` that stay because their last migration has failed."""
    held = held_guests(cib, service=service, hosts=hosts)
    return [entry["resource"] for entry in held if entry["state"] == "stuck"]


def as_if_retried(cib: Cib, ids: Collection[str]) -> Cib:
    """Return *cib* for a preview in which the `stuck_guests` *ids* may migrate again."""
    if not ids:
        return cib

    return inject_events(
        cib, InjectedEvents(cleaned=tuple(ids)), datetime.now(UTC), start_is_fatal=True
    ).cib


def retry_migrations(run: Run, ids: Collection[str]) -> None:
    """Retry the migration of the `stuck_guests` *ids*, because the user repeats the request."""
    for id in ids:
        if run.acts(f"retry the live migration of {id}"):
            run.source.call(Cleanup(id, strict=True))
            run.mark_changed()


def hosts_to_drain(cib: Cib, hosts: Collection[str], *, always: bool) -> list[str]:
    """Return the online *hosts*, *always* or if one runs or receives a guest that can migrate."""
    work = read_now(cib) if always else _read_working_set(cib)
    # With shutdown-lock, the resources of a node that stops are meant to wait for it.
    if work is None or (cluster_options(cib).shutdown_lock and not always):
        return []

    managed = (rsc for rsc in work.protected if rsc.managed)
    running = {node.name for rsc in managed for node in occupied_hosts(work, rsc)}
    online = [node.name for node in work.nodes if node.online and node.name in hosts]
    return online if always or running.intersection(online) else []
