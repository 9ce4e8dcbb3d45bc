"""The description of a Compose stack, which Docker or Podman runs for the cluster."""

from typing import Final

from pcsx.catalog.model import LeaseScope, Provides, ServiceAgent, ServiceDescription

_AGENT: Final = ServiceAgent(
    "ocf:pcsx:compose",
    keeps_data=False,
    port=None,
    provides=Provides.ANYTHING,
    is_found_by_id=False,
    lease_scope=LeaseScope.PROCESSES,
    program="agent/__main__.py",
    is_killable=True,
    kills_extra_copies=True,
    runs_containers=True,
)
_UNIT_PROPERTIES: Final = (
    "Id,SourcePath,ControlGroup,WorkingDirectory,ExecStartPre,ExecStart,ExecStartPost"
)

SERVICE: Final = ServiceDescription(
    agents=(_AGENT,),
    queries=(
        ("unit-commands", ("systemctl", "show", f"--property={_UNIT_PROPERTIES}", "--", "{}")),
    ),
)
COMPOSE_AGENT: Final = _AGENT.key
