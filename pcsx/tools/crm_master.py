"""`crm_master`: the older name of `crm_attribute --promotion`."""

from typing import Final

from pcsx.tools.arguments import Arguments
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.crm_attribute import OPTIONS, crm_attribute
from pcsx.tools.port import ToolResult


def crm_master(call: ToolCall) -> ToolResult:
    """Print, set or delete a promotion score; without --lifetime=reboot it is permanent."""
    resource = call.options.get("promotion") or call.options.get("resource", "")
    call.options = Arguments((("type", "forever"), *call.options.pairs, ("promotion", resource)))
    return crm_attribute(call)


PROGRAM: Final = Program(crm_master, OPTIONS, formats=("text", "xml"), prefixes=True)
