"""The description of a deployment: the release, files and secrets that an application needs."""

from typing import Final

from pcsx.catalog.model import LeaseScope, Provides, ServiceAgent, ServiceDescription

AGENT: Final = ServiceAgent(
    "ocf:pcsx:deployment",
    keeps_data=False,
    port=None,
    # A standby has all of it in advance, so it excuses no missing file.
    provides=Provides.NOTHING,
    is_found_by_id=False,
    lease_scope=LeaseScope.PROCESSES,
    script_parameters=("migrate_command", "reload_command"),
    program="agent/__main__.py",
    is_killable=True,
    installs_code=True,
)

MIGRATION_PREFIX: Final = "pcsx-migration-"

SERVICE: Final = ServiceDescription(agents=(AGENT,), record_prefix=MIGRATION_PREFIX)
