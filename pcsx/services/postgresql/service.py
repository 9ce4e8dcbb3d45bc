"""The description of PostgreSQL with the bundled agent."""

from typing import Final

from pcsx.services.model import Provides, ServiceAgent, ServiceDescription

AGENT: Final = ServiceAgent(
    "ocf:pcsx:postgresql",
    keeps_data=True,
    port=5432,
    provides=Provides.DATA,
    is_found_by_id=False,
    related_types=r"postgres\w*|patroni",
    program="agent/__main__.py",
    is_killable=True,
    is_preloaded=True,
    is_database=True,
    has_protected_records=True,
    record_suffixes=("-force", "-force-rebuild"),
)
SERVICE: Final = ServiceDescription(
    agents=(AGENT,),
    command_summary="Configure, restart and repair a PostgreSQL database.",
)
