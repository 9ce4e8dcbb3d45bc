"""The description of an application's backup, which is a scheduled job."""

from typing import Final

from pcsx.catalog.model import LeaseScope, Provides, ServiceAgent, ServiceDescription

AGENT: Final = ServiceAgent(
    "ocf:pcsx:backup",
    keeps_data=False,  # this would also apply to the users' own units named backup
    port=None,
    provides=Provides.NOTHING,
    is_found_by_id=True,
    lease_scope=LeaseScope.PROCESSES,
    script_parameters=("prepare", "check"),
    program="runner/__main__.py",
    is_killable=True,
    is_scheduled=True,
    is_backup=True,
)

SERVICE: Final = ServiceDescription(
    agents=(AGENT,),
    command_summary="Back up an application, list its backups, or restore one.",
    queries=(("restic-version", ("restic", "{}")),),
)
