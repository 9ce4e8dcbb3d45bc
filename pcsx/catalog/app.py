"""The description of an application: any command, which systemd runs for the cluster."""

from typing import Final

from pcsx.catalog.model import LeaseScope, Provides, ServiceAgent, ServiceDescription

SERVICE: Final = ServiceDescription(
    agents=(
        ServiceAgent(
            "ocf:pcsx:app",
            keeps_data=False,
            port=None,
            provides=Provides.ANYTHING,
            is_found_by_id=True,
            lease_scope=LeaseScope.PROCESSES,
            program="agent/__main__.py",
            is_killable=True,
            runs_command=True,
        ),
    ),
    command_summary="Export, change and roll back an application.",
)
