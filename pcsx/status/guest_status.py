"""Report virtual machines that cannot leave their host, or whose host is not known."""

from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import Problem, new_problem
from pcsx.common.status_model import StatusMigration
from pcsx.pe.model import MigrationOutcome, Node, Primitive, WorkingSet
from pcsx.pe.read.failed_migrations import is_stuck


def migration_objects(work: WorkingSet) -> list[StatusMigration]:
    """Return the guests whose migration has failed, and those that no other host has room for."""
    entries = [
        StatusMigration(
            resource=rsc.id,
            source=migration.source,
            target=migration.target,
            state="stuck" if is_stuck(migration) else "unknown",
            reason=migration.reason,
        )
        for rsc, migration in work.failed_migrations.items()
        if is_stuck(migration) or migration.outcome is MigrationOutcome.UNKNOWN
    ]

    for rsc in work.sized_guests:
        if rsc not in work.failed_migrations and (host := _host_without_successor(work, rsc)):
            assert rsc.memory is not None
            reason = f"no other host has {rsc.memory.size_mib} MiB of memory available"
            entries.append(
                StatusMigration(
                    resource=rsc.id, source=host.name, target="", state="no-memory", reason=reason
                )
            )
    return entries


def _host_without_successor(work: WorkingSet, rsc: Primitive) -> Node | None:
    """Return the host of *rsc* if it is in standby and no other host has enough free memory."""
    if len(rsc.active) != 1 or not rsc.active[0].standby or rsc.pending_task or not rsc.managed:
        return None
    assert rsc.memory is not None
    others = [node for node in work.nodes if node.available and not node.is_pcmk_remote]
    is_full = all(node.memory and node.memory.free_mib < rsc.memory.size_mib for node in others)
    return rsc.active[0] if others and is_full else None


def describe_migration(migration: StatusMigration) -> str:
    """Describe an entry of `migration_objects` in sentences, without the final period."""
    id = migration["resource"]
    source = migration["source"]
    reason = migration["reason"]
    if migration["state"] == "no-memory":
        return f"{id} cannot be moved off {source}, because {reason}. It keeps running there"
    opening = f"The live migration of {id} from {source} to {migration['target']} failed ({reason})"
    if migration["state"] == "stuck":
        return f"{opening}. {id} keeps running on {source}"
    return (
        f"{opening}, and it is not known which host is running the resource. The cluster will not "
        "stop or start it"
    )


def next_commands(migration: StatusMigration) -> str:
    """Return the commands to suggest for an entry of `migration_objects`, one per line."""
    return migration_problem(migration)["next"]


def migration_problem(migration: StatusMigration) -> Problem:
    """Return the status problem for an entry of `migration_objects`."""
    kind = kinds.GUEST_HOST_UNKNOWN
    text = f"{describe_migration(migration)}."
    if migration["state"] == "no-memory":
        kind = kinds.NO_GUEST_MEMORY
    elif migration["state"] == "stuck":
        kind = kinds.MIGRATION_FAILED
        text = f"{text} Clean up the resource to try again."
    return new_problem(kind, text, nodes=[migration["source"]], resources=[migration["resource"]])
