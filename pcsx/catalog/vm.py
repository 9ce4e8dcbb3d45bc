"""The description of virtual machines, with the bundled or the stock agent."""

from typing import Final

from pcsx.catalog.model import Provides, ServiceAgent, ServiceDescription

_STOCK: Final = ServiceAgent(
    "ocf:heartbeat:VirtualDomain",
    keeps_data=True,
    port=None,
    provides=Provides.ANYTHING,
    is_found_by_id=False,
    is_guest=True,
    is_killable=True,
    kill_parameter="force_stop",
)
_BUNDLED: Final = ServiceAgent(
    "ocf:pcsx:vm",
    keeps_data=True,
    port=None,
    provides=Provides.ANYTHING,
    is_found_by_id=False,
    program="agent/__main__.py",
    is_killable=True,
    kills_extra_copies=True,
    replaces=_STOCK.name,
    is_guest=True,
    limits_own_calls=True,
    updated_parameter="definition",
)

SERVICE: Final = ServiceDescription(
    agents=(
        _BUNDLED,
        _STOCK,
    ),
    command_summary="Show and change the definitions of virtual machines.",
)
VM_AGENT: Final = _BUNDLED.key
VIRTUAL_DOMAIN: Final = _STOCK.key
