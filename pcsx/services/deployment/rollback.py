"""What a rollback does to an application's secrets, and to a migration that is running."""

from dataclasses import replace

from pcsx.apps.configured import ResourceIndex
from pcsx.apps.spec import ServiceSpec
from pcsx.catalog.deployment import MIGRATION_PREFIX
from pcsx.services.deployment.build import DeploymentSpec
from pcsx.services.deployment.config import (
    MIGRATIONS_SET,
    SECRETS_SET,
    MigrationRecord,
    MigrationState,
    secret_property,
)


def restage_secrets(
    configured: ResourceIndex, current: ServiceSpec, restored: ServiceSpec
) -> list[str]:
    """Return the secrets that have their earlier values only until the next `apply`.

    A rollback that changes nothing but secrets is meant for them, so it lasts. Any other is meant
    for the release, and must not keep a revoked key in use.
    """
    if not (isinstance(current, DeploymentSpec) and isinstance(restored, DeploymentSpec)):
        return []

    changed = {
        name: digest
        for name, digest in restored.secret_digests.items()
        if current.secret_digests.get(name) not in (None, digest)
    }
    if replace(restored, secret_digests=current.secret_digests) != current:
        return list(changed)

    for name, digest in changed.items():
        configured.set_property(SECRETS_SET, secret_property(restored.id, name), digest)
    return []


def end_migration(
    configured: ResourceIndex, record: MigrationRecord, restored: DeploymentSpec
) -> bool:
    """Record a migration that *restored* precedes as failed, which makes its agent end it.

    Only a rollback does this, because half a migration can harm a database outside the volume.
    """
    if record.state is not MigrationState.STARTED or restored.migration >= record.number:
        return False

    failed = record._replace(state=MigrationState.FAILED)
    configured.set_property(MIGRATIONS_SET, MIGRATION_PREFIX + restored.id, str(failed))
    return True
