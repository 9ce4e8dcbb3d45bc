"""The description of Hetzner Cloud's addresses. Its fence agent is listed in `agents/bundled/`."""

from typing import Final

from pcsx.catalog.model import Provides, ServiceAgent, ServiceDescription

ADDRESS_AGENT: Final = ServiceAgent(
    "ocf:pcsx:hetzner-ip",
    keeps_data=False,
    port=None,
    provides=Provides.NOTHING,
    is_found_by_id=False,
    moves_address=True,
    program="agent/__main__.py",
    is_preloaded=True,
    credentials_device="fence_pcsx_hetzner",
)

SERVICE: Final = ServiceDescription(
    agents=(ADDRESS_AGENT,),
    command_summary="Fence nodes and move addresses on Hetzner Cloud (experimental).",
)
